//! The errors that etcd returns to clients, with etcd's exact messages and gRPC codes.

use tonic::{Code, Status};

use super::auth::AuthFailure;

/// An error that etcd returns for a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    #[error("etcdserver: key is not provided")]
    EmptyKey,
    #[error("etcdserver: key not found")]
    KeyNotFound,
    #[error("etcdserver: value is provided")]
    ValueProvided,
    #[error("etcdserver: lease is provided")]
    LeaseProvided,
    #[error("etcdserver: duplicate key given in txn request")]
    DuplicateKey,
    #[error("etcdserver: too many operations in txn request")]
    TooManyOps,
    #[error("etcdserver: invalid sort option")]
    InvalidSortOption,
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    #[error("etcdserver: mvcc: required revision is a future revision")]
    FutureRevision,
    #[error("etcdserver: mvcc: database space exceeded")]
    NoSpace,
    #[error("etcdserver: corrupt cluster")]
    Corrupt,
    #[error("etcdserver: request is too large")]
    RequestTooLarge,
    #[error("etcdserver: requested lease not found")]
    LeaseNotFound,
    #[error("etcdserver: lease already exists")]
    LeaseExists,
    #[error("etcdserver: too large lease TTL")]
    LeaseTtlTooLarge,
    #[error("etcdserver: member ID already exist")]
    MemberExists,
    #[error("etcdserver: Peer URLs already exists")]
    PeerUrlExists,
    #[error("etcdserver: given member URLs are invalid")]
    BadPeerUrls,
    #[error("etcdserver: member not found")]
    MemberNotFound,
    #[error("etcdserver: can only promote a learner member")]
    NotALearner,
    #[error("etcdserver: can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    #[error("etcdserver: too many learner members in cluster")]
    TooManyLearners,
    #[error("etcdserver: re-configuration failed due to not enough started members")]
    NotEnoughStarted,
    #[error("etcdserver: unhealthy cluster")]
    Unhealthy,
    #[error("etcdserver: no leader")]
    NoLeader,
    #[error("etcdserver: not leader")]
    NotLeader,
    #[error("etcdserver: leader changed")]
    LeaderChanged,
    #[error("etcdserver: bad leader transferee")]
    BadTransferee,
    #[error("etcdserver: server stopped")]
    Stopped,
    #[error("etcdserver: request timed out")]
    TimedOut,
    #[error("etcdserver: request timed out, possibly due to previous leader failure")]
    TimedOutLeaderFailed,
    #[error("etcdserver: request timed out, possibly due to connection lost")]
    TimedOutConnectionLost,
    #[error("context deadline exceeded")]
    DeadlineExceeded,
    #[error("etcdserver: rpc not supported for learner")]
    LearnerRefuses(Code),
    #[error("etcdserver: invalid downgrade target version")]
    WrongDowngrade,
    #[error("etcdserver: cluster has a downgrade job in progress")]
    DowngradeInProgress,
    #[error("etcdserver: no inflight downgrade job")]
    NoDowngrade,
    #[error("raft proposal dropped")]
    ProposalDropped,
    #[error(transparent)]
    Access(#[from] AuthFailure),
    #[error("not modelled: {0}")]
    NotModelled(&'static str),
}

impl Failure {
    #[must_use]
    pub(crate) fn code(&self) -> Code {
        use Failure::*;
        match self {
            EmptyKey | KeyNotFound | ValueProvided | LeaseProvided | DuplicateKey | TooManyOps
            | InvalidSortOption | RequestTooLarge | WrongDowngrade | BadPeerUrls => {
                Code::InvalidArgument
            }
            Compacted | FutureRevision | LeaseTtlTooLarge => Code::OutOfRange,
            NoSpace => Code::ResourceExhausted,
            Corrupt => Code::DataLoss,
            LeaseNotFound | MemberNotFound => Code::NotFound,
            LeaseExists | MemberExists | PeerUrlExists | NotALearner | LearnerNotReady
            | TooManyLearners | NotLeader | DowngradeInProgress | NoDowngrade | BadTransferee => {
                Code::FailedPrecondition
            }
            // etcd maps this to a client-side error value that has no gRPC status, so it arrives as `Unknown`.
            NotEnoughStarted | ProposalDropped => Code::Unknown,
            Unhealthy
            | NoLeader
            | LeaderChanged
            | Stopped
            | TimedOut
            | TimedOutLeaderFailed
            | TimedOutConnectionLost => Code::Unavailable,
            DeadlineExceeded => Code::DeadlineExceeded,
            LearnerRefuses(code) => *code,
            Access(failure) => failure.code(),
            NotModelled(_) => Code::Unimplemented,
        }
    }
}

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        Self::new(failure.code(), failure.to_string())
    }
}

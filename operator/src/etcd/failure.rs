//! Classifies the errors of calls to an etcd member.
//!
//! Invariants: a timeout is not a rejection; the request may still have been applied.

use std::time::Duration;

use tonic::Code;

/// User-facing message for calls that etcd rejects because authentication is enabled.
pub const LOGIN_REQUIRED_MESSAGE: &str =
    "etcd authentication is enabled, and the operator has no credentials";

/// Error from a call to an etcd member. Messages and codes are from etcd's `api/v3rpc/rpctypes/error.go`, verified on
/// 3.5 and 3.6.
#[derive(Debug, thiserror::Error)]
pub enum CallFailed {
    /// A voter is down or has been connected for less than five seconds.
    #[error("etcd rejected the change for now: a voter is down or started less than 5 s ago")]
    UnhealthyCluster,
    /// The cluster already has the maximum number of learners.
    #[error("etcd rejected the change: the cluster already has the maximum number of learners")]
    TooManyLearners,
    /// The membership includes a voter that has never started.
    #[error("etcd rejected the change: a member has not started yet")]
    NotEnoughStarted,
    /// The learner has not caught up with the leader.
    #[error("etcd rejected the promotion for now: the learner is not in sync with the leader")]
    LearnerNotReady,
    /// The member to promote is already a voter.
    #[error("the member is already a voter")]
    NotALearner,
    /// A member with this peer URL already exists.
    #[error("a member with this peer URL already exists")]
    PeerUrlExists,
    /// The member to remove or promote does not exist.
    #[error("the member is not in the membership")]
    MemberNotFound,
    /// The called member is shutting down. A leader that is asked to remove itself returns this even though the removal
    /// succeeded.
    #[error("the member that received the request is shutting down")]
    Stopped,
    /// The requested revision has been compacted.
    #[error("the revision has been compacted")]
    Compacted,
    /// Authentication is enabled and the call was denied. A denied read still proves quorum: etcd checks permissions
    /// only after the linearizable read is confirmed (`Range` in `v3_server.go`).
    #[error("{LOGIN_REQUIRED_MESSAGE}")]
    WantsLogin,
    /// The call timed out, there is no leader, or the leader changed. The request may or may not have been applied.
    #[error("timed out after {0:?}, outcome unknown")]
    Undecided(Duration),
    /// Could not reach the member.
    #[error("member cannot be reached")]
    Unreachable(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// Any other error that etcd returned.
    #[error("etcd answered {code:?}: {message}")]
    Refused {
        /// gRPC code.
        code: Code,
        /// etcd's error message.
        message: String,
    },
}

impl CallFailed {
    /// A stable label for metrics and conditions.
    #[must_use]
    pub fn label(&self) -> &'static str {
        match self {
            Self::UnhealthyCluster => "UnhealthyCluster",
            Self::TooManyLearners => "TooManyLearners",
            Self::NotEnoughStarted => "NotEnoughStarted",
            Self::LearnerNotReady => "LearnerNotReady",
            Self::NotALearner => "NotALearner",
            Self::PeerUrlExists => "PeerUrlExists",
            Self::MemberNotFound => "MemberNotFound",
            Self::Stopped => "MemberStopped",
            Self::Compacted => "Compacted",
            Self::WantsLogin => "LoginRequired",
            Self::Undecided(_) => "OutcomeUnknown",
            Self::Unreachable(_) => "Unreachable",
            Self::Refused { .. } => "Refused",
        }
    }

    fn from_status(status: &tonic::Status, deadline: Duration) -> Self {
        let message = status.message();
        let says = |text: &str| message.contains(text);
        if says("unhealthy cluster") {
            Self::UnhealthyCluster
        } else if says("too many learner members") {
            Self::TooManyLearners
        } else if says("not enough started members") {
            Self::NotEnoughStarted
        } else if says("in sync with leader") {
            Self::LearnerNotReady
        } else if says("can only promote a learner") {
            Self::NotALearner
        } else if says("Peer URLs already exists") {
            Self::PeerUrlExists
        } else if says("member not found") {
            Self::MemberNotFound
        } else if says("server stopped") {
            Self::Stopped
        } else if says("required revision has been compacted") {
            Self::Compacted
        } else if says("user name is empty")
            || says("etcdserver: permission denied")
            || status.code() == Code::Unauthenticated
        {
            Self::WantsLogin
        } else if says("request timed out")
            || says("no leader")
            || says("leader changed")
            || status.code() == Code::DeadlineExceeded
        {
            Self::Undecided(deadline)
        } else if status.code() == Code::Unavailable && !says("etcdserver") {
            Self::Unreachable(status.clone().into())
        } else {
            Self::Refused { code: status.code(), message: message.to_owned() }
        }
    }

    pub(super) fn from_error(error: etcd_client::Error, deadline: Duration) -> Self {
        match error {
            etcd_client::Error::GRpcStatus(status) => Self::from_status(&status, deadline),
            other => Self::Unreachable(other.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::QUORUM_CALL_TIMEOUT;

    fn error_label(code: Code, message: &str) -> &'static str {
        let status = tonic::Status::new(code, message);
        CallFailed::from_status(&status, QUORUM_CALL_TIMEOUT).label()
    }

    #[test]
    fn etcd_errors_are_classified() {
        for (code, message, expected) in [
            (Code::Unavailable, "etcdserver: unhealthy cluster", "UnhealthyCluster"),
            (
                Code::FailedPrecondition,
                "etcdserver: too many learner members in cluster",
                "TooManyLearners",
            ),
            (
                Code::FailedPrecondition,
                "etcdserver: can only promote a learner member which is in sync with leader",
                "LearnerNotReady",
            ),
            (
                Code::FailedPrecondition,
                "etcdserver: can only promote a learner member",
                "NotALearner",
            ),
            (
                Code::Unknown,
                "etcdserver: re-configuration failed due to not enough started members",
                "NotEnoughStarted",
            ),
            (Code::Unavailable, "etcdserver: server stopped", "MemberStopped"),
            (
                Code::OutOfRange,
                "etcdserver: mvcc: required revision has been compacted",
                "Compacted",
            ),
            (Code::InvalidArgument, "etcdserver: user name is empty", "LoginRequired"),
            (Code::PermissionDenied, "etcdserver: permission denied", "LoginRequired"),
            (Code::Unavailable, "etcdserver: request timed out", "OutcomeUnknown"),
            (Code::Unavailable, "etcdserver: no leader", "OutcomeUnknown"),
            (Code::Unavailable, "etcdserver: leader changed", "OutcomeUnknown"),
            (Code::DeadlineExceeded, "context deadline exceeded", "OutcomeUnknown"),
            (Code::Unavailable, "tcp connect error", "Unreachable"),
            (Code::NotFound, "etcdserver: member not found", "MemberNotFound"),
            (Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded", "Refused"),
        ] {
            assert_eq!(error_label(code, message), expected, "{message}");
        }
    }
}

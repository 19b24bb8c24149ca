//! Classifies the errors of calls to an etcd member.
//!
//! Invariants: a timeout is not a rejection; the request may still have been applied.

use std::{error::Error, time::Duration};

use tonic::Code;

use crate::{
    error::{abbreviate, error_chain_to_string},
    k8s::time::format_duration,
};

/// User-facing message for calls that etcd rejects because authentication is enabled.
pub(crate) const LOGIN_REQUIRED_MESSAGE: &str =
    "etcd authentication is enabled, and the operator has no credentials";

/// Error from a call to an etcd member. Messages and codes are from etcd's `api/v3rpc/rpctypes/error.go`, verified on
/// 3.5 and 3.6.
#[derive(Debug, thiserror::Error)]
pub enum EtcdCallError {
    /// etcd rejected a membership change because a voter is down or has been connected for less than five seconds.
    #[error("etcd rejected the change for now (a voter is down, or started less than 5 s ago)")]
    UnhealthyCluster,
    #[error("etcd rejected the change (the cluster already has the maximum number of learners)")]
    TooManyLearners,
    /// etcd rejected a membership change because one of the voters has never started.
    #[error("etcd rejected the change (a member has not started yet)")]
    NotEnoughStarted,
    #[error("etcd rejected the promotion for now (the learner is not in sync with the leader)")]
    LearnerNotReady,
    #[error("the member is already a voter")]
    NotALearner,
    #[error("etcd already has a member with the same peer URL")]
    PeerUrlExists,
    #[error("the member is not in etcd's member list")]
    MemberNotFound,
    /// The called member is shutting down. A leader that is asked to remove itself returns this error even though the
    /// removal succeeded.
    #[error("the etcd member that handled the request is shutting down")]
    Stopped,
    #[error("the revision has been compacted")]
    Compacted,
    /// Authentication is enabled and the call was denied. A denied read still proves quorum: etcd checks permissions
    /// only after the linearizable read is confirmed (`Range` in `v3_server.go`).
    #[error("{LOGIN_REQUIRED_MESSAGE}")]
    WantsLogin,
    /// The call timed out, there is no leader, or the leader changed. The request may or may not have been applied.
    #[error("etcd had no stable leader or did not answer within {}", format_duration(*.0))]
    Undecided(Duration),
    #[error("the connection to etcd failed")]
    Unreachable(#[source] Box<dyn Error + Send + Sync>),
    /// etcd's response exceeds one of the operator's own size limits. The string says which.
    #[error("{0}")]
    ResponseTooLarge(String),
    /// Any other error that etcd returned.
    #[error("etcd answered {}: {message}", grpc_code_name(*.code))]
    Refused { code: Code, message: String },
}

/// Returns the name that the gRPC specification gives to `code`. The `Display` of [`Code`] is a whole sentence.
fn grpc_code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}

impl EtcdCallError {
    /// A stable label for metrics and conditions.
    #[must_use]
    pub(crate) fn label(&self) -> &'static str {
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
            Self::ResponseTooLarge(_) | Self::Refused { .. } => "Refused",
        }
    }

    fn from_grpc_status(status: &tonic::Status, deadline: Duration) -> Self {
        let message = abbreviate(status.message(), super::MAX_ERROR_CHARS);
        let has = |text: &str| message.contains(text);
        let rejections = [
            ("unhealthy cluster", Self::UnhealthyCluster),
            ("too many learner members", Self::TooManyLearners),
            ("not enough started members", Self::NotEnoughStarted),
            ("in sync with leader", Self::LearnerNotReady),
            ("can only promote a learner", Self::NotALearner),
            ("Peer URLs already exists", Self::PeerUrlExists),
            ("member not found", Self::MemberNotFound),
            ("server stopped", Self::Stopped),
            ("required revision has been compacted", Self::Compacted),
        ];
        let is_denied = has("user name is empty") || has("etcdserver: permission denied");
        let is_undecided = has("request timed out") || has("no leader") || has("leader changed");
        if let Some((_, rejection)) = rejections.into_iter().find(|(text, _)| has(text)) {
            rejection
        } else if is_denied || status.code() == Code::Unauthenticated {
            Self::WantsLogin
        } else if is_undecided || status.code() == Code::DeadlineExceeded {
            Self::Undecided(deadline)
        } else if status.code() == Code::Unavailable && !has("etcdserver") {
            // The `Display` of a `Status` would show the `Debug` output of its source.
            let why = status.source().map_or(message, error_chain_to_string);
            Self::Unreachable(abbreviate(&why, super::MAX_ERROR_CHARS).into())
        } else {
            Self::Refused { code: status.code(), message }
        }
    }

    pub(super) fn from_error(error: etcd_client::Error, deadline: Duration) -> Self {
        match error {
            etcd_client::Error::GRpcStatus(status) => Self::from_grpc_status(&status, deadline),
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
        EtcdCallError::from_grpc_status(&status, QUORUM_CALL_TIMEOUT).label()
    }

    #[test]
    fn etcd_errors_are_classified() {
        let not_in_sync = "can only promote a learner member which is in sync with leader";
        let too_few_started = "re-configuration failed due to not enough started members";
        for (code, message, expected) in [
            (Code::Unavailable, "unhealthy cluster", "UnhealthyCluster"),
            (Code::FailedPrecondition, "too many learner members in cluster", "TooManyLearners"),
            (Code::FailedPrecondition, not_in_sync, "LearnerNotReady"),
            (Code::FailedPrecondition, "can only promote a learner member", "NotALearner"),
            (Code::Unknown, too_few_started, "NotEnoughStarted"),
            (Code::Unavailable, "server stopped", "MemberStopped"),
            (Code::OutOfRange, "mvcc: required revision has been compacted", "Compacted"),
            (Code::InvalidArgument, "user name is empty", "LoginRequired"),
            (Code::PermissionDenied, "permission denied", "LoginRequired"),
            (Code::Unavailable, "request timed out", "OutcomeUnknown"),
            (Code::Unavailable, "no leader", "OutcomeUnknown"),
            (Code::Unavailable, "leader changed", "OutcomeUnknown"),
            (Code::NotFound, "member not found", "MemberNotFound"),
            (Code::ResourceExhausted, "mvcc: database space exceeded", "Refused"),
        ] {
            assert_eq!(error_label(code, &format!("etcdserver: {message}")), expected, "{message}");
        }
        let deadline_exceeded = error_label(Code::DeadlineExceeded, "context deadline exceeded");
        assert_eq!(deadline_exceeded, "OutcomeUnknown");
        assert_eq!(error_label(Code::Unavailable, "tcp connect error"), "Unreachable");
    }

    #[test]
    fn messages_have_no_debug_output() {
        let text = |status: tonic::Status| {
            let error = EtcdCallError::from_grpc_status(&status, Duration::from_secs(300));
            crate::error::error_chain_to_string(&error)
        };
        let full = tonic::Status::resource_exhausted("no space");
        assert_eq!(text(full), "etcd answered RESOURCE_EXHAUSTED: no space");
        assert!(text(tonic::Status::deadline_exceeded("late")).ends_with("within 5m"));
        let mut refused = tonic::Status::unavailable("tcp connect error");
        assert_eq!(text(refused.clone()), "the connection to etcd failed: tcp connect error");
        refused.set_source(std::sync::Arc::new(std::io::Error::other("connection refused")));
        assert_eq!(text(refused), "the connection to etcd failed: connection refused");
    }
}

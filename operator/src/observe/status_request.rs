//! The timeouts and errors of a status request, for both managed and external members.

use std::time::Duration;

use crate::{
    error::error_chain_to_string,
    etcd::{EtcdCallError, LOGIN_REQUIRED_MESSAGE, LoginOutcome},
};

/// Timeout for a member's status, including a reconnect. It bounds how quickly the operator detects an outage.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// The minimum timeout of a status request to a member that was last seen unhealthy.
///
/// Such a member gets ten times the latency of the slowest healthy member, but at least this long. With the full
/// timeout, a starting learner would delay every reconcile.
pub(super) const MIN_UNHEALTHY_MEMBER_STATUS_TIMEOUT: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum StatusRequestError {
    #[error("{LOGIN_REQUIRED_MESSAGE}")]
    LoginRequired,
    #[error(
        "etcd rejects the username and password of the join Secret \
         (spec.bootstrap.join.secretRef)"
    )]
    LoginRejected,
    #[error(
        "the etcd login timed out (using the password from spec.bootstrap.join.secretRef). The \
         cluster probably has no quorum, or this endpoint has too little CPU"
    )]
    LoginTimedOut,
    #[error("request timed out")]
    Timeout,
    #[error("{0}")]
    Failed(String),
}

impl StatusRequestError {
    /// Converts the error of a status request into a `StatusRequestError`. If the preceding `login` timed out, a "login
    /// required" error becomes `LoginTimedOut`, because the timeout is the real cause.
    pub(super) fn from_error_after_login(error: EtcdCallError, login: LoginOutcome) -> Self {
        match (error, login) {
            (EtcdCallError::WantsLogin, LoginOutcome::TimedOut) => Self::LoginTimedOut,
            (error, _) => error.into(),
        }
    }

    /// Whether the member is reachable, but the operator could not log in to it.
    pub(super) fn is_login_failure(&self) -> bool {
        matches!(self, Self::LoginRequired | Self::LoginRejected | Self::LoginTimedOut)
    }
}

impl From<EtcdCallError> for StatusRequestError {
    fn from(failed: EtcdCallError) -> Self {
        match failed {
            EtcdCallError::WantsLogin => Self::LoginRequired,
            other => Self::Failed(error_chain_to_string(&other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_after_a_slow_login_is_a_timeout_of_a_live_member() {
        let denied =
            |login| StatusRequestError::from_error_after_login(EtcdCallError::WantsLogin, login);
        assert_eq!(denied(LoginOutcome::Admitted), StatusRequestError::LoginRequired);
        assert_eq!(denied(LoginOutcome::TimedOut), StatusRequestError::LoginTimedOut);
        assert!(denied(LoginOutcome::TimedOut).is_login_failure());
        let silent = EtcdCallError::Undecided(STATUS_TIMEOUT);
        let error = StatusRequestError::from_error_after_login(silent, LoginOutcome::TimedOut);
        assert!(!error.is_login_failure());
    }
}

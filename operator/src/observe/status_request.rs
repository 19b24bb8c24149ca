//! The timeouts and errors of a status request, for both managed and external members.

use std::time::Duration;

use crate::{
    error::error_chain_to_string,
    etcd::{EtcdCallError, LOGIN_REQUIRED_MESSAGE},
};

/// Timeout for a member's status, including a reconnect. It bounds how quickly the operator detects an outage.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// The shortest timeout for a status request to a member that was last seen unhealthy. Such a member gets only ten
/// times the latency of the slowest healthy member, so that a starting learner does not delay every reconcile.
pub(super) const MIN_UNHEALTHY_STATUS_TIMEOUT: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum StatusError {
    #[error("{LOGIN_REQUIRED_MESSAGE}")]
    LoginRequired,
    #[error("request timed out")]
    Timeout,
    #[error("{0}")]
    Failed(String),
}

impl From<EtcdCallError> for StatusError {
    fn from(failed: EtcdCallError) -> Self {
        match failed {
            EtcdCallError::WantsLogin => Self::LoginRequired,
            other => Self::Failed(error_chain_to_string(&other)),
        }
    }
}

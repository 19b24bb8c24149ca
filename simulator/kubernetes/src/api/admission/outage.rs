//! Simulated outages in which the API server rejects writes from built-in controllers. HTTP clients are not affected.
//!
//! Invariants: an outage never blocks writes by kubelets or the recording of Events. If outages overlap, the
//! controllers' writes stay blocked until the last outage ends.

use crate::api::{ApiError, ApiResult, ApiServer};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteOutageCause {
    /// The API server's own etcd is not accepting writes.
    Storage,
    /// Writes are rejected because an admission webhook with `failurePolicy: Fail` is down.
    Webhook,
}

impl WriteOutageCause {
    #[must_use]
    pub fn to_api_error(self) -> ApiError {
        match self {
            Self::Storage => {
                ApiError::new(503, "ServiceUnavailable", "the server is currently unable to answer")
            }
            Self::Webhook => {
                let message = "failed calling webhook \"checks.example.com\": connection refused";
                ApiError::new(500, "InternalError", message)
            }
        }
    }
}

impl ApiServer {
    /// Starts rejecting writes from the controllers and the scheduler.
    pub fn begin_outage(&mut self, outage: WriteOutageCause) {
        self.outages.push(outage);
    }

    /// Ends an outage. Controllers retry when their backoff expires.
    pub fn end_outage(&mut self, outage: WriteOutageCause) {
        self.outages.retain(|it| *it != outage);
    }

    /// Checks that no simulated outage blocks writes by the component named `manager`. The kubelet is never blocked. On
    /// success, returns `self` so that the caller can chain the write.
    pub(crate) fn check_no_write_outage(&mut self, manager: &str) -> ApiResult<&mut Self> {
        match self.outages.first().copied() {
            Some(outage) if manager != "kubelet" => Err(outage.to_api_error()),
            _ => Ok(self),
        }
    }
}

//! Times in which Kubernetes' own controllers cannot write.
//!
//! Owns: what they are answered then.
//! Always holds: kubelets still tell what their pods do, and events are still recorded; of several outages the last one
//! has to end before anything is taken.
//! Deliberately does not know: clients on the network, which are refused on their way.

use crate::api::{ApiError, ApiServer};

/// Why no write is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// Kubernetes' own etcd takes none.
    Storage,
    /// A webhook with `failurePolicy: Fail` is down.
    Webhook,
}

impl Outage {
    /// What a writer is answered.
    #[must_use]
    pub fn refusal(self) -> ApiError {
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
    /// From now on the writes of controllers and of the scheduler are refused.
    pub fn begin_outage(&mut self, outage: Outage) {
        self.outages.push(outage);
    }

    /// Ends it. Controllers try again when their back-off is over.
    pub fn end_outage(&mut self, outage: Outage) {
        self.outages.retain(|it| *it != outage);
    }

    /// The server, if it takes a write of this part of the control plane now.
    pub(crate) fn admitting(&mut self, manager: &str) -> Result<&mut Self, ApiError> {
        match self.outages.first().copied() {
            Some(outage) if manager != "kubelet" => Err(outage.refusal()),
            _ => Ok(self),
        }
    }
}

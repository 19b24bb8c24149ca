//! An API server with CRDs, from which many clusters start without parsing and storing those CRDs again.

use jiff::Timestamp;
use parking_lot::Mutex;
use serde_json::Value;

use super::{Cluster, ClusterError, manifests::rejected};
use crate::{
    api::{ApiServer, resource::CUSTOM_RESOURCE_DEFINITIONS},
    object::Meta,
};

pub struct ClusterTemplate(Mutex<ApiServer>);

impl ClusterTemplate {
    /// # Errors
    /// If the API server rejects a CRD.
    #[expect(clippy::disallowed_methods, reason = "no cluster starts before the current time")]
    pub fn with_crds(crds: Vec<Value>) -> Result<Self, ClusterError> {
        let now = Timestamp::now();
        // No cluster has this seed, and would draw the same UIDs.
        let mut api = ApiServer::new_at_time(u64::MAX, now);
        // Of two copies of a CRD, `kubectl apply` would keep the later one.
        for crd in crds.into_iter().rev() {
            if api.get(&CUSTOM_RESOURCE_DEFINITIONS, "", crd.name()).is_none() {
                api.install_crd(now, crd.clone()).map_err(rejected(&crd))?;
            }
        }
        Ok(Self(Mutex::new(api)))
    }

    /// Returns `None` if the cluster does not serve the object's kind.
    #[must_use]
    pub fn is_namespaced(&self, object: &Value) -> Option<bool> {
        let resource =
            self.0.lock().resource_of_kind(object.text("/apiVersion"), object.text("/kind"));
        resource.map(|it| it.namespaced)
    }

    /// Starts a cluster in the current runtime, with a clock that starts at `now`.
    #[must_use]
    pub fn start(&self, seed: u64, now: Timestamp) -> Cluster {
        let api = self.0.lock().snapshot().with_seed(seed);
        Cluster::start_around(api, seed, now)
    }
}

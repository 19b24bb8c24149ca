//! Remembers `spec.bootstrap` until the cluster is bootstrapped, so that the operator notices if fields disappear.

use serde_json::{Value, json};

use super::ReconcileMemory;
use crate::api::EtcdCluster;

#[derive(Clone)]
pub(crate) struct RememberedBootstrapSpec {
    uid: Option<String>,
    pub(crate) generation: Option<i64>,
    /// `spec.bootstrap` as JSON.
    pub(crate) fields: Value,
}

impl ReconcileMemory {
    pub(crate) fn last_bootstrap_request(
        &self,
        cluster: &EtcdCluster,
    ) -> Option<RememberedBootstrapSpec> {
        let last = self.with_cluster_memory(cluster, |state| state.bootstrap.as_deref().cloned());
        last.filter(|it| it.uid == cluster.metadata.uid)
    }

    pub(crate) fn remember_pending_bootstrap_spec(&self, cluster: &EtcdCluster) {
        let pending = cluster.spec.bootstrap.as_ref().filter(|_| !cluster.is_bootstrapped());
        let request = pending.map(|bootstrap| RememberedBootstrapSpec {
            uid: cluster.metadata.uid.clone(),
            generation: cluster.metadata.generation,
            fields: json!(bootstrap),
        });
        self.with_cluster_memory(cluster, |state| state.bootstrap = request.map(Box::new));
    }
}

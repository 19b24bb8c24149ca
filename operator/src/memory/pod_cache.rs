//! Remembers that the pod cache is behind the API server, so that no reconcile returns to the older pods.

use super::ReconcileMemory;
use crate::api::EtcdCluster;

impl ReconcileMemory {
    pub(crate) fn set_pod_cache_stale(&self, cluster: &EtcdCluster, is_stale: bool) {
        self.with_cluster_memory(cluster, |state| state.is_pod_cache_stale = is_stale);
    }

    /// Whether the cached member pods differed from those on the API server when the two were last compared.
    pub(crate) fn is_pod_cache_stale(&self, cluster: &EtcdCluster) -> bool {
        self.with_cluster_memory(cluster, |state| state.is_pod_cache_stale)
    }
}

//! Remembers the pods that the operator may not annotate, so that it asks the kubelet to retry a mount only once.

use std::collections::BTreeSet;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

impl ReconcileMemory {
    pub(crate) fn record_rejected_pod_annotation(&self, cluster: &EtcdCluster, pod_uid: &str) {
        self.with_cluster_memory(cluster, |state| {
            state.pods_with_rejected_annotation.insert(pod_uid.to_owned());
        });
    }

    /// Returns the UIDs of the pods whose annotation the API server rejected. Forgets the pods that no longer exist.
    pub(crate) fn pods_with_rejected_annotation(
        &self,
        cluster: &EtcdCluster,
        pod_exists: impl Fn(&str) -> bool,
    ) -> BTreeSet<String> {
        self.with_cluster_memory(cluster, |state| {
            state.pods_with_rejected_annotation.retain(|uid| pod_exists(uid));
            state.pods_with_rejected_annotation.clone()
        })
    }
}

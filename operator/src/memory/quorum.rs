//! Remembers since when a cluster has had no quorum.
//!
//! A spec edit or a failed write starts a new reconcile, which must not restart the wait for a leader election.

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

impl ReconcileMemory {
    pub(crate) fn record_quorum(&self, cluster: &EtcdCluster) {
        self.with_cluster_memory(cluster, |state| state.no_quorum_since = None);
    }

    /// Records an observation without quorum. Returns the time of the first such observation, unless this is the first.
    pub(crate) fn record_no_quorum(&self, cluster: &EtcdCluster, at: Instant) -> Option<Instant> {
        self.with_cluster_memory(cluster, |state| {
            let since = state.no_quorum_since;
            state.no_quorum_since = since.or(Some(at));
            since
        })
    }
}

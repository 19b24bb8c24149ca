//! Remembers the zones of nodes, and when a cluster's spare member was withdrawn.

use std::{sync::PoisonError, time::Duration};

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

/// A node does not move, but an administrator may label it late.
const ZONE_REFRESH_INTERVAL: Duration = Duration::from_secs(3600);

/// How long a withdrawn spare member stays away. Restarts and defragmentation, which wait for a learner, run meanwhile.
const SPARE_RETRY_DELAY: Duration = Duration::from_secs(5 * 60);

pub(super) struct ZoneOfNode {
    zone: Option<String>,
    read_at: Instant,
}

pub(super) struct WithdrawnSpare {
    why: String,
    generation: Option<i64>,
    at: Instant,
}

impl ReconcileMemory {
    /// Returns the node's last known zone, and whether it need not be read again.
    pub(crate) fn zone_of_node(&self, node: &str) -> (Option<String>, bool) {
        let zones = self.zones.lock().unwrap_or_else(PoisonError::into_inner);
        let known = zones.get(node);
        let is_fresh = known.is_some_and(|it| it.read_at.elapsed() < ZONE_REFRESH_INTERVAL);
        (known.and_then(|it| it.zone.clone()), is_fresh)
    }

    pub(crate) fn record_zone_of_node(&self, node: &str, zone: Option<String>) {
        let mut zones = self.zones.lock().unwrap_or_else(PoisonError::into_inner);
        zones.retain(|_, it| it.read_at.elapsed() < ZONE_REFRESH_INTERVAL * 2);
        zones.insert(node.to_owned(), ZoneOfNode { zone, read_at: Instant::now() });
    }

    pub(crate) fn record_withdrawn_spare(&self, cluster: &EtcdCluster, why: String) {
        let spare =
            WithdrawnSpare { why, generation: cluster.metadata.generation, at: Instant::now() };
        self.with_cluster_memory(cluster, |state| state.withdrawn_spare = Some(Box::new(spare)));
    }

    /// Returns why the spare member was withdrawn, until it is time to try again or the user edits the spec.
    pub(crate) fn why_spare_was_withdrawn(&self, cluster: &EtcdCluster) -> Option<String> {
        self.with_cluster_memory(cluster, |state| {
            state.withdrawn_spare.take_if(|it| {
                it.at.elapsed() >= SPARE_RETRY_DELAY || it.generation != cluster.metadata.generation
            });
            state.withdrawn_spare.as_ref().map(|it| it.why.clone())
        })
    }
}

//! Remembers the zones of nodes, and where members could move.

use std::{sync::PoisonError, time::Duration};

use tokio::time::Instant;

use super::ReconcileMemory;

/// A node does not move, but an administrator may label it late.
const ZONE_REFRESH_INTERVAL: Duration = Duration::from_secs(3600);
/// Clusters with the same scheduling rules share one list of nodes for this long.
const FREE_PLACES_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct ZoneOfNode {
    zone: Option<String>,
    read_at: Instant,
}

impl ReconcileMemory {
    /// Returns the node's last known zone, and whether it need not be read again.
    pub(crate) fn zone_of_node(&self, node: &str) -> (Option<String>, bool) {
        let zones = self.zones.lock().unwrap_or_else(PoisonError::into_inner);
        let known = zones.get(node);
        let is_fresh = known.is_some_and(|it| it.read_at.elapsed() < ZONE_REFRESH_INTERVAL);
        (known.and_then(|it| it.zone.clone()), is_fresh)
    }

    /// Returns the recent result of `query`, or else that of `count`. An error counts as none.
    pub(crate) async fn count_free_places(
        &self,
        query: String,
        count: impl Future<Output = kube::Result<usize>>,
    ) -> usize {
        let recent = || self.free_places.lock().unwrap_or_else(PoisonError::into_inner);
        recent().retain(|_, (_, at)| at.elapsed() < FREE_PLACES_REFRESH_INTERVAL);
        let known = recent().get(&query).map(|it| it.0);
        if let Some(known) = known {
            return known;
        }
        let count = count.await.unwrap_or(0);
        recent().insert(query, (count, Instant::now()));
        count
    }

    pub(crate) fn record_zone_of_node(&self, node: &str, zone: Option<String>) {
        let mut zones = self.zones.lock().unwrap_or_else(PoisonError::into_inner);
        zones.retain(|_, it| it.read_at.elapsed() < ZONE_REFRESH_INTERVAL * 2);
        zones.insert(node.to_owned(), ZoneOfNode { zone, read_at: Instant::now() });
    }
}

//! Remembers the zones of nodes.

use std::{sync::PoisonError, time::Duration};

use tokio::time::Instant;

use super::ReconcileMemory;

/// A node does not move, but an administrator may label it late.
const ZONE_REFRESH_INTERVAL: Duration = Duration::from_secs(3600);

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

    pub(crate) fn record_zone_of_node(&self, node: &str, zone: Option<String>) {
        let mut zones = self.zones.lock().unwrap_or_else(PoisonError::into_inner);
        zones.retain(|_, it| it.read_at.elapsed() < ZONE_REFRESH_INTERVAL * 2);
        zones.insert(node.to_owned(), ZoneOfNode { zone, read_at: Instant::now() });
    }
}

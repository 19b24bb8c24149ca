//! Remembers the zones of nodes, and where members could move or restart.

use std::{collections::BTreeMap, sync::PoisonError, time::Duration};

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::{api::EtcdCluster, cluster::restart_room::RestartRoom};

/// A node does not move, but an administrator may label it late.
const ZONE_REFRESH_INTERVAL: Duration = Duration::from_secs(3600);
const FREE_PLACES_REFRESH_INTERVALS: (Duration, Duration) =
    (Duration::from_secs(15), Duration::from_secs(600));

/// The operator watches neither nodes nor the pods of other workloads.
const RESTART_ROOM_REFRESH_INTERVAL: Duration = Duration::from_secs(30);
const RESTART_ROOM_RETRY_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
pub(super) struct KnownRestartRoom {
    /// A hash of the pod template and the members' places.
    inputs: u64,
    read_at: Instant,
    room: RestartRoom,
}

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

    /// Returns the cluster's recent number of free places, or else the result of `count`. A cluster that has `waited`
    /// long for one probably never gets any, so it lists the nodes less often.
    pub(crate) async fn count_free_places(
        &self,
        cluster: &EtcdCluster,
        waited: Duration,
        count: impl Future<Output = usize>,
    ) -> usize {
        let (shortest, longest) = FREE_PLACES_REFRESH_INTERVALS;
        let is_fresh = |(count, at): &(usize, Instant)| {
            at.elapsed()
                < if *count > 0 { shortest } else { (waited / 10).clamp(shortest, longest) }
        };
        if let Some((known, _)) =
            self.with_cluster_memory(cluster, |it| it.free_places).filter(is_fresh)
        {
            return known;
        }
        let count = count.await;
        self.with_cluster_memory(cluster, |it| it.free_places = Some((count, Instant::now())));
        count
    }

    /// Returns the recent result for this member and these `inputs`, or else that of `read`.
    pub(crate) async fn room_to_restart(
        &self,
        cluster: &EtcdCluster,
        (ordinal, inputs): (u32, u64),
        read: impl Future<Output = RestartRoom>,
    ) -> RestartRoom {
        let known = self.with_cluster_memory(cluster, |it| it.restart_room.get(&ordinal).copied());
        let is_fresh = |it: &KnownRestartRoom| {
            let interval = match it.room {
                RestartRoom::Unread => RESTART_ROOM_RETRY_INTERVAL,
                _ => RESTART_ROOM_REFRESH_INTERVAL,
            };
            it.inputs == inputs && it.read_at.elapsed() < interval
        };
        if let Some(known) = known.filter(is_fresh) {
            return known.room;
        }
        let room = match (read.await, known.map(|it| it.room)) {
            // A failed request must not undo a replacement that has begun.
            (RestartRoom::Unread, Some(RestartRoom::Missing)) => RestartRoom::Missing,
            (room, _) => room,
        };
        let known = KnownRestartRoom { inputs, read_at: Instant::now(), room };
        self.with_cluster_memory(cluster, |it| it.restart_room.insert(ordinal, known));
        room
    }

    pub(crate) fn forget_restart_room(&self, cluster: &EtcdCluster) {
        self.with_cluster_memory(cluster, |it| it.restart_room = BTreeMap::new());
    }

    pub(crate) fn record_zone_of_node(&self, node: &str, zone: Option<String>) {
        let mut zones = self.zones.lock().unwrap_or_else(PoisonError::into_inner);
        zones.retain(|_, it| it.read_at.elapsed() < ZONE_REFRESH_INTERVAL * 2);
        zones.insert(node.to_owned(), ZoneOfNode { zone, read_at: Instant::now() });
    }
}

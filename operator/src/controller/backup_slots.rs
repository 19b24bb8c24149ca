//! Limits how many scheduled backups run at once, so that a fleet with one schedule does not overload nodes and stores.
//!
//! Invariants: clusters get slots in the order in which they asked. One namespace cannot take all slots, and a backup
//! that hangs gives up its slot after a while. Backups that a user, an upgrade or a restore requests need no slot.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use super::queue::{ReconcilePriority, WorkQueue};
use crate::cluster::identity::ClusterKey;

/// How long a backup counts towards the limit on concurrent scheduled backups. Without this timeout, an unschedulable
/// backup pod would keep its slot for hours.
const BACKUP_CONCURRENCY_SLOT_TIMEOUT: Duration = Duration::from_secs(600);
/// Limits one namespace to a quarter of the slots for concurrent scheduled backups.
const TOTAL_TO_NAMESPACE_SLOT_RATIO: usize = 4;

/// The operator-wide slots that limit how many scheduled backups run at once. Clones share the same slots.
#[derive(Clone)]
pub(super) struct ScheduledBackupLimiter {
    limit: usize,
    state: Arc<Mutex<BackupSlotsState>>,
}

#[derive(Default)]
struct BackupSlotsState {
    taken: BTreeMap<ClusterKey, Instant>,
    /// The clusters that wait for a backup slot, oldest first. Each has the work queue to notify when it gets one.
    line: Vec<(ClusterKey, WorkQueue)>,
    in_line: BTreeSet<ClusterKey>,
}

impl ScheduledBackupLimiter {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, state: Arc::default() }
    }

    /// Requests a slot for the cluster's scheduled backup, and returns whether the cluster now holds one.
    ///
    /// A cluster that has to wait is added to `queue` for a reconcile when its turn comes. A cluster needs only one
    /// slot, because its backups run one at a time.
    pub(super) fn try_acquire_or_enqueue(&self, cluster: &ClusterKey, queue: &WorkQueue) -> bool {
        let mut state = self.lock();
        state.taken.retain(|_, since| since.elapsed() < BACKUP_CONCURRENCY_SLOT_TIMEOUT);
        if !state.taken.contains_key(cluster) && state.in_line.insert(cluster.clone()) {
            state.line.push((cluster.clone(), queue.clone()));
        }
        state.grant_free_slots(self.limit, Some(cluster));
        state.taken.contains_key(cluster)
    }

    pub(super) fn release(&self, cluster: &ClusterKey) {
        let mut state = self.lock();
        if state.taken.remove(cluster).is_some() {
            state.grant_free_slots(self.limit, None);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BackupSlotsState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BackupSlotsState {
    /// Gives free slots to the longest-waiting clusters, and queues a reconcile for each of them except `requester`.
    fn grant_free_slots(&mut self, limit: usize, requester: Option<&ClusterKey>) {
        let Self { taken, line, in_line } = self;
        if taken.len() >= limit {
            return;
        }
        let mut by_namespace: BTreeMap<String, usize> = BTreeMap::new();
        for (namespace, _) in taken.keys() {
            *by_namespace.entry(namespace.clone()).or_default() += 1;
        }
        let share = limit.div_ceil(TOTAL_TO_NAMESPACE_SLOT_RATIO);
        line.retain(|(cluster, queue)| {
            if taken.len() >= limit || by_namespace.get(&cluster.0).is_some_and(|it| *it >= share) {
                return true;
            }
            *by_namespace.entry(cluster.0.clone()).or_default() += 1;
            taken.insert(cluster.clone(), Instant::now());
            in_line.remove(cluster);
            if requester != Some(cluster) {
                queue.request_reconcile(cluster, ReconcilePriority::Background);
            }
            false
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slots_are_limited_and_granted_in_order() {
        let (slots, queue) = (ScheduledBackupLimiter::new(8), WorkQueue::default());
        let key = |namespace: u32, name: u32| (namespace.to_string(), name.to_string());
        let request = |namespace, name| slots.try_acquire_or_enqueue(&key(namespace, name), &queue);
        assert_eq!((0..3).filter(|name| request(0, *name)).count(), 2);
        assert_eq!((1..9).filter(|namespace| request(*namespace, 0)).count(), 6);
        slots.release(&key(1, 0));
        assert_eq!(queue.cluster_count(), 1, "the next cluster in line is woken");
        assert!(!request(8, 0) && !request(0, 2) && request(7, 0));
        tokio::time::advance(BACKUP_CONCURRENCY_SLOT_TIMEOUT).await;
        assert!(request(8, 0) && request(0, 2));
    }
}

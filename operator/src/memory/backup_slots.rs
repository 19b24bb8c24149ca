//! Limits how many scheduled backups run at once, so that a fleet with one schedule does not overload nodes and stores.
//!
//! Invariants: one namespace cannot take all slots, and a backup that hangs gives up its slot after a while. Backups
//! that a user, an upgrade or a restore requests need no slot.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use crate::cluster::identity::ClusterKey;

/// How long a backup counts towards the limit. A pod that cannot be scheduled would otherwise keep its slot for hours.
const SLOT_TIMEOUT: Duration = Duration::from_secs(600);
/// One namespace may use the number of slots divided by this.
const NAMESPACE_SHARE_DIVISOR: usize = 4;

/// The slots of all clusters of one operator. Clones share them.
#[derive(Clone)]
pub(crate) struct BackupSlots {
    limit: usize,
    taken: Arc<Mutex<BTreeMap<ClusterKey, Instant>>>,
}

impl BackupSlots {
    pub(crate) fn new(limit: usize) -> Self {
        Self { limit, taken: Arc::default() }
    }

    /// Takes a slot for the cluster's scheduled backup. Returns `false` if there is none. A cluster needs only one slot,
    /// because its backups run one at a time.
    pub(crate) fn try_take(&self, cluster: &ClusterKey) -> bool {
        let mut taken = self.lock();
        taken.retain(|_, since| since.elapsed() < SLOT_TIMEOUT);
        if taken.contains_key(cluster) {
            return true;
        }
        let in_namespace = taken.keys().filter(|(namespace, _)| *namespace == cluster.0).count();
        let share = self.limit.div_ceil(NAMESPACE_SHARE_DIVISOR);
        let has_room = taken.len() < self.limit && in_namespace < share;
        if has_room {
            taken.insert(cluster.clone(), Instant::now());
        }
        has_room
    }

    pub(crate) fn release(&self, cluster: &ClusterKey) {
        self.lock().remove(cluster);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ClusterKey, Instant>> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slots_are_limited_in_total_per_namespace_and_in_time() {
        let slots = BackupSlots::new(8);
        let key = |namespace: u32, name: u32| (namespace.to_string(), name.to_string());
        assert_eq!((0..9).filter(|name| slots.try_take(&key(0, *name))).count(), 2);
        assert_eq!((1..9).filter(|namespace| slots.try_take(&key(*namespace, 0))).count(), 6);
        slots.release(&key(1, 0));
        assert!(slots.try_take(&key(7, 0)) && !slots.try_take(&key(8, 0)));
        tokio::time::advance(SLOT_TIMEOUT).await;
        assert!(slots.try_take(&key(8, 0)));
    }
}

//! Limits how many clusters restart their members at once after an upgrade of the operator.
//!
//! Invariants: while one cluster's rollout is stuck, no other cluster starts one, because the new release's pod
//! template may be broken. As an exception, a rollout caused by a user's edit never waits.

use std::time::Duration;

use tokio::time::Instant;

use super::{ClusterKey, ReconcileMemory, cluster_key};
use crate::api::EtcdCluster;

const MAX_CONCURRENT_ROLLOUTS: usize = 4;
/// A rollout without progress for this long counts as stuck. A member normally restarts within seconds.
const STUCK_ROLLOUT_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct RolloutSlot {
    /// Whether a user's edit caused the rollout, in which case it does not count towards the limit.
    edited: bool,
    outdated: usize,
    /// When the number of outdated members last changed.
    since: Instant,
}

impl ReconcileMemory {
    /// Asks whether the cluster may restart its `outdated` pods now. Only a few clusters may restart at once. Returns
    /// the reason to wait, or `None` to proceed. A rollout caused by a user's edit (`edited`) never waits.
    #[must_use]
    pub fn request_rollout_slot(
        &self,
        cluster: &EtcdCluster,
        outdated: usize,
        edited: bool,
    ) -> Option<String> {
        let mut clusters = self.lock();
        let own = clusters.entry(cluster_key(cluster)).or_default();
        if let Some(slot) = &mut own.slot {
            slot.edited |= edited;
            if slot.outdated != outdated {
                (slot.outdated, slot.since) = (outdated, Instant::now());
            }
            return None;
        }
        self.prune_deleted_clusters(&mut clusters);
        let slots = clusters.iter().filter_map(|(key, state)| Some((key, state.slot.as_ref()?)));
        let slots: Vec<_> = slots.filter(|(_, slot)| !slot.edited).collect();
        let name = |(namespace, name): &ClusterKey| format!("{namespace}/{name}");
        let stuck = slots.iter().find(|(_, slot)| slot.since.elapsed() >= STUCK_ROLLOUT_TIMEOUT);
        if let Some((key, _)) = stuck.filter(|_| !edited) {
            return Some(format!(
                "cluster {} was updated earlier and is not healthy yet",
                name(key)
            ));
        }
        if slots.len() >= MAX_CONCURRENT_ROLLOUTS && !edited {
            let names: Vec<String> = slots.iter().map(|(key, _)| name(key)).collect();
            return Some(format!("clusters {} are being updated first", names.join(", ")));
        }
        let slot = RolloutSlot { edited, outdated, since: Instant::now() };
        clusters.entry(cluster_key(cluster)).or_default().slot = Some(slot);
        None
    }

    /// Releases the cluster's rollout slot once none of its members is outdated.
    pub fn release_rollout_slot(&self, cluster: &EtcdCluster) {
        self.with_cluster_memory(cluster, |state| state.slot = None);
    }
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector, watcher::Event};

    use super::*;

    fn named_cluster(name: &str) -> EtcdCluster {
        crate::memory::tests::test_cluster(name, "1")
    }

    #[tokio::test(start_paused = true)]
    async fn rollouts_are_limited_and_halt_behind_a_stuck_cluster() {
        let (store, mut writer) = reflector::store();
        for name in ["a", "b", "c", "d", "e", "f"] {
            writer.apply_watcher_event(&Event::Apply(named_cluster(name)));
        }
        let memory = ReconcileMemory::new(store);
        let request = |name: &str, outdated| {
            memory.request_rollout_slot(&named_cluster(name), outdated, false)
        };
        for name in ["a", "b", "c", "d"] {
            assert_eq!(request(name, 3), None);
        }
        let first = "clusters n/a, n/b, n/c, n/d are being updated first";
        assert_eq!(request("e", 3).as_deref(), Some(first));
        let edited = memory.request_rollout_slot(&named_cluster("f"), 3, true);
        assert_eq!(edited, None, "a user's edit does not wait");
        memory.release_rollout_slot(&named_cluster("a"));
        writer.apply_watcher_event(&Event::Delete(named_cluster("b")));
        assert_eq!(request("e", 3), None);
        tokio::time::advance(STUCK_ROLLOUT_TIMEOUT / 2).await;
        assert_eq!((request("c", 2), request("d", 2)), (None, None));
        tokio::time::advance(STUCK_ROLLOUT_TIMEOUT / 2).await;
        let stuck = "cluster n/e was updated earlier and is not healthy yet";
        assert_eq!(request("a", 3).as_deref(), Some(stuck));
        memory.release_rollout_slot(&named_cluster("e"));
        assert_eq!(request("a", 3), None);
    }
}

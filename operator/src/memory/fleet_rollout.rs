//! Limits how many clusters restart their members at once after an upgrade of the operator.
//!
//! Invariants: a cluster takes a slot only when the operator restarts one of its healthy members, so a cluster that is
//! already broken, fenced or blocked holds up no other. The rollout halts only if such a member does not come back,
//! because the new release's pod template may then be broken. Once the template has worked for some member, one
//! namespace's failures halt only that namespace. Only the operator's log names the clusters involved.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::time::Instant;
use tracing::warn;

use super::{ReconcileMemory, cluster_key};
use crate::{api::EtcdCluster, cluster::identity::ClusterKey};

/// A restarted member that is not healthy after this long has failed. A member normally restarts within seconds.
const FAILED_RESTART_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a cluster keeps its turn in the rollout between two member restarts, for example while a member catches up.
const IDLE_SLOT_TIMEOUT: Duration = Duration::from_secs(30);

/// Limits on the restarts that follow an upgrade of the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RolloutLimits {
    /// The number of clusters that may restart members at the same time.
    pub width: usize,
    /// The rollout halts once this many clusters have a member that did not recover from its restart.
    pub max_failures: usize,
}

impl Default for RolloutLimits {
    fn default() -> Self {
        Self { width: 4, max_failures: 1 }
    }
}

/// A member that the rollout restarted, and that has not been seen healthy since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RestartedMember {
    pub(crate) ordinal: u32,
    pub(crate) old_pod_uid: String,
}

struct RolloutSlot {
    restarted: Option<RestartedMember>,
    /// When the slot was taken, or when `restarted` last changed.
    since: Instant,
    /// If a previous operator process restarted the member: how long it had been down when this process noticed.
    earlier_downtime: Duration,
    is_logged: bool,
}

impl RolloutSlot {
    fn new(restarted: Option<RestartedMember>) -> Self {
        Self {
            restarted,
            since: Instant::now(),
            earlier_downtime: Duration::ZERO,
            is_logged: false,
        }
    }

    fn has_failed(&self) -> bool {
        self.restarted.is_some()
            && self.earlier_downtime + self.since.elapsed() >= FAILED_RESTART_TIMEOUT
    }
}

/// The slots that limit how many clusters restart members after an operator upgrade. Clones share the same slots.
#[derive(Clone, Default)]
pub(crate) struct FleetRollout {
    limits: RolloutLimits,
    slots: Arc<Mutex<BTreeMap<ClusterKey, RolloutSlot>>>,
    /// Whether any member has recovered from its restart.
    has_succeeded: Arc<AtomicBool>,
}

impl FleetRollout {
    pub(crate) fn new(limits: RolloutLimits) -> Self {
        Self { limits, slots: Arc::default(), has_succeeded: Arc::default() }
    }

    /// Returns why the cluster may not restart a member now, or `None` if it has a slot or could take one.
    pub(crate) fn wait_reason(&self, cluster: &ClusterKey) -> Option<String> {
        let mut slots = self.lock();
        slots.retain(|_, it| it.restarted.is_some() || it.since.elapsed() < IDLE_SLOT_TIMEOUT);
        let (mut failures, mut namespaces) = (0, BTreeSet::new());
        for ((namespace, cluster), slot) in slots.iter_mut().filter(|(_, it)| it.has_failed()) {
            failures += 1;
            namespaces.insert(namespace.clone());
            if !std::mem::replace(&mut slot.is_logged, true) {
                warn!(
                    namespace,
                    cluster,
                    "an operator upgrade restarted a member of this cluster, and the member has \
                     not recovered from its restart"
                );
            }
        }
        let is_affected = namespaces.len() > 1
            || namespaces.contains(&cluster.0)
            || !self.has_succeeded.load(Ordering::Relaxed);
        let why = if slots.contains_key(cluster) {
            return None;
        } else if is_affected && failures >= self.limits.max_failures {
            "another cluster was updated earlier and is not healthy yet. The operator's log names \
             that cluster"
        } else if slots.len() - failures >= self.limits.width {
            "other clusters are being updated first"
        } else {
            return None;
        };
        Some(why.to_owned())
    }

    /// Takes a slot for a restart that is about to be requested. Returns `false` if the cluster already had one.
    pub(crate) fn reserve(&self, cluster: &ClusterKey) -> bool {
        let mut slots = self.lock();
        !slots.contains_key(cluster)
            && slots.insert(cluster.clone(), RolloutSlot::new(None)).is_none()
    }

    /// Records which member the cluster is waiting for. `None` means that the last restarted member has recovered.
    pub(crate) fn set_restarted_member(
        &self,
        cluster: &ClusterKey,
        member: Option<RestartedMember>,
    ) {
        self.lock().insert(cluster.clone(), RolloutSlot::new(member));
    }

    /// Records that a previous operator process restarted `member`, which has now been down for `downtime`.
    pub(crate) fn record_inherited_restart(
        &self,
        cluster: &ClusterKey,
        member: RestartedMember,
        downtime: Duration,
    ) {
        let slot = RolloutSlot { earlier_downtime: downtime, ..RolloutSlot::new(Some(member)) };
        self.lock().insert(cluster.clone(), slot);
    }

    /// Records that the cluster's restarted member is healthy. Frees the rollout slot unless `needs_slot` is true.
    pub(crate) fn record_recovery(&self, cluster: &ClusterKey, needs_slot: bool) {
        self.has_succeeded.store(true, Ordering::Relaxed);
        if needs_slot { self.set_restarted_member(cluster, None) } else { self.release(cluster) }
    }

    pub(crate) fn restarted_member(&self, cluster: &ClusterKey) -> Option<RestartedMember> {
        self.lock().get(cluster)?.restarted.clone()
    }

    pub(crate) fn release(&self, cluster: &ClusterKey) {
        self.lock().remove(cluster);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ClusterKey, RolloutSlot>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ReconcileMemory {
    /// Remembers and returns whether the user has edited the cluster since its pods became outdated. Restarts after an
    /// edit are exempt from the fleet-wide limit. `is_edited` says whether the current reconcile sees an edit.
    pub(crate) fn track_user_edit_during_rollout(
        &self,
        cluster: &EtcdCluster,
        has_outdated_pods: bool,
        is_edited: bool,
    ) -> bool {
        self.with_cluster_memory(cluster, |state| {
            state.is_rollout_edited = has_outdated_pods && (state.is_rollout_edited || is_edited);
            state.is_rollout_edited
        })
    }

    /// Takes a rollout slot for the cluster's `outdated_pod_count` pods. Returns the reason to wait, or `None` to proceed. A
    /// rollout caused by a user's edit (`is_edited`) never waits.
    #[must_use]
    pub fn request_rollout_slot(
        &self,
        cluster: &EtcdCluster,
        outdated_pod_count: usize,
        is_edited: bool,
    ) -> Option<String> {
        let key = cluster_key(cluster);
        if self.track_user_edit_during_rollout(cluster, outdated_pod_count > 0, is_edited) {
            self.rollout.release(&key);
            return None;
        }
        let reason = self.rollout.wait_reason(&key);
        if reason.is_none() {
            self.rollout.set_restarted_member(&key, None);
        }
        reason
    }

    /// Releases the cluster's rollout slot.
    pub fn release_rollout_slot(&self, cluster: &EtcdCluster) {
        self.track_user_edit_during_rollout(cluster, false, false);
        self.rollout.release(&cluster_key(cluster));
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn key(name: &str) -> ClusterKey {
        ("n".to_owned(), name.to_owned())
    }

    fn restart(rollout: &FleetRollout, name: &str) {
        assert_eq!(rollout.wait_reason(&key(name)), None);
        let member = RestartedMember { ordinal: 0, old_pod_uid: "old".to_owned() };
        rollout.set_restarted_member(&key(name), Some(member));
    }

    #[tokio::test(start_paused = true)]
    async fn a_cluster_that_stops_restarting_gives_up_its_slot() {
        let rollout = FleetRollout::new(RolloutLimits { width: 2, max_failures: 1 });
        restart(&rollout, "a");
        restart(&rollout, "b");
        rollout.set_restarted_member(&key("a"), None);
        assert!(rollout.wait_reason(&key("c")).is_some());
        assert_eq!(rollout.wait_reason(&key("a")), None);
        advance(IDLE_SLOT_TIMEOUT).await;
        assert_eq!(rollout.wait_reason(&key("c")), None);
    }

    #[tokio::test(start_paused = true)]
    async fn the_rollout_halts_at_the_configured_number_of_failed_restarts() {
        let rollout = FleetRollout::new(RolloutLimits { width: 1, max_failures: 2 });
        for name in ["tenant-a", "tenant-b"] {
            restart(&rollout, name);
            advance(FAILED_RESTART_TIMEOUT).await;
        }
        let why = rollout.wait_reason(&key("c")).expect("the rollout has halted");
        assert!(why.contains("not healthy") && !why.contains("tenant"), "{why}");
        rollout.release(&key("tenant-a"));
        assert_eq!(rollout.wait_reason(&key("c")), None);
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_success_one_namespace_halts_only_itself() {
        let rollout = FleetRollout::default();
        let other = |name: &str| (name.to_owned(), "a".to_owned());
        restart(&rollout, "a");
        rollout.record_recovery(&key("a"), false);
        restart(&rollout, "b");
        advance(FAILED_RESTART_TIMEOUT).await;
        assert!(
            rollout.wait_reason(&key("c")).is_some() && rollout.wait_reason(&other("x")).is_none()
        );
        rollout.set_restarted_member(&other("x"), rollout.restarted_member(&key("b")));
        advance(FAILED_RESTART_TIMEOUT).await;
        assert!(rollout.wait_reason(&other("y")).is_some(), "two namespaces have failed");
    }
}

//! Limits how many clusters restart their members at once after an upgrade of the operator.
//!
//! A cluster needs one of a limited number of slots to restart its members.
//!
//! Invariants:
//! - A cluster takes a slot only to restart a healthy member. So a broken, fenced or blocked cluster delays no others.
//! - The rollout halts only if a restarted member does not recover, because the new pod template may be broken.
//! - Once any member has recovered, failures that are confined to one namespace halt the rollout only there.
//! - A cluster's status never names other clusters. Only the operator's log does.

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

use super::ReconcileMemory;
use crate::{api::EtcdCluster, cluster::identity::ClusterKey};

/// Time that a restarted member has to become healthy before the restart counts as failed. It normally takes seconds.
const RESTARTED_MEMBER_RECOVERY_TIMEOUT: Duration = Duration::from_secs(300);
/// After an operator upgrade, clusters take turns to restart their members. A cluster that restarts no member for this
/// long loses its turn, so that another cluster can proceed.
const ROLLOUT_SLOT_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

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
pub(crate) struct RestartedMemberAwaitingHealth {
    pub(crate) ordinal: u32,
    pub(crate) old_pod_uid: String,
}

struct FleetRolloutSlot {
    restarted: Option<RestartedMemberAwaitingHealth>,
    /// When the cluster got its turn to restart members, or when a member restart last began or ended. The slot's idle
    /// timeout and the restarted member's recovery timeout are measured from this time.
    since: Instant,
    /// How long the restarted member had been down before this operator process began to track it. Zero unless a
    /// previous operator process restarted the member.
    earlier_downtime: Duration,
    is_logged: bool,
}

impl FleetRolloutSlot {
    fn new(restarted: Option<RestartedMemberAwaitingHealth>) -> Self {
        Self {
            restarted,
            since: Instant::now(),
            earlier_downtime: Duration::ZERO,
            is_logged: false,
        }
    }

    fn has_member_recovery_timed_out(&self) -> bool {
        self.restarted.is_some()
            && self.earlier_downtime + self.since.elapsed() >= RESTARTED_MEMBER_RECOVERY_TIMEOUT
    }
}

/// The slots that limit how many clusters restart members after an operator upgrade. Clones share the same slots.
#[derive(Clone, Default)]
pub(crate) struct FleetRolloutLimiter {
    limits: RolloutLimits,
    slots: Arc<Mutex<BTreeMap<ClusterKey, FleetRolloutSlot>>>,
    /// Whether a member of any cluster has become healthy after its restart for an operator upgrade. If so, the pod
    /// template of the new operator release is known to work.
    has_succeeded: Arc<AtomicBool>,
}

impl FleetRolloutLimiter {
    pub(crate) fn new(limits: RolloutLimits) -> Self {
        Self { limits, ..Self::default() }
    }

    /// Returns why the cluster must wait before it restarts a member for an operator upgrade, or `None` if it need not.
    pub(crate) fn why_upgrade_restart_must_wait(&self, cluster: &ClusterKey) -> Option<String> {
        let mut slots = self.lock();
        slots.retain(|_, it| {
            it.restarted.is_some() || it.since.elapsed() < ROLLOUT_SLOT_IDLE_TIMEOUT
        });
        let (mut failures, mut namespaces) = (0, BTreeSet::new());
        for ((namespace, cluster), slot) in
            slots.iter_mut().filter(|(_, it)| it.has_member_recovery_timed_out())
        {
            failures += 1;
            namespaces.insert(namespace.clone());
            if !std::mem::replace(&mut slot.is_logged, true) {
                warn!(
                    namespace,
                    cluster,
                    ordinal = slot.restarted.as_ref().map(|it| it.ordinal),
                    "a member of this cluster has not recovered from its restart for an operator \
                     upgrade. See the cluster's status for the cause. Once rolloutMaxFailures \
                     clusters (default 1) have failed in this way, the operator holds back the \
                     restarts of other clusters"
                );
            }
        }
        let is_affected = namespaces.len() > 1
            || namespaces.contains(&cluster.0)
            || !self.has_succeeded.load(Ordering::Relaxed);
        let why = if slots.contains_key(cluster) {
            return None;
        } else if is_affected && failures >= self.limits.max_failures {
            "that rollout is halted, because another cluster is not healthy yet after its restart. \
             The operator's log names that cluster"
        } else if slots.len() - failures >= self.limits.width {
            "only a limited number of clusters may restart at once"
        } else {
            return None;
        };
        Some(why.to_owned())
    }

    /// Gives the cluster a rollout slot, which permits it to restart members. Returns `false` if it already had one.
    pub(crate) fn reserve_slot_if_not_held(&self, cluster: &ClusterKey) -> bool {
        let mut slots = self.lock();
        !slots.contains_key(cluster)
            && slots.insert(cluster.clone(), FleetRolloutSlot::new(None)).is_none()
    }

    /// Gives `cluster` one of the limited slots for restarting members after an operator upgrade, and resets the slot's
    /// timer. `member` is the member that was just restarted, or `None` if no restart is in progress.
    pub(crate) fn assign_slot_with_restarted_member(
        &self,
        cluster: &ClusterKey,
        member: Option<RestartedMemberAwaitingHealth>,
    ) {
        self.lock().insert(cluster.clone(), FleetRolloutSlot::new(member));
    }

    /// Records that a previous operator process restarted `member`, which has now been down for `downtime`.
    pub(crate) fn record_restart_by_previous_process(
        &self,
        cluster: &ClusterKey,
        member: RestartedMemberAwaitingHealth,
        downtime: Duration,
    ) {
        let slot =
            FleetRolloutSlot { earlier_downtime: downtime, ..FleetRolloutSlot::new(Some(member)) };
        self.lock().insert(cluster.clone(), slot);
    }

    /// Records that the restarted member of `cluster` is healthy again. If `needs_slot` is true, the cluster has more
    /// members to restart and keeps its rollout slot. Otherwise the slot is released, so that another cluster can
    /// restart.
    pub(crate) fn record_restarted_member_healthy(&self, cluster: &ClusterKey, needs_slot: bool) {
        self.has_succeeded.store(true, Ordering::Relaxed);
        if needs_slot {
            self.assign_slot_with_restarted_member(cluster, None)
        } else {
            self.release_slot(cluster)
        }
    }

    pub(crate) fn member_recovering_from_restart(
        &self,
        cluster: &ClusterKey,
    ) -> Option<RestartedMemberAwaitingHealth> {
        self.lock().get(cluster)?.restarted.clone()
    }

    pub(crate) fn release_slot(&self, cluster: &ClusterKey) {
        self.lock().remove(cluster);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ClusterKey, FleetRolloutSlot>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ReconcileMemory {
    /// Returns whether the cluster's current rollout includes a user's edit. Once `is_edited` is true, the result stays
    /// true until no pod is outdated.
    ///
    /// The limit on restarts after an operator upgrade does not apply to such a rollout.
    pub(crate) fn track_whether_user_edit_is_pending(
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
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn key(name: &str) -> ClusterKey {
        ("n".to_owned(), name.to_owned())
    }

    fn restart(rollout: &FleetRolloutLimiter, name: &str) {
        assert_eq!(rollout.why_upgrade_restart_must_wait(&key(name)), None);
        let member = RestartedMemberAwaitingHealth { ordinal: 0, old_pod_uid: "old".to_owned() };
        rollout.assign_slot_with_restarted_member(&key(name), Some(member));
    }

    #[tokio::test(start_paused = true)]
    async fn a_cluster_that_stops_restarting_gives_up_its_slot() {
        let rollout = FleetRolloutLimiter::new(RolloutLimits { width: 2, max_failures: 1 });
        restart(&rollout, "a");
        restart(&rollout, "b");
        rollout.assign_slot_with_restarted_member(&key("a"), None);
        assert!(rollout.why_upgrade_restart_must_wait(&key("c")).is_some());
        assert_eq!(rollout.why_upgrade_restart_must_wait(&key("a")), None);
        advance(ROLLOUT_SLOT_IDLE_TIMEOUT).await;
        assert_eq!(rollout.why_upgrade_restart_must_wait(&key("c")), None);
    }

    #[tokio::test(start_paused = true)]
    async fn the_rollout_halts_at_the_configured_number_of_failed_restarts() {
        let rollout = FleetRolloutLimiter::new(RolloutLimits { width: 1, max_failures: 2 });
        for name in ["tenant-a", "tenant-b"] {
            restart(&rollout, name);
            advance(RESTARTED_MEMBER_RECOVERY_TIMEOUT).await;
        }
        let why = rollout.why_upgrade_restart_must_wait(&key("c")).expect("the rollout has halted");
        assert!(why.contains("not healthy") && !why.contains("tenant"), "{why}");
        rollout.release_slot(&key("tenant-a"));
        assert_eq!(rollout.why_upgrade_restart_must_wait(&key("c")), None);
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_success_one_namespace_halts_only_itself() {
        let rollout = FleetRolloutLimiter::default();
        let other = |name: &str| (name.to_owned(), "a".to_owned());
        restart(&rollout, "a");
        rollout.record_restarted_member_healthy(&key("a"), false);
        restart(&rollout, "b");
        advance(RESTARTED_MEMBER_RECOVERY_TIMEOUT).await;
        assert!(rollout.why_upgrade_restart_must_wait(&key("c")).is_some());
        assert!(rollout.why_upgrade_restart_must_wait(&other("x")).is_none());
        let member = rollout.member_recovering_from_restart(&key("b"));
        rollout.assign_slot_with_restarted_member(&other("x"), member);
        advance(RESTARTED_MEMBER_RECOVERY_TIMEOUT).await;
        let why = rollout.why_upgrade_restart_must_wait(&other("y"));
        assert!(why.is_some(), "two namespaces have failed");
    }
}

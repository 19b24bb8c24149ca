//! Keeps the operator from restarting or backing up all of its clusters at once.
//!
//! - After an operator upgrade, a cluster must hold one of a few "rollout slots" to restart its members.
//! - Scheduled backups start at staggered times.

use std::{
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    time::Duration,
};

use jiff::{SignedDuration, Timestamp};

use super::reconcile_state::ReconcileRound;
use crate::{
    backup::{Schedule, find_due_scheduled_backup},
    execute::{ActionDeferralReason, ActionOutcome},
    memory::RestartedMemberAwaitingHealth,
    observe::{Observed, PodView, parse_member_id},
    plan::{
        Action, BackupReason, Plan, RestartReason, Task, is_fence_requested,
        is_outside_maintenance_window, is_rolling_restart,
    },
    resources::stateful_set::POD_TEMPLATE_RENDERER_VERSION,
};

/// How much each additional cluster widens the window over which scheduled backups are staggered. For example, the
/// backups of 61 clusters start within 60 s. `MAX_BACKUP_START_JITTER` caps the window.
const BACKUP_START_JITTER_PER_CLUSTER: Duration = Duration::from_secs(1);
const MAX_BACKUP_START_JITTER: Duration = Duration::from_secs(600);

/// The maximum time between a member's last response and the creation of its new pod for the operator to conclude that
/// the restart took the member down. A longer gap means that the member was already broken.
const MAX_GAP_BETWEEN_OUTAGE_AND_RESTART: SignedDuration = SignedDuration::from_secs(60);

fn is_replacement_pod_ready(member: &RestartedMemberAwaitingHealth, observed: &Observed) -> bool {
    observed.pods.get(&member.ordinal).is_some_and(|pod| pod.uid != member.old_pod_uid && pod.ready)
}

/// A pending restart of a healthy member, whose pod is outdated after an operator upgrade.
pub(super) struct PendingRestartAfterOperatorUpgrade {
    member: RestartedMemberAwaitingHealth,
    is_slot_new: bool,
}

impl ReconcileRound<'_> {
    /// Whether the cluster must hold a rollout slot to restart its members. These slots limit how many clusters restart
    /// at once after an operator upgrade. Restarts for a user's edit need no slot.
    ///
    /// Also frees the cluster's slot if it is no longer needed.
    pub(super) fn needs_rollout_slot(&self, observed: &Observed) -> bool {
        let (desired, memory) = (self.desired, &self.context.memory);
        let template = Some(&desired.template_hash);
        let outdated = || observed.pods.values().filter(|pod| pod.template.as_ref() != template);
        let is_edited = observed.status.observed_generation != desired.generation
            || outdated().any(|pod| pod.rendering >= POD_TEMPLATE_RENDERER_VERSION);
        let is_outdated = outdated().next().is_some();
        let was_edited =
            memory.track_whether_user_edit_is_pending(self.cluster, is_outdated, is_edited);
        // After a change by the user, a member that stays down says nothing about the release.
        let is_exempt = is_edited || was_edited || desired.paused || desired.deleting;
        let (key, rollout) = (desired.identity.key(), &memory.rollout);
        let now = self.context.backend.clock.now();
        let needs_slot = is_outdated && !is_exempt && !is_outside_maintenance_window(desired, now);
        let restarted = rollout.member_recovering_from_restart(&key).filter(|_| !is_exempt);
        match restarted {
            Some(member) if is_replacement_pod_ready(&member, observed) => {
                rollout.record_restarted_member_healthy(&key, needs_slot)
            }
            Some(member) if self.should_member_run(member.ordinal, observed) => {}
            None if needs_slot => {
                if let Some((member, restarted)) = self.find_restart_by_previous_operator(observed)
                {
                    let downtime = now.duration_since(restarted).try_into().unwrap_or_default();
                    rollout.record_restart_by_previous_process(&key, member, downtime);
                }
            }
            _ => rollout.release_slot(&key),
        }
        needs_slot
    }

    fn should_member_run(&self, ordinal: u32, observed: &Observed) -> bool {
        let voter = observed.voter_status(&self.desired.identity.member_name(ordinal));
        let id = voter.and_then(|it| parse_member_id(&it.id));
        ordinal < self.desired.size
            && !id.is_some_and(|id| is_fence_requested(self.desired, ordinal, id))
    }

    /// Finds a member that has been down since a previous operator process restarted it. Also returns the restart time.
    fn find_restart_by_previous_operator(
        &self,
        observed: &Observed,
    ) -> Option<(RestartedMemberAwaitingHealth, Timestamp)> {
        // A restarted member last responded just before its new pod was created. A member that was already broken would
        // have stopped responding much earlier.
        let is_down_since_restart = |ordinal: u32, pod: &PodView| {
            let name = self.desired.identity.member_name(ordinal);
            let member = observed.status.members.iter().find(|it| it.name == name)?;
            let gap = pod.created?.duration_since(member.last_seen.as_ref()?.0);
            Some(gap.abs() <= MAX_GAP_BETWEEN_OUTAGE_AND_RESTART)
        };
        let (ordinal, pod) = observed.pods.iter().find(|(ordinal, pod)| {
            pod.template.as_ref() == Some(&self.desired.template_hash)
                && !pod.ready
                && self.should_member_run(**ordinal, observed)
                && is_down_since_restart(**ordinal, pod) == Some(true)
        })?;
        let member =
            RestartedMemberAwaitingHealth { ordinal: *ordinal, old_pod_uid: String::new() };
        Some((member, pod.created?))
    }

    /// Takes a rollout slot if `plan` restarts a healthy member. These slots limit how many clusters restart at once
    /// after an operator upgrade. The caller must have just checked that a slot is free.
    pub(super) fn reserve_rollout_slot(
        &self,
        plan: &Plan,
    ) -> Option<PendingRestartAfterOperatorUpgrade> {
        let action = plan.action.as_ref().filter(|_| is_rolling_restart(plan))?;
        let Action::RestartPod { ordinal, uid, why: RestartReason::Outdated } = action else {
            return None;
        };
        let is_slot_new =
            self.context.memory.rollout.reserve_slot_if_not_held(&self.desired.identity.key());
        let member = RestartedMemberAwaitingHealth { ordinal: *ordinal, old_pod_uid: uid.clone() };
        Some(PendingRestartAfterOperatorUpgrade { member, is_slot_new })
    }

    /// Records the outcome of a member restart after an operator upgrade. Only a few clusters may restart members at
    /// once, and each holds a rollout slot. If this cluster has just taken its slot but the restart was blocked, for
    /// example by a PDB or webhook, the slot is released for other clusters.
    pub(super) fn record_fleet_restart_outcome(
        &self,
        restart: PendingRestartAfterOperatorUpgrade,
        outcome: &ActionOutcome,
    ) {
        let (key, rollout) = (self.desired.identity.key(), &self.context.memory.rollout);
        // The cluster keeps its slot while the member is leaving the client Service.
        let is_draining = matches!(
            outcome,
            ActionOutcome::NotNow { why: ActionDeferralReason::Draining { .. }, .. }
        );
        if matches!(outcome, ActionOutcome::Done(_)) {
            rollout.assign_slot_with_restarted_member(&key, Some(restart.member));
        } else if restart.is_slot_new && !is_draining {
            rollout.release_slot(&key);
        }
    }

    /// Removes a scheduled backup from `plan` if its staggered start time has not come, or too many backups are
    /// running. A later reconcile plans the backup again.
    pub(super) fn defer_scheduled_backup(&self, plan: &mut Plan, observed: &Observed) {
        let (context, key) = (self.context, self.desired.identity.key());
        // Without a healthy member, the backup only waits, and would keep a slot from clusters that can use it.
        let needs_slot = observed.status.members.iter().any(|it| it.healthy);
        plan.tasks.retain(|task| match task {
            Task::BackUp { why: BackupReason::Schedule(time), .. } => {
                self.jittered_backup_start_time(*time) <= context.backend.clock.now()
                    && (!needs_slot
                        || context.backup_slots.try_acquire_or_enqueue(&key, &context.queue))
            }
            _ => true,
        });
    }

    /// Returns the time until the next scheduled backup starts. `None` if none is scheduled, or one is already queued.
    pub(super) fn time_until_scheduled_backup(&self, observed: &Observed) -> Option<Duration> {
        let (backups, now) = (observed.backups.as_ref()?, self.context.backend.clock.now());
        let due =
            find_due_scheduled_backup(&self.desired.identity.name, backups, now).map(|it| it.time);
        let time = due.or_else(|| self.backup_schedule()?.next_after(now))?;
        self.jittered_backup_start_time(time).duration_since(now).try_into().ok()
    }

    /// Returns the start time of the backup that is due at `scheduled`. To spread the load, each cluster adds a
    /// different delay. The maximum delay grows with the number of clusters, up to half the time until the next
    /// scheduled backup.
    fn jittered_backup_start_time(&self, scheduled: Timestamp) -> Timestamp {
        let others = self.context.queue.cluster_count().saturating_sub(1);
        let spread =
            BACKUP_START_JITTER_PER_CLUSTER.mul_f64(others as f64).min(MAX_BACKUP_START_JITTER);
        let next = self.backup_schedule().and_then(|it| it.next_after(scheduled));
        let period = next.map_or(SignedDuration::MAX, |next| next.duration_since(scheduled));
        let hash =
            BuildHasherDefault::<DefaultHasher>::default().hash_one(self.desired.identity.key());
        let delay = spread.min(period.unsigned_abs() / 2).mul_f64(hash as f64 / u64::MAX as f64);
        scheduled.checked_add(delay).unwrap_or(scheduled)
    }

    fn backup_schedule(&self) -> Option<Schedule> {
        self.cluster.spec.backup.as_ref()?.schedule.as_ref()?.parse().ok()
    }
}

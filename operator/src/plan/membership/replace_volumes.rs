//! Moves the members to another StorageClass or to smaller volumes, by replacing them one at a time.
//!
//! The operator first recreates the StatefulSet, whose volume claim template is immutable, and adds a spare member. It
//! then removes a member with an outdated PVC, and `grow` fills the gap. When no such member is left, or the maintenance
//! window closes, `shrink` removes the spare. `placement` keeps the members spread, and `grow` withdraws a spare
//! that cannot run.
//!
//! Invariants: a member is removed only while `spec.size` other voters are healthy and have caught up. Each step follows
//! from the observed PVCs, so a reverted edit is just another replacement.

use jiff::Timestamp;

use super::{evacuate, steps};
use crate::{
    etcd::{Member, MemberStatusResponse},
    plan::{
        Action, ClusterWithKnownMembers, RemovalReason, Waiting,
        cluster::DEAD_MEMBER_TIMEOUT,
        effective_spec,
        outcome::PlannerRuleOutcome,
        pods::{fence, maintenance, rollout},
        storage::outdated_volumes as volumes,
    },
};

pub(in crate::plan) fn replace_outdated_volumes(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    if let Some(action) = remove_learner_on_old_storage_class(cluster) {
        return PlannerRuleOutcome::Act(action);
    }
    if !should_replace_outdated_pvc(cluster, now)
        || evacuate::has_voter_on_deleted_pvc(cluster)
        || cluster.gate.unhealthy_voters().next().is_some()
    {
        return PlannerRuleOutcome::Settled;
    }
    if maintenance::is_outside_maintenance_window(desired, now) {
        let what = "replacing the members' volumes".to_owned();
        let waiting = maintenance::why_waiting_for_maintenance_window(desired, observed, now, what);
        return waiting.map_or(PlannerRuleOutcome::Settled, PlannerRuleOutcome::Wait);
    }
    if volumes::is_claim_template_outdated(desired, observed) {
        return postpone_volume_replacement(
            cluster,
            "the StatefulSet has the new volume claim template".to_owned(),
        );
    }
    let is_complete = (0..desired.size).all(|ordinal| cluster.members.contains_key(&ordinal));
    let has_spare = cluster.voter_count() == desired.size + 1;
    if cluster.has_learners()
        || !(has_spare || is_complete && cluster.voter_count() == desired.size)
    {
        return PlannerRuleOutcome::Settled;
    }
    if let Some(why) = observed.spare_obstacle.clone().filter(|_| !has_spare) {
        return PlannerRuleOutcome::Wait(Waiting::NoRoomForSpare { why });
    }
    match rollout::describe_wait_before_disruption(cluster) {
        Some(why) => postpone_volume_replacement(cluster, why),
        None if has_spare => remove_voter_with_outdated_pvc(cluster),
        None => steps::plan_adding_learner(cluster),
    }
}

/// Whether to keep the extra member (beyond `spec.size`) that was added for replacing volumes.
///
/// False once a voter has been down for `DEAD_MEMBER_TIMEOUT`. The extra member does not help then: four voters, for
/// example, tolerate no more failures than three.
pub(in crate::plan) fn should_keep_extra_member(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> bool {
    let is_down_for_long = |(ordinal, member): (u32, &Member)| {
        let status = cluster.observed.member_status_by_id(member.id);
        let since = status.and_then(|it| Some(it.last_seen.as_ref()?.0));
        // A voter that has never answered has no `lastSeen`.
        let is_new = status.is_none_or(|it| it.version.is_none());
        let since =
            since.or_else(|| cluster.observed.pods.get(&ordinal)?.created.filter(|_| is_new));
        cluster.observed.status_response_by_member_id(member.id).is_none()
            && since.is_some_and(|since| now.duration_since(since) >= DEAD_MEMBER_TIMEOUT)
    };
    // An extra member on an outdated PVC does not wait for the claim template, whose update a policy may forbid.
    let is_surplus = volumes::is_claim_template_outdated(cluster.desired, cluster.observed)
        && volumes::has_outdated_volume(cluster, cluster.desired.size)
        && cluster.gate.unhealthy_voters().next().is_none();
    u32::try_from(cluster.members.len()) == Ok(cluster.desired.size + 1)
        && !is_surplus
        && !evacuate::has_voter_on_deleted_pvc(cluster)
        && should_replace_outdated_pvc(cluster, now)
        && !maintenance::is_outside_maintenance_window(cluster.desired, now)
        && !cluster.voters().any(is_down_for_long)
}

fn voters_with_outdated_pvc<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
) -> impl Iterator<Item = (u32, &'a Member)> {
    cluster.voters().filter(|(ordinal, _)| volumes::has_outdated_volume(cluster, *ordinal))
}

/// Whether a voter's PVC must be replaced and nothing blocks that, such as an invalid spec or a `NOSPACE` alarm.
fn should_replace_outdated_pvc(cluster: &ClusterWithKnownMembers<'_>, now: Timestamp) -> bool {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    voters_with_outdated_pvc(cluster).next().is_some()
        && desired.refused.is_none()
        && !(volumes::is_claim_template_outdated(desired, observed)
            && is_stateful_set_recreation_blocked(cluster, now))
        && cluster.external_members.is_empty()
        && volumes::database_size_if_too_large_to_shrink(desired, observed).is_none()
        && !observed.all_reports().any(MemberStatusResponse::has_nospace_alarm)
        && fence::why_fence_delays_scaling(cluster).is_none()
}

/// Whether recreating the StatefulSet is blocked by a pending pre-upgrade backup, a rejected etcd version, or a pod
/// template from a newer operator.
///
/// To replace volumes, the operator adds an extra member and needs a StatefulSet with the new volume claim template. If
/// recreating the StatefulSet is blocked, the operator does not keep that extra member, because the blocker can last
/// indefinitely. The status reports the blocker.
fn is_stateful_set_recreation_blocked(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> bool {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let awaits_upgrade_backup = !maintenance::is_outside_maintenance_window(desired, now)
        && effective_spec::must_keep_current_pod_template(desired, observed, now);
    awaits_upgrade_backup
        || desired.version_refused.is_some()
        || rollout::is_rendered_by_newer_operator(observed)
}

/// Removes a learner that waits for a volume of a StorageClass that the user no longer asks for.
fn remove_learner_on_old_storage_class(cluster: &ClusterWithKnownMembers<'_>) -> Option<Action> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let (ordinal, learner) = cluster.learners().find(|(ordinal, learner)| {
        let claim = observed.claims.get(ordinal).filter(|_| !learner.has_started());
        claim.is_some_and(|it| volumes::is_unbound_with_old_storage_class(desired, observed, it))
    })?;
    Some(Action::RemoveMember { ordinal, id: learner.id, why: RemovalReason::VolumeOutdated })
}

/// Returns the action that recreates the StatefulSet, if its immutable volume claim template has to change.
///
/// The change normally waits for the maintenance window, because volumes are replaced afterwards. It does not wait if
/// it only corrects an unusable StorageClass or size in the template, because no volumes are replaced then.
pub(in crate::plan) fn plan_claim_template_update(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Option<Action> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let is_due = should_replace_outdated_pvc(cluster, now)
        && !maintenance::is_outside_maintenance_window(desired, now)
        && volumes::is_claim_template_outdated(desired, observed);
    let set = observed.stateful_set.as_ref().filter(|set| !set.terminating)?;
    // While a spec edit is postponed or invalid, the StatefulSet is the only record of the settings in use.
    let is_safe = set.template.as_ref() == Some(&desired.template_hash)
        && desired.refused.is_none()
        && !is_stateful_set_recreation_blocked(cluster, now);
    let is_repair = volumes::is_storage_class_change_reverted(desired, observed)
        || volumes::is_claim_template_too_small(desired, observed);
    (is_safe && (is_due || is_repair)).then(|| Action::RecreateStatefulSet { uid: set.uid.clone() })
}

/// Removes a voter with an outdated PVC. The leader goes last, so that leadership moves only once.
fn remove_voter_with_outdated_pvc(cluster: &ClusterWithKnownMembers<'_>) -> PlannerRuleOutcome {
    let is_follower = |member: &Member| cluster.observed.leader() != Some(member.id);
    let next =
        voters_with_outdated_pvc(cluster).max_by_key(|(ordinal, it)| (is_follower(it), *ordinal));
    let Some((ordinal, member)) = next else { return PlannerRuleOutcome::Settled };
    if let Err(refusal) = steps::check_can_remove(cluster, member.id) {
        let why = format!("that is safe. If the next member were removed now, {refusal}");
        return postpone_volume_replacement(cluster, why);
    }
    if is_follower(member) {
        let why = RemovalReason::VolumeOutdated;
        return PlannerRuleOutcome::Act(Action::RemoveMember { ordinal, id: member.id, why });
    }
    let why = "another voter can take over leadership. The next member to replace is the leader"
        .to_owned();
    let transfer = steps::leadership_transfer_action(cluster, ordinal, member.id);
    transfer.map_or_else(|| postpone_volume_replacement(cluster, why), PlannerRuleOutcome::Act)
}

fn postpone_volume_replacement(
    cluster: &ClusterWithKnownMembers<'_>,
    blocker: String,
) -> PlannerRuleOutcome {
    PlannerRuleOutcome::Wait(Waiting::VolumeReplacement {
        left: voters_with_outdated_pvc(cluster).count(),
        why: blocker,
    })
}

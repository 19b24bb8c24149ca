//! Scale-down: transfers leadership if needed, removes a member, then deletes its pod and PVC.
//!
//! Invariants: a member is removed before its pod is. Every removal must pass the quorum safety gate. Dead members are
//! removed before healthy ones.

use jiff::{SignedDuration, Timestamp};

use super::{evacuate, external_members, last_copy, replace_volumes, steps};
use crate::{
    etcd::Member,
    observe::{ClaimView, DroppedMemberDataRetention, PodView, VolumeReachability},
    plan::{
        Action, ClusterWithKnownMembers, RemovalReason, Waiting, cluster::DEAD_MEMBER_TIMEOUT,
        drain, outcome::PlannerRuleOutcome, placement, pods::fence, quorum_size, recovery::recover,
        storage::outdated_volumes,
    },
    validate::Desired,
};

/// Plans the removal of one member if there are more voters than the desired size. If the chosen member is the leader,
/// plans a leadership transfer first.
pub(in crate::plan) fn remove_surplus_member(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let desired = cluster.desired;
    // The rules that replace a deleted or outdated PVC remove the surplus member themselves.
    let is_replacing = evacuate::has_voter_on_deleted_pvc(cluster)
        || replace_volumes::should_keep_extra_member(cluster, now);
    if cluster.voter_count() <= desired.size || is_replacing {
        return PlannerRuleOutcome::Settled;
    }
    let fenced = fence::why_fence_delays_scaling(cluster);
    if let Some(waiting) =
        fenced.or_else(|| external_members::why_external_voters_block_scale_to_zero(cluster))
    {
        return PlannerRuleOutcome::Wait(waiting);
    }
    let (ordinal, victim) = match choose_member_to_remove(desired, cluster, now) {
        Ok(Some(leaving)) => leaving,
        Ok(None) => return PlannerRuleOutcome::Settled,
        Err(waiting) => return PlannerRuleOutcome::Wait(waiting),
    };
    let name = cluster.desired.identity.member_name(ordinal);
    if let Err(refusal) = cluster.gate.check_removal(victim.id) {
        let step = format!("remove {name}");
        return PlannerRuleOutcome::Wait(Waiting::QuorumAtRisk { step, refusal });
    }
    if let Some(waiting) = reason_to_wait_for_another_ready_pod(cluster, ordinal) {
        return PlannerRuleOutcome::Wait(waiting);
    }
    // Volumes outlive a move to external members (see `delete_pvc_of_removed_member`), even if their PVCs were deleted.
    if !cluster.external_members.is_empty()
        && let Some(retain) = recover::retain_volume_of_deleted_pvc(desired, cluster.observed, None)
    {
        return PlannerRuleOutcome::Act(retain);
    }
    if cluster.observed.leader() != Some(victim.id) {
        let why = RemovalReason::ScaleDown;
        return PlannerRuleOutcome::Act(Action::RemoveMember { ordinal, id: victim.id, why });
    }
    match steps::leadership_transfer_action(cluster, ordinal, victim.id) {
        Some(handover) => PlannerRuleOutcome::Act(handover),
        None => {
            let successor = cluster.voters().map(|it| it.1.id).find(|id| *id != victim.id);
            let reason = successor.map_or_else(
                || "it cannot transfer leadership".to_owned(),
                |id| cluster.why_member_is_unhealthy(id),
            );
            let why = format!(
                "{reason}. The scale-down must remove the leader {name}, so it waits until another \
                 voter is healthy and can take over leadership"
            );
            let member = successor.map_or(name, |id| cluster.member_name(id));
            PlannerRuleOutcome::Wait(Waiting::VoterUnhealthy { member, why })
        }
    }
}

/// Returns a reason to delay removing the member with ordinal `leaving`, if it is the client Service's only endpoint
/// and a healthy voter that stays is not ready yet. That happens just after a learner is promoted, because its pod
/// becomes ready only at the next readiness probe.
fn reason_to_wait_for_another_ready_pod(
    cluster: &ClusterWithKnownMembers<'_>,
    leaving: u32,
) -> Option<Waiting> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    if !drain::is_only_serving_pod(observed, leaving) {
        return None;
    }
    let (ordinal, _) = cluster.voters().find(|(ordinal, member)| {
        *ordinal < desired.size
            && cluster.gate.is_healthy(member.id)
            && observed.pods.get(ordinal).is_some_and(|pod| !pod.ready)
    })?;
    let name = |ordinal| desired.identity.member_name(ordinal);
    Some(Waiting::OnlyEndpoint { member: name(leaving), unready: name(ordinal) })
}

/// Chooses the member to remove in a scale-down, by default with [`placement::choose_leaving_voter`].
///
/// An unreachable member is chosen instead in two cases:
/// 1. The scale-down would remove it anyway, and at least the desired number of voters respond.
/// 2. Removing a healthy member would leave no fault tolerance, or fewer copies of the data than the desired size.
///
/// # Errors
/// In case 2, returns a reason to wait until the unreachable member has been down for `DEAD_MEMBER_TIMEOUT`, because
/// its node may only be rebooting.
fn choose_member_to_remove<'a>(
    desired: &Desired,
    cluster: &ClusterWithKnownMembers<'a>,
    now: Timestamp,
) -> Result<Option<(u32, &'a Member)>, Waiting> {
    // A member whose pod is terminating may still respond, but is about to stop.
    let is_silent = |ordinal: u32, member: &Member| {
        let pod = cluster.observed.pods.get(&ordinal);
        cluster.observed.status_response_by_member_id(member.id).is_none()
            || pod.is_some_and(|pod| pod.terminating)
    };
    let silent: Vec<_> = cluster.voters().filter(|it| is_silent(it.0, it.1)).collect();
    let leaving = placement::choose_leaving_voter(cluster);
    let planned = cluster.voters().find(|it| Some(it.0) == leaving);
    let Some(last) = silent.last().copied() else { return Ok(planned) };
    if last.0 >= desired.size && leaving >= Some(desired.size) || leaving == Some(last.0) {
        let responding = cluster.voters().count() - silent.len();
        if u32::try_from(responding).is_ok_and(|it| it >= desired.size) {
            return Ok(Some(last));
        }
    } else if !would_lose_fault_tolerance(cluster) && !would_leave_too_few_healthy_members(cluster)
    {
        return Ok(planned);
    }
    if let Some(dead) = silent.into_iter().rfind(|it| is_member_dead(cluster, *it, now)) {
        return Ok(Some(dead));
    }
    Err(Waiting::VoterUnhealthy {
        member: cluster.desired.identity.member_name(last.0),
        why: format!(
            "{}. The cluster has more voters than spec.size, but the operator first waits for this \
             member. If the member stays down, the operator removes it rather than a healthy one",
            cluster.why_member_is_unhealthy(last.1.id)
        ),
    })
}

/// Whether an unreachable member has been down for [`DEAD_MEMBER_TIMEOUT`].
///
/// If the status records no response from the member, the time counts from its pod's creation or from the oldest status
/// condition, whichever is later (the status may have been lost and rebuilt). If such a member has no pod, it is dead
/// only if its ordinal is beyond the desired size.
fn is_member_dead(
    cluster: &ClusterWithKnownMembers<'_>,
    (ordinal, member): (u32, &Member),
    now: Timestamp,
) -> bool {
    let Some(status) = cluster.observed.member_status_by_id(member.id) else { return false };
    let since = match (&status.last_seen, &status.version, cluster.observed.pods.get(&ordinal)) {
        (Some(last_seen), ..) => Some(last_seen.0),
        (None, Some(_), _) => None,
        (None, None, Some(pod)) => pod.created.max(oldest_condition_transition_time(cluster)),
        (None, None, None) => return ordinal >= cluster.desired.size,
    };
    since.is_some_and(|since| now.duration_since(since) >= DEAD_MEMBER_TIMEOUT)
}

fn oldest_condition_transition_time(cluster: &ClusterWithKnownMembers<'_>) -> Option<Timestamp> {
    cluster.observed.status.conditions.iter().map(|it| it.last_transition_time.0).min()
}

fn would_lose_fault_tolerance(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    let (healthy, voters) = (cluster.gate.healthy_count(), cluster.gate.voter_count());
    let margin = |healthy: usize, voters: usize| healthy.saturating_sub(quorum_size(voters));
    margin(healthy, voters) > 0 && margin(healthy - 1, voters - 1) == 0
}

/// Whether removing a healthy member would leave fewer healthy members than the desired size. Unreachable members do
/// not count as copies of the data, because they may have lost it.
fn would_leave_too_few_healthy_members(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    let size = usize::try_from(cluster.desired.size).unwrap_or(usize::MAX);
    cluster.gate.healthy_count() <= size
}

/// The longest expected time between the creation of a PVC and the creation of its pod. The StatefulSet controller
/// creates the two in quick succession, so an older PVC is assumed to be left over from an earlier pod.
const MAX_PVC_TO_POD_CREATION_DELAY: SignedDuration = SignedDuration::from_secs(2);

/// Whether `claim` holds no data: it was created for `pod`, and that pod has never run. Deleting such a PVC is
/// pointless, because the StatefulSet controller would create it again.
fn is_pvc_new_and_unused(claim: &ClaimView, pod: &PodView) -> bool {
    let made = claim.created.zip(pod.created);
    let for_it =
        made.is_some_and(|(claim, pod)| pod.duration_since(claim) <= MAX_PVC_TO_POD_CREATION_DELAY);
    for_it && !pod.has_run() && !pod.terminating
}

/// Deletes the PVC of a removed member, at a time that depends on the PVC's ordinal. For example, with members 0, 2 and
/// 4 and a desired size of 3:
/// - PVC 5 (above the highest member) is deleted once its pod is terminating or gone.
/// - PVC 1 (a gap that a new member will fill) is deleted immediately. Its volume is freed when that member is added.
/// - PVC 3 (a gap that no member will fill) is deleted only after member 4 and pod 3 are gone.
pub(in crate::plan) fn delete_pvc_of_removed_member(
    cluster: &ClusterWithKnownMembers<'_>,
) -> PlannerRuleOutcome {
    if let Some(keep) = recover::action_to_retain_leftover_volume(cluster) {
        return PlannerRuleOutcome::Act(keep);
    }
    let highest = cluster.highest_ordinal();
    let stale = cluster.observed.claims.iter().find(|(ordinal, claim)| {
        let pod = cluster.observed.pods.get(ordinal);
        !cluster.members.contains_key(ordinal)
            && !claim.terminating
            && claim.kept != Some(DroppedMemberDataRetention::Claim)
            && if highest.is_some_and(|highest| **ordinal < highest) {
                let ClusterWithKnownMembers { desired, observed, .. } = cluster;
                **ordinal < desired.size
                    && (!pod.is_some_and(|pod| is_pvc_new_and_unused(claim, pod))
                        || claim.home == VolumeReachability::Gone
                        || outdated_volumes::is_unbound_with_old_storage_class(
                            desired, observed, claim,
                        ))
            } else {
                pod.is_none_or(|pod| pod.terminating)
            }
    });
    let Some((&ordinal, claim)) = stale else { return PlannerRuleOutcome::Settled };
    let may_be_last_copy = !last_copy::has_voter_with_durable_data(cluster.observed);
    // Without a healthy quorum, no new member needs the ordinal, and the user may have to restore from this PVC.
    if may_be_last_copy && !cluster.gate.has_quorum() {
        return PlannerRuleOutcome::Settled;
    }
    // An in-place restore without a safety backup leaves the only copy of the earlier data on the volume.
    let has_unsaved_data = claim.replaces.is_some() && claim.backed_up.is_none();
    // Requires `data_of`, or else a learner that cannot join would leave a retained volume after each attempt.
    let must_retain = has_unsaved_data || (may_be_last_copy && claim.data_of.is_some());
    // External members that now hold the data may be shut down or reinitialized at any time.
    if (must_retain || !cluster.external_members.is_empty()) && claim.bound && claim.kept.is_none()
    {
        return PlannerRuleOutcome::Act(recover::retain_volume(ordinal, claim));
    }
    // A learner that never answered may still have received the data. Retain the voters' complete copies instead.
    let releases_last_copy = may_be_last_copy && claim.bound && claim.kept.is_none();
    let retain = recover::retain_volume_of_deleted_pvc(cluster.desired, cluster.observed, None);
    let delete = Action::DeleteClaim { ordinal, uid: claim.uid.clone() };
    PlannerRuleOutcome::Act(retain.filter(|_| releases_last_copy).unwrap_or(delete))
}

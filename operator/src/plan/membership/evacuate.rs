//! Replaces running members whose PVC was deleted.
//!
//! Invariants: such a member's pod is never restarted, because the PVC disappears with the pod. Members are replaced
//! one at a time. Each is removed only after its replacement is a voter, so the cluster stays at its desired size.

use super::{
    deleted_claim::{
        has_member_lost_volume, is_claim_deleted, members_with_deleted_pvc,
        name_of_member_with_deleted_pvc, would_pod_deletion_lose_data,
    },
    steps,
};
use crate::{
    api::NextStep,
    etcd::Member,
    observe::{Observed, PodView},
    plan::{
        Action, ClusterWithKnownMembers, DataLossEvidence, RemovalReason, RestartReason, Waiting,
        outcome::PlannerRuleOutcome,
        pods::{fence, lost_ca},
        recovery::advice,
    },
    validate::Desired,
};

/// Replaces a member whose PVC was deleted: adds a new member, then removes the old one once the new one is a voter.
pub(in crate::plan) fn replace_member_whose_pvc_was_deleted(
    cluster: &ClusterWithKnownMembers<'_>,
) -> PlannerRuleOutcome {
    let Some((ordinal, member)) = next_deleted_pvc_voter_to_replace(cluster) else {
        return PlannerRuleOutcome::Settled;
    };
    // Let a joining learner finish first.
    if cluster.has_learners() {
        return PlannerRuleOutcome::Settled;
    }
    if let Some(waiting) = steps::why_external_voter_blocks_member_add(cluster) {
        return PlannerRuleOutcome::Wait(waiting);
    }
    let name = cluster.desired.identity.member_name(ordinal);
    let is_safe = cluster.voters().any(|voter| is_serving_from_intact_pvc(cluster, voter));
    if cluster.voter_count() <= cluster.desired.size || !is_safe {
        // etcd rejects new members while a voter is unreachable.
        return match cluster.gate.unhealthy_voters().next() {
            Some(_) => PlannerRuleOutcome::Wait(Waiting::VolumeGoing { member: name }),
            None => steps::plan_adding_learner(cluster),
        };
    }
    if let Err(refusal) = steps::check_can_remove(cluster, member.id) {
        let step = format!("replace {name} ({})", DataLossEvidence::VolumeGoing);
        return PlannerRuleOutcome::Wait(fence::quorum_at_risk(cluster, step, refusal));
    }
    let leads = cluster.observed.leader() == Some(member.id);
    let handover = leads.then(|| steps::leadership_transfer_action(cluster, ordinal, member.id));
    let why = RemovalReason::DataLost(DataLossEvidence::VolumeGoing);
    let removal = Action::RemoveMember { ordinal, id: member.id, why };
    PlannerRuleOutcome::Act(handover.flatten().unwrap_or(removal))
}

pub(in crate::plan) fn has_voter_on_deleted_pvc(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    next_deleted_pvc_voter_to_replace(cluster).is_some()
}

/// Whether the PVC of every voter is terminating or gone. If so, at most a learner or a former member has a durable
/// copy of the data. A voter counts even if its pod is terminating, because it can still commit a membership change.
pub(super) fn are_all_voter_pvcs_deleted(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    let observed = cluster.observed;
    cluster.external_voters().next().is_none()
        && cluster.voters().all(|(ordinal, member)| {
            observed.claims.get(&ordinal).is_some_and(|claim| claim.terminating)
                || has_member_lost_volume(observed, ordinal, member.id)
        })
}

/// Whether a learner beyond the desired size is needed to replace a voter whose PVC was deleted. The cluster may have
/// one extra member per such voter.
pub(in crate::plan) fn needs_replacement_learner(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    // One voter needs an intact PVC even while a scale-down to 0 waits.
    let size = usize::try_from(cluster.desired.size.max(1)).unwrap_or(usize::MAX);
    // Includes unresponsive voters, because their PVCs may also have been deleted.
    let may_go = cluster.voters().filter(|it| !is_serving_from_intact_pvc(cluster, *it)).count();
    has_voter_on_deleted_pvc(cluster) && cluster.members.len() <= size.saturating_add(may_go)
}

/// Postpones a scale-down to 0 while a member runs on a deleted PVC, because stopping would lose that member's data.
/// Returns `desired` with its size set to the number of voters whose PVCs are intact (at least 1), or `None` if there
/// is nothing to postpone.
pub(in crate::plan) fn postpone_scale_to_zero(
    desired: &Desired,
    observed: &Observed,
) -> Option<Desired> {
    if desired.size > 0 {
        return None;
    }
    name_of_member_with_deleted_pvc(desired, observed)?;
    let members = observed.membership.members().unwrap_or_default().iter();
    let is_ours = |it: &Member| desired.identity.ordinal_of_member(&it.peer_urls).is_some();
    if members.clone().any(|it| !it.learner && !is_ours(it)) {
        // The external members have the data, and ours leave one by one.
        return None;
    }
    let stays = members.filter(|member| {
        let ordinal = desired.identity.ordinal_of_member(&member.peer_urls);
        let record = observed.member_status_by_id(member.id);
        !member.learner
            && ordinal.is_some_and(|ordinal| !is_claim_deleted(observed, ordinal, record))
    });
    let size = u32::try_from(stays.count()).unwrap_or(u32::MAX).max(1);
    Some(Desired { size, ..desired.clone() })
}

/// Returns the next voter to replace because its PVC was deleted. Prefers a voter whose PVC is already gone, and then
/// the highest ordinal, because a later scale-down would remove that member anyway.
fn next_deleted_pvc_voter_to_replace<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
) -> Option<(u32, &'a Member)> {
    // The external members take over, so the scale-down needs no replacements.
    if cluster.desired.size == 0 && cluster.external_voters().count() >= cluster.voters().count() {
        return None;
    }
    let observed = cluster.observed;
    cluster
        .voters()
        .filter(|(ordinal, member)| {
            is_serving_from_deleted_pvc(cluster, *ordinal, member) == Some(true)
        })
        .max_by_key(|(ordinal, member)| {
            (has_member_lost_volume(observed, *ordinal, member.id), *ordinal)
        })
}

fn is_serving_from_intact_pvc(
    cluster: &ClusterWithKnownMembers<'_>,
    (ordinal, member): (u32, &Member),
) -> bool {
    is_serving_from_deleted_pvc(cluster, ordinal, member) == Some(false)
}

/// Whether a member serves from a deleted PVC. `None` if it does not respond.
fn is_serving_from_deleted_pvc(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    member: &Member,
) -> Option<bool> {
    let observed = cluster.observed;
    observed.status_response_by_member_id(member.id)?;
    Some(is_claim_deleted(observed, ordinal, observed.member_status_by_id(member.id)))
}

/// Prevents the restart of a pod whose PVC was deleted, because that would destroy the member's data.
///
/// If `action` is such a restart, returns a reason to wait. If the pod's container is stopped and its image is
/// outdated, may return an in-place image update instead. Any other `action` is returned unchanged.
pub(in crate::plan) fn replace_restart_that_would_lose_data(
    desired: &Desired,
    observed: &Observed,
    action: Action,
) -> Result<Action, Waiting> {
    let Action::RestartPod { ordinal, uid, why } = &action else { return Ok(action) };
    let is_volume_gone = *why == RestartReason::VolumeGone;
    if is_volume_gone || !would_pod_deletion_lose_data(desired, observed, *ordinal) {
        return Ok(action);
    }
    let pod = observed.pods.get(ordinal);
    let idle = pod.filter(|pod| !pod.running && !pod.terminating);
    let image = idle.and_then(|pod| pod.image.as_ref());
    let is_outdated = |image: &String| image != observed.image_for_new_pods(desired);
    if why.can_be_postponed() && image.is_some_and(is_outdated) {
        return Ok(Action::UpdateImage { ordinal: *ordinal, uid: uid.clone() });
    }
    let member = desired.identity.member_name(*ordinal);
    Err(Waiting::VolumeGoing { member })
}

pub(crate) fn deleted_pvc_wait_reason(desired: &Desired, observed: &Observed) -> Option<Waiting> {
    // The pod and PVC under a learner that has not started belong to the removed member with the same name.
    let is_new_learner = |name: &str| {
        observed.membership.members().unwrap_or_default().iter().any(|it| {
            let ordinal = desired.identity.ordinal_of_member(&it.peer_urls);
            it.learner && !it.has_started() && ordinal == desired.identity.ordinal_of_name(name)
        })
    };
    let replaceable = || {
        let member =
            members_with_deleted_pvc(desired, observed).find(|it| !is_new_learner(&it.name))?;
        Some(Waiting::VolumeGoing { member: member.name.clone() })
    };
    let needs_restart = advice_if_restart_would_lose_data(desired, observed);
    needs_restart.map(|(waiting, _)| waiting).or_else(replaceable)
}

/// After this many container restarts, the operator assumes that only recreating the pod can repair the member.
const RESTARTS_BEFORE_POD_RECREATION: u32 = 3;

/// Returns advice for the user if a member whose PVC was deleted needs a restart before its replacement can join. The
/// operator leaves that restart to the user, because deleting the pod destroys the member's copy of the data.
pub(in crate::plan) fn advice_if_restart_would_lose_data(
    desired: &Desired,
    observed: &Observed,
) -> Option<(Waiting, Vec<NextStep>)> {
    observed.membership.members()?;
    let (ordinal, why) = observed.pods.iter().rev().find_map(|(&ordinal, pod)| {
        let why = why_pod_needs_restart(desired, observed, ordinal, pod)?;
        (!pod.terminating && would_pod_deletion_lose_data(desired, observed, ordinal))
            .then_some((ordinal, why))
    })?;
    let advice = advice::advice_for_saving_member_data(desired, observed, ordinal);
    let member = desired.identity.member_name(ordinal);
    let why = format!("{why}. The member needs a new pod, but {}", advice.message);
    Some((Waiting::VoterUnhealthy { member, why }, advice.options))
}

fn why_pod_needs_restart(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
    pod: &PodView,
) -> Option<&'static str> {
    if lost_ca::pod_trusts_only_lost_cas(observed, pod) {
        return Some("it trusts only a CA whose private key was lost");
    }
    let keeps_exiting = !pod.running
        && observed.status_response_by_ordinal(ordinal).is_none()
        && pod.restarts >= RESTARTS_BEFORE_POD_RECREATION
        && !fence::is_member_fenced_in_config(desired, observed, ordinal);
    keeps_exiting.then_some("its container keeps exiting")
}

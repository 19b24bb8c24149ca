//! Protects a member that still runs on a deleted PVC until it is replaced.
//!
//! Invariant: such a member's pod is never restarted, because the PVC disappears with the pod.

use super::{fence, lost_ca, restart::RESTARTS_BEFORE_POD_RECREATION};
use crate::{
    api::NextStep,
    etcd::Member,
    observe::{Observed, PodView},
    plan::{
        Action, ClusterWithKnownMembers, RestartReason, Waiting,
        membership::{
            corruption,
            deleted_claim::{
                is_claim_deleted, members_with_deleted_pvc, name_of_member_with_deleted_pvc,
                would_pod_deletion_lose_data,
            },
        },
        outcome::PlannerRuleOutcome,
        recovery::advice,
    },
    validate::Desired,
};

/// Turns an action that could destroy an intact copy of the data into a wait, or into a safe alternative.
pub(in crate::plan) fn guard_outcome(
    cluster: &ClusterWithKnownMembers<'_>,
    outcome: PlannerRuleOutcome,
) -> PlannerRuleOutcome {
    let PlannerRuleOutcome::Act(action) = outcome else { return outcome };
    corruption::block_scaling_while_data_differs(cluster, action)
        .and_then(|it| replace_restart_that_would_lose_data(cluster.desired, cluster.observed, it))
        .map_or_else(PlannerRuleOutcome::Wait, PlannerRuleOutcome::Act)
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
    let has_no_data = matches!(why, RestartReason::VolumeGone | RestartReason::NodeUnreachable);
    if has_no_data || !would_pod_deletion_lose_data(desired, observed, *ordinal) {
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

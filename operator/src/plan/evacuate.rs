//! Members whose volume claim was deleted while they run.
//!
//! Owns: how their data outlives the volume.
//! Always holds: Kubernetes keeps such a claim for as long as a pod uses it, so the running pod is the
//! last thing that protects the data: nothing here or elsewhere in the plan restarts it. A copy more
//! is made before one goes: a learner joins, votes, and only then the member is removed, one at a time
//! and never below the wanted size.

use super::{
    Action, Cluster, Damage, Removal, Restart, Step, Waiting, distrust, fence, moves,
    recovery_advice,
};
use crate::{
    api::MemberStatus,
    etcd::Member,
    observe::{Observed, PodView},
    validate::Desired,
};

/// Adds a member, or removes one that another has been added for.
pub(super) fn evacuate(cluster: &Cluster<'_>) -> Step {
    let Some((ordinal, member)) = leaving(cluster) else {
        return Step::Settled;
    };
    // Who joins already comes first.
    if cluster.has_learners() {
        return Step::Settled;
    }
    let name = cluster.desired.identity.member(ordinal);
    let mut voters = cluster.voters();
    let is_safe =
        voters.any(|(ordinal, member)| serves_for_now(cluster, ordinal, member) == Some(false));
    if cluster.voter_count() <= cluster.desired.size || !is_safe {
        // etcd adds nobody while a voter does not answer.
        return match cluster.gate.sick().next() {
            Some(_) => Step::Wait(Waiting::VolumeGoing { member: name }),
            None => moves::add(cluster),
        };
    }
    if let Err(refusal) = moves::may_go(cluster, member.id) {
        let step = format!("replace {name} ({})", Damage::VolumeGoing);
        return Step::Wait(Waiting::QuorumAtRisk { step, refusal });
    }
    let leads = cluster.observed.leader() == Some(member.id);
    let handover = leads.then(|| moves::hand_over(cluster, ordinal, member.id));
    Step::Act(handover.flatten().unwrap_or(Action::RemoveMember {
        ordinal,
        id: member.id,
        why: Removal::DataLost(Damage::VolumeGoing),
    }))
}

/// Whether a voter serves from a volume that is going.
pub(super) fn is_under_way(cluster: &Cluster<'_>) -> bool {
    leaving(cluster).is_some()
}

/// Whether a learner above the wanted size is a copy that is made for one that goes. Who is silent may be another one
/// that needs it.
pub(super) fn needs_another(cluster: &Cluster<'_>) -> bool {
    let wanted = usize::try_from(cluster.desired.size).unwrap_or(usize::MAX);
    let stays = |(ordinal, member): &(u32, &Member)| {
        serves_for_now(cluster, *ordinal, member) == Some(false)
    };
    let may_go = cluster.voters().filter(|voter| !stays(voter)).count();
    is_under_way(cluster) && cluster.members.len() <= wanted.saturating_add(may_go)
}

/// What is wanted first where the user stops a cluster and some data would go with its pod: as many members as have
/// theirs on a volume that stays, or one. None where it can stop.
pub(super) fn before_the_stop(desired: &Desired, observed: &Observed) -> Option<Desired> {
    if desired.size > 0 {
        return None;
    }
    going(desired, observed)?;
    let members = observed.membership.members().unwrap_or_default().iter();
    let is_ours = |it: &Member| desired.identity.ordinal_of_member(&it.peer_urls).is_some();
    if members.clone().any(|it| !it.learner && !is_ours(it)) {
        // They have the data, and the members here leave one by one.
        return None;
    }
    let stays = members.filter(|member| {
        let ordinal = desired.identity.ordinal_of_member(&member.peer_urls);
        let record = observed.recorded(member.id);
        !member.learner && ordinal.is_some_and(|ordinal| !is_going(observed, ordinal, record))
    });
    Some(Desired {
        size: u32::try_from(stays.count()).unwrap_or(u32::MAX).max(1),
        ..desired.clone()
    })
}

/// Whoever has lost its volume already costs no copy and goes first; then the highest ordinal, which a later
/// scale-down would take.
fn leaving<'a>(cluster: &Cluster<'a>) -> Option<(u32, &'a Member)> {
    let observed = cluster.observed;
    cluster
        .voters()
        .filter(|(ordinal, member)| serves_for_now(cluster, *ordinal, member) == Some(true))
        .max_by_key(|(ordinal, member)| (has_lost_its_volume(observed, *ordinal, member), *ordinal))
}

/// Whether a member serves from a volume that is going; None where it does not serve.
fn serves_for_now(cluster: &Cluster<'_>, ordinal: u32, member: &Member) -> Option<bool> {
    let observed = cluster.observed;
    observed.report_of(member.id)?;
    Some(is_going(observed, ordinal, observed.recorded(member.id)))
}

/// Whether the claim on which a member last answered is no more, or makes room for another already.
fn has_lost_its_volume(observed: &Observed, ordinal: u32, member: &Member) -> bool {
    let claim = observed.claims.get(&ordinal);
    let record = observed.recorded(member.id);
    let known = record.and_then(|record| record.volume.as_ref());
    claim.is_none_or(|claim| !claim.has_volume() || known.is_some_and(|known| claim.uid != *known))
}

/// The action, or why it has to wait: it would end a pod whose volume goes with it. Pods that never used the data of a
/// member are no matter. Of a pod that does not run the image can be changed, which may be what it needs.
pub(super) fn spare(
    desired: &Desired,
    observed: &Observed,
    action: Action,
) -> Result<Action, Waiting> {
    let Action::RestartPod { ordinal, uid, why } = &action else {
        return Ok(action);
    };
    if *why == Restart::VolumeGone || !takes_data_along(desired, observed, *ordinal) {
        return Ok(action);
    }
    let pod = observed.pods.get(ordinal);
    let idle = pod.filter(|pod| !pod.running && !pod.terminating);
    let image = idle.and_then(|pod| pod.image.as_ref());
    if why.can_wait() && image.is_some_and(|image| image != observed.template_image(desired)) {
        return Ok(Action::UpdateImage { ordinal: *ordinal, uid: uid.clone() });
    }
    let member = desired.identity.member(*ordinal);
    Err(Waiting::VolumeGoing { member })
}

/// Whether the volume of a member goes with its pod.
pub(super) fn takes_data_along(desired: &Desired, observed: &Observed, ordinal: u32) -> bool {
    let member = desired.identity.member(ordinal);
    let known = observed.membership.members();
    // The record may be that of the member before.
    let is_member =
        |id: &str| known.is_none_or(|all| all.iter().any(|it| format!("{:x}", it.id) == id));
    let records = observed.status.members.iter();
    let mut records = records.filter(|it| it.name == member && is_member(&it.id));
    is_going(observed, ordinal, records.next())
}

/// The reason to report while a member runs on a deleted PVC.
pub(crate) fn going_reason(desired: &Desired, observed: &Observed) -> Option<Waiting> {
    let replaceable = || Some(Waiting::VolumeGoing { member: going(desired, observed)? });
    irreparable(desired, observed).or_else(replaceable)
}

/// A container that has exited this often will not start without a new pod.
const HOPELESS_RESTARTS: u32 = 3;

/// The advice for a member on a deleted PVC that needs a restart before a replacement can join. Only the user may give up its
/// copy of the data.
pub(super) fn irreparable(desired: &Desired, observed: &Observed) -> Option<Waiting> {
    observed.membership.members()?;
    let (ordinal, why) = observed.pods.iter().rev().find_map(|(&ordinal, pod)| {
        let why = why_restart_is_needed(desired, observed, ordinal, pod)?;
        (!pod.terminating && takes_data_along(desired, observed, ordinal)).then_some((ordinal, why))
    })?;
    let advice = recovery_advice::save_and_delete(desired, observed, ordinal);
    let member = desired.identity.member(ordinal);
    Some(Waiting::VoterUnhealthy { member, why: format!("{why}; {advice}") })
}

fn why_restart_is_needed(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
    pod: &PodView,
) -> Option<&'static str> {
    if distrust::is_locked(observed, pod) {
        return Some(
            "it trusts only a CA whose private key was lost, so no replacement can connect to it",
        );
    }
    let keeps_exiting = !pod.running
        && observed.answer_of(ordinal).is_none()
        && pod.restarts >= HOPELESS_RESTARTS
        && !fence::is_told(desired, observed, ordinal);
    keeps_exiting.then_some("its container keeps exiting")
}

/// Members that have their data on a volume that goes with their pods, by name.
pub(crate) fn going(desired: &Desired, observed: &Observed) -> Option<String> {
    let mut members = observed.status.members.iter();
    let member = members.find(|member| {
        let ordinal = desired.identity.ordinal_of_name(&member.name);
        ordinal.is_some_and(|ordinal| {
            let pod = observed.pods.get(&ordinal).filter(|pod| !pod.terminating);
            // One whose container was killed is about to run again.
            let has_data = pod.is_some_and(PodView::has_run);
            has_data && is_going(observed, ordinal, Some(member))
        })
    })?;
    Some(member.name.clone())
}

/// Whether the claim on which the member last answered is being deleted, or was taken away from under
/// its pod; there may be another by now. The PVC may be deleted before the status has recorded it: a member that
/// serves cannot be using a PVC that is missing or has no volume.
fn is_going(observed: &Observed, ordinal: u32, member: Option<&MemberStatus>) -> bool {
    let known = member.and_then(|member| member.volume.as_ref());
    let runs = observed.pods.get(&ordinal).is_some_and(PodView::runs_on);
    let serves = runs && observed.answer_of(ordinal).is_some();
    match (observed.claims.get(&ordinal), known) {
        (Some(claim), Some(known)) if claim.uid == *known => claim.terminating,
        (Some(claim), None) => serves && (claim.terminating || !claim.has_volume()),
        _ => serves,
    }
}

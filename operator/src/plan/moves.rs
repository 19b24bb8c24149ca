//! Moves that several rules make.
//!
//! Owns: who joins next, who leads next, and whether a member that answers may leave.
//! Always holds: whoever leads hands over before it goes.

use super::{Action, Cluster, Refusal, Step, Waiting, others};

/// The lowest free ordinal. Above the members nothing may be left of whoever had it before; between
/// them the volume is on its way out and goes when the pod is restarted.
pub(super) fn add(cluster: &Cluster<'_>) -> Step {
    if let Some(waiting) = others::blocking_voter(cluster) {
        return Step::Wait(waiting);
    }
    let ordinal = (0..).find(|o| !cluster.members.contains_key(o)).unwrap_or(0);
    let leftover = |what| {
        Step::Wait(Waiting::Leftovers { member: cluster.desired.identity.member(ordinal), what })
    };
    let is_above = cluster.highest_ordinal().is_none_or(|highest| ordinal > highest);
    if cluster.observed.pods.contains_key(&ordinal) && is_above {
        return leftover("pod");
    }
    let claim = cluster.observed.claims.get(&ordinal);
    if is_above && claim.is_some_and(|claim| claim.terminating) {
        return leftover("volume");
    }
    Step::Act(Action::AddLearner { ordinal })
}

/// A member that still answers leaves only while all the others are well.
pub(super) fn may_go(cluster: &Cluster<'_>, id: u64) -> Result<(), Refusal> {
    cluster.gate.removal(id)?;
    cluster.gate.restart(id)
}

/// Leadership for the best of the other voters, if any of them is healthy. Where all members here are to leave, it goes to
/// one that stays.
pub(super) fn hand_over(cluster: &Cluster<'_>, from: u32, leaving: u64) -> Option<Action> {
    if cluster.desired.size == 0
        && let Some(action) = pass_to_external(cluster, from)
    {
        return Some(action);
    }
    let (to, id) = next_leader(cluster, leaving)?;
    Some(Action::MoveLeader { from, to, id })
}

/// Moves leadership to a healthy voter that this operator does not run.
pub(super) fn pass_to_external(cluster: &Cluster<'_>, from: u32) -> Option<Action> {
    let other = cluster.other_voters().find(|it| cluster.gate.is_healthy(it.id))?;
    let from = cluster.desired.identity.member(from);
    Some(Action::PassLeadership { from, to: cluster.name_of(other.id), id: other.id })
}

/// The healthy voter that has applied most; the lowest ordinal among equals, since it stays.
pub(super) fn next_leader(cluster: &Cluster<'_>, leaving: u64) -> Option<(u32, u64)> {
    cluster
        .voters()
        .filter(|(_, member)| member.id != leaving && cluster.gate.is_healthy(member.id))
        .max_by_key(|(ordinal, member)| {
            let applied = cluster.observed.report_of(member.id).map_or(0, |r| r.applied_index);
            (applied, std::cmp::Reverse(*ordinal))
        })
        .map(|(ordinal, member)| (ordinal, member.id))
}

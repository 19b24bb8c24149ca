//! Steps that several rules share: checking a removal and transferring leadership.
//!
//! Invariants: a leader transfers leadership before it is removed.

use super::external_removal;
use crate::plan::{
    Action, ClusterWithKnownMembers, TooFewHealthyVotersError, Waiting, storage::outdated_volumes,
};

/// Checks that member `id` can be removed. A voter that sees a leader may be removed only while all other voters are
/// healthy. If `id` is corrupt, other corrupt voters do not block its removal, because they will never become healthy.
pub(in crate::plan) fn check_can_remove(
    cluster: &ClusterWithKnownMembers<'_>,
    id: u64,
) -> Result<(), TooFewHealthyVotersError> {
    cluster.gate.check_removal(id)?;
    let is_corrupt = |id| cluster.observed.corruption.is_member_corrupt(id);
    if is_corrupt(id) && cluster.gate.unhealthy_voters().all(is_corrupt) {
        return Ok(());
    }
    cluster.gate.check_restart(id)
}

/// Returns the action that moves leadership from the current leader (ordinal `from`, member ID `leaving`) to another
/// healthy voter, or `None` if there is none. When scaling to 0, prefers a voter that this operator does not manage.
pub(in crate::plan) fn leadership_transfer_action(
    cluster: &ClusterWithKnownMembers<'_>,
    from: u32,
    leaving: u64,
) -> Option<Action> {
    if cluster.desired.size == 0
        && let Some(action) = transfer_leadership_to_external_member(cluster, from)
    {
        return Some(action);
    }
    let (to, id) = next_leader_ordinal_and_id(cluster, leaving)?;
    Some(Action::MoveLeader { from, to, id })
}

pub(in crate::plan) fn transfer_leadership_to_external_member(
    cluster: &ClusterWithKnownMembers<'_>,
    from: u32,
) -> Option<Action> {
    let other = cluster.external_voters().find(|it| cluster.gate.is_healthy(it.id))?;
    let from = cluster.desired.identity.member_name(from);
    Some(Action::PassLeadership { from, to: cluster.member_name(other.id), id: other.id })
}

/// Returns the ordinal and ID of the healthy voter that should succeed the leader, whose ID is `leaving`. Prefers one
/// that will not be removed (so leadership moves only once), then the highest applied index, then the lowest ordinal.
pub(in crate::plan) fn next_leader_ordinal_and_id(
    cluster: &ClusterWithKnownMembers<'_>,
    leaving: u64,
) -> Option<(u32, u64)> {
    let voters = cluster.voters().map(|(ordinal, member)| (ordinal, member.id));
    let candidates = voters.filter(|&(_, id)| id != leaving && cluster.gate.is_healthy(id));
    let applied = |id| {
        cluster.observed.status_response_by_member_id(id).map_or(0, |report| report.applied_index)
    };
    let stays = |ordinal| {
        (!outdated_volumes::has_outdated_volume(cluster, ordinal), ordinal < cluster.desired.size)
    };
    candidates
        .max_by_key(|&(ordinal, id)| (stays(ordinal), applied(id), std::cmp::Reverse(ordinal)))
}

/// Returns a reason not to add a member while an external voter is down, because etcd would reject the addition. Only
/// the user can repair or remove that voter.
pub(super) fn why_external_voter_blocks_member_add(
    cluster: &ClusterWithKnownMembers<'_>,
) -> Option<Waiting> {
    let observed = cluster.observed;
    // Not answering the operator is not enough. The leader must have no connection to the voter either, or the user
    // must have approved its removal.
    let is_down = |id| {
        observed.external_members.unreached.contains(&id)
            || observed.external_members.dismissed.contains(&id)
    };
    let mut voters = cluster.external_voters().map(|it| it.id);
    let id =
        voters.find(|id| observed.status_response_by_member_id(*id).is_none() && is_down(*id))?;
    let (why, advice) = (
        cluster.why_member_is_unhealthy(id),
        external_removal::advice_to_remove_external_member(cluster, id)?,
    );
    let why = format!(
        "{why}. etcd rejects new members while a voter is down, so bring this voter back. \
         {advice}"
    );
    Some(Waiting::VoterUnhealthy { member: cluster.member_name(id), why })
}

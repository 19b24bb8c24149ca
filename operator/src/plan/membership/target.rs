//! Chooses the target of a membership change: who stays, who leaves and why, and where the next member goes.
//!
//! The target has a healthy voter on a suitable volume at each ordinal below `spec.size`. A member that serves its data
//! leaves only while the cluster has a voter to spare, so the ordinal `spec.size` may hold a *spare* meanwhile.

use jiff::Timestamp;

use super::{
    data_loss::detect_data_loss,
    deleted_claim::{has_member_lost_volume, is_claim_deleted},
    downtime,
    failed_nodes::find_failed_nodes,
    second_learner::choose_second_learner,
    spread::Spread,
    steps, surplus,
};
use crate::{
    etcd::Member,
    observe::{DroppedMemberDataRetention, PodView, RestartRoom, VolumeReachability},
    plan::{
        ClusterWithKnownMembers, DataLossEvidence, PreferredPlace, Waiting,
        pods::{fence, maintenance, rollout},
        storage::{claim_template, outdated_volumes},
    },
};

/// Why a member leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Departure {
    DataLost(DataLossEvidence),
    /// It has been down for `spec.replaceMemberAfter`.
    Down,
    /// It still serves, but its data lasts only as long as its pod.
    PvcDeleted,
    VolumeOutdated,
    /// Its node or zone would leave the cluster less tolerant than it was before the change.
    Misplaced,
    /// It needs a restart, but no node that can mount its volume would take the new pod.
    CannotRestart,
    Surplus,
}

#[derive(Clone, Copy)]
pub(super) struct Leaver<'a> {
    pub(super) ordinal: u32,
    pub(super) member: &'a Member,
    pub(super) why: Departure,
}

impl Departure {
    fn of(self, (ordinal, member): (u32, &Member)) -> Leaver<'_> {
        Leaver { ordinal, member, why: self }
    }
}

pub(in crate::plan) struct Target<'a> {
    /// The members without their data. They leave first, because etcd rejects new members while a voter is down.
    pub(super) lost: Vec<Leaver<'a>>,
    /// The voter that is replaced next for being down.
    pub(super) down: Option<Leaver<'a>>,
    /// The serving voter that is replaced next, with the help of a spare.
    pub(super) replaced: Option<Leaver<'a>>,
    /// The voter that leaves next because there are too many, or why it is too early to choose.
    pub(super) surplus: Result<Option<Leaver<'a>>, Waiting>,
    /// The ordinal of the next new member, if one is needed and no learner has to finish first.
    pub(super) vacancy: Option<u32>,
    /// The ordinal of a new member that need not wait for the learner.
    pub(super) second_learner: Option<u32>,
    pub(in crate::plan) place: PreferredPlace,
    pub(super) spread: Spread<'a>,
}

pub(in crate::plan) fn choose_target<'a>(
    cluster: &'a ClusterWithKnownMembers<'a>,
    now: Timestamp,
) -> Target<'a> {
    let (size, voters, spread) =
        (cluster.desired.size, cluster.voter_count(), Spread::new(cluster));
    let replaced = voter_on_deleted_pvc(cluster).or_else(|| {
        // With a dead voter, a spare adds no tolerance: four voters tolerate no more failures than three.
        let has_one_spare_at_most = cluster.members.len() <= size as usize + 1;
        let planned = voter_with_outdated_pvc(cluster, now);
        let planned = planned.or_else(|| voter_that_cannot_restart(cluster, now));
        let planned = planned.or_else(|| misplaced_voter(cluster, &spread));
        planned.filter(|_| has_one_spare_at_most && !downtime::has_dead_voter(cluster, now))
    });
    let down = voter_down_for_too_long(cluster, now);
    let is_short = !cluster.has_every_ordinal() || replaced.is_some() || down.is_some();
    let needs_durable_voter = replaced.is_some_and(|it| it.why == Departure::PvcDeleted)
        && !cluster.voters().any(|it| is_on_deleted_pvc(cluster, it) == Some(false));
    let needs_member = is_short && voters <= size || needs_durable_voter;
    Target {
        lost: members_without_data(cluster, now),
        down,
        replaced,
        surplus: match voters > size && replaced.is_none() {
            true => surplus::choose_surplus_voter(cluster, now)
                .map(|it| it.map(|voter| Departure::Surplus.of(voter))),
            false => Ok(None),
        },
        vacancy: (needs_member && !cluster.has_learners()).then(|| choose_vacancy(cluster)),
        second_learner: choose_second_learner(cluster, now),
        place: spread.preferred_place(
            replaced.is_some_and(|it| it.why == Departure::Misplaced),
            find_failed_nodes(cluster.observed, now),
        ),
        spread,
    }
}

impl Target<'_> {
    /// Whether the cluster has a use for a new member with this ordinal.
    pub(super) fn needs_member(&self, cluster: &ClusterWithKnownMembers<'_>, ordinal: u32) -> bool {
        // One voter needs an intact PVC even while a scale-down to 0 waits.
        let size = cluster.desired.size.max(1) as usize;
        // Includes unresponsive voters, because their PVCs may also have been deleted.
        let may_go =
            || cluster.voters().filter(|it| is_on_deleted_pvc(cluster, *it) != Some(false));
        let is_spare = self.replaced.is_some_and(|it| {
            it.why != Departure::PvcDeleted || cluster.members.len() <= size + may_go().count()
        });
        ordinal < cluster.desired.size || is_spare || are_all_voter_pvcs_deleted(cluster)
    }

    pub(super) fn is_reached(&self, cluster: &ClusterWithKnownMembers<'_>) -> bool {
        !cluster.is_resizing() && self.vacancy.is_none() && self.lost.is_empty()
    }
}

/// The StatefulSet has a pod for each free ordinal between two members. If the lowest finds no node, another may have one.
fn choose_vacancy(cluster: &ClusterWithKnownMembers<'_>) -> u32 {
    let (observed, lowest) = (cluster.observed, cluster.lowest_free_ordinal());
    let has_node = |ordinal: &u32| {
        let pod = observed.pods.get(ordinal).filter(|it| !it.terminating);
        !cluster.members.contains_key(ordinal) && pod.is_some_and(|it| it.node.is_some())
    };
    let end = cluster.desired.size.min(cluster.replicas_to_cover_all_members());
    let lacks_node = observed.pods.get(&lowest).is_some_and(PodView::is_unschedulable);
    (lowest..end).find(has_node).filter(|_| lacks_node).unwrap_or(lowest)
}

fn members_without_data<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
    now: Timestamp,
) -> Vec<Leaver<'a>> {
    let observed = cluster.observed;
    let lost = cluster.members.iter().filter_map(|(&ordinal, &member)| {
        let loss = detect_data_loss(observed, ordinal, member.id, now)?;
        let had_data = member.has_started()
            || cluster.is_voter_with_volume_in_status(member)
            || (!member.learner && observed.status_response_by_member_id(member.id).is_some())
            || loss.proves_member_had_data();
        // A successor would inherit a PVC that the operator keeps.
        let is_inherited = observed.claims.get(&ordinal).is_some_and(|it| {
            it.kept == Some(DroppedMemberDataRetention::Claim)
                && it.home == VolumeReachability::Gone
        });
        let needs_new_pvc = loss == DataLossEvidence::VolumeUnreachable && !is_inherited;
        (had_data || needs_new_pvc).then(|| Departure::DataLost(loss).of((ordinal, member)))
    });
    lost.collect()
}

fn voter_down_for_too_long<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
    now: Timestamp,
) -> Option<Leaver<'a>> {
    let is_due = |voter: &(u32, &Member)| {
        downtime::replacement_time(cluster, *voter, now).is_some_and(|it| it <= now)
            && cluster.gate.has_quorum()
            && steps::check_can_remove(cluster, voter.1.id).is_ok()
            && !downtime::may_be_returning(cluster, voter.0, now)
    };
    let voter = cluster.voters().filter(is_due).last()?;
    let may_successor_join = fence::why_fence_delays_scaling(cluster).is_none()
        && steps::why_external_voter_blocks_member_add(cluster).is_none();
    may_successor_join.then(|| Departure::Down.of(voter))
}

/// Prefers a voter whose PVC is already gone, and then the highest ordinal, which a scale-down would remove anyway.
fn voter_on_deleted_pvc<'a>(cluster: &ClusterWithKnownMembers<'a>) -> Option<Leaver<'a>> {
    // The external members take over, so the scale-down needs no replacements.
    if cluster.desired.size == 0 && cluster.external_voters().count() >= cluster.voters().count() {
        return None;
    }
    let voters = cluster.voters().filter(|it| is_on_deleted_pvc(cluster, *it) == Some(true));
    let is_gone =
        |(ordinal, it): (u32, &Member)| has_member_lost_volume(cluster.observed, ordinal, it.id);
    voters.max_by_key(|it| (is_gone(*it), it.0)).map(|it| Departure::PvcDeleted.of(it))
}

/// Whether a member serves from a deleted PVC. `None` if it does not respond.
fn is_on_deleted_pvc(
    cluster: &ClusterWithKnownMembers<'_>,
    (ordinal, member): (u32, &Member),
) -> Option<bool> {
    let observed = cluster.observed;
    observed.status_response_by_member_id(member.id)?;
    Some(is_claim_deleted(observed, ordinal, observed.member_status_by_id(member.id)))
}

/// Whether the PVC of every voter is terminating or gone. If so, at most a learner or a former member has a durable
/// copy of the data. A voter counts even if its pod is terminating, because it can still commit a membership change.
fn are_all_voter_pvcs_deleted(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    let observed = cluster.observed;
    cluster.external_voters().next().is_none()
        && cluster.voters().all(|(ordinal, member)| {
            observed.claims.get(&ordinal).is_some_and(|claim| claim.terminating)
                || has_member_lost_volume(observed, ordinal, member.id)
        })
}

/// The leader goes last, so that leadership moves only once.
fn next_to_replace<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
    voters: impl Iterator<Item = (u32, &'a Member)>,
) -> Option<(u32, &'a Member)> {
    voters.max_by_key(|(ordinal, it)| (Some(it.id) != cluster.observed.leader(), *ordinal))
}

fn voter_that_cannot_restart<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
    now: Timestamp,
) -> Option<Leaver<'a>> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let voters = cluster.voters().filter(|(ordinal, _)| {
        *ordinal < desired.size
            && observed.room_to_restart(*ordinal) == RestartRoom::Missing
            && rollout::is_restart_wanted(cluster, *ordinal, now)
            // An operator upgrade alone moves no data.
            && (!observed.is_fleet_rollout || observed.pods.get(ordinal).is_some_and(|it| it.restart_asked))
    });
    let next = next_to_replace(cluster, voters)?;
    // Even if no spare may join, its pod asks an autoscaler for a node.
    let may_go_on = claim_template::may_replace_serving_members(cluster)
        || !cluster.members.contains_key(&desired.size);
    may_go_on.then(|| Departure::CannotRestart.of(next))
}

fn voter_with_outdated_pvc<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
    now: Timestamp,
) -> Option<Leaver<'a>> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let next = next_to_replace(cluster, outdated_volumes::voters_with_outdated_pvc(cluster))?;
    // A spare on an outdated PVC does not wait for the claim template, whose update a policy may forbid.
    let is_spare_useless = outdated_volumes::is_claim_template_outdated(desired, observed)
        && outdated_volumes::has_outdated_volume(cluster, desired.size)
        && cluster.members.contains_key(&desired.size)
        && cluster.gate.unhealthy_voters().next().is_none();
    let is_due = claim_template::may_replace_outdated_pvcs(cluster, now)
        && !maintenance::is_outside_maintenance_window(desired, now);
    (is_due && !is_spare_useless).then(|| Departure::VolumeOutdated.of(next))
}

/// A misplaced voter is replaced only while no other member is missing, and only if a spare has room.
fn misplaced_voter<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
    spread: &Spread<'_>,
) -> Option<Leaver<'a>> {
    let size = cluster.desired.size;
    let ordinal = spread.misplaced_voter().filter(|_| cluster.has_every_ordinal())?;
    // The pod of a removed member keeps its node until the members above it have left.
    let has_gap = !cluster.members.contains_key(&size) && cluster.highest_ordinal() > Some(size);
    let is_blocked = has_gap
        || cluster.recorded_unscheduled_ordinal() == Some(size)
        || cluster.voters().any(|it| it.0 == size) && spread.is_spare_in_the_way_of(ordinal);
    let member = cluster.members.get(&ordinal).filter(|_| !is_blocked)?;
    Some(Departure::Misplaced.of((ordinal, member)))
}

//! Promotes a learner once it has caught up, or withdraws it.
//!
//! Invariants: voters are added one at a time.

use jiff::{SignedDuration, Timestamp};

use super::{deleted_claim, external_members, target::Target, vacancy};
use crate::{
    etcd::Member,
    observe::PodView,
    plan::{
        Action, ClusterWithKnownMembers, RemovalReason, Waiting,
        bootstrap::join,
        cluster::MAX_RAFT_ENTRIES_BEHIND_LEADER,
        outcome::{PlannerRuleOutcome, first_action_or_wait},
        pods::{displacing_pod, fence},
        storage::outdated_volumes,
    },
};

/// How long a learner may make no progress before it is removed and added again. A limit is needed because a stuck
/// learner blocks all other membership changes.
pub(crate) const LEARNER_NO_PROGRESS_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

const MEMBER_REMOVED_MESSAGE: &str = "the member has been permanently removed from the cluster";

const TIMESTAMP_RESOLUTION: SignedDuration = SignedDuration::from_secs(1);

pub(super) fn promote_or_withdraw_learners(
    cluster: &ClusterWithKnownMembers<'_>,
    target: &Target<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    first_action_or_wait(cluster.learners().map(|(ordinal, member)| {
        if let Some(why) = reason_to_withdraw(cluster, target, (ordinal, member), now) {
            return remove_learner(ordinal, member, why);
        }
        match target.second_learner {
            Some(second) => vacancy::add_candidate_once_placed(cluster, target, second, now),
            None => promote_learner_if_ready(cluster, ordinal, member, now),
        }
    }))
}

fn reason_to_withdraw(
    cluster: &ClusterWithKnownMembers<'_>,
    target: &Target<'_>,
    (ordinal, member): (u32, &Member),
    now: Timestamp,
) -> Option<RemovalReason> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let claim = observed.claims.get(&ordinal).filter(|_| !member.has_started());
    if !target.needs_member(cluster, ordinal) {
        Some(RemovalReason::ScaleDown)
    } else if claim.is_some_and(|it| {
        outdated_volumes::is_unbound_with_old_storage_class(desired, observed, it)
    }) {
        Some(RemovalReason::VolumeOutdated)
    } else if vacancy::why_new_member_has_no_room(cluster, ordinal, now).is_some() {
        // Without the record, the next plan would add the learner again.
        (cluster.recorded_unscheduled_ordinal() == Some(ordinal)).then_some(RemovalReason::NoRoom)
    } else {
        let is_dispensable = deleted_claim::has_voter_with_durable_data(observed);
        (is_dispensable && target.spread.should_reschedule(ordinal))
            .then_some(RemovalReason::Misplaced)
    }
}

fn promote_learner_if_ready(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    member: &Member,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let name = cluster.desired.identity.member_name(ordinal);
    // With external members, a caught-up learner may have to wait for the user's approval.
    let (others, serves) = (
        &cluster.observed.external_members,
        cluster.observed.status_response_by_member_id(member.id),
    );
    let is_reached = !others.unreached.contains(&member.id);
    let waits = member.has_started()
        && serves.is_some()
        && is_reached
        && !cluster.external_members.is_empty();
    if has_learner_timed_out(cluster, ordinal, member.id, now) && !waits {
        return remove_learner(ordinal, member, RemovalReason::LearnerTimedOut);
    }
    if has_learner_taken_removed_member_id(cluster, ordinal, member) {
        return remove_learner(ordinal, member, RemovalReason::LearnerHasRemovedId);
    }
    if let Some(voter) = displacing_pod::voter_that_may_need_node_of(cluster, ordinal) {
        let voter = cluster.desired.identity.member_name(voter);
        let trouble = Some(format!("{voter} has no node, and may need this one"));
        return PlannerRuleOutcome::Wait(Waiting::LearnerStarting { member: name, trouble });
    }
    // A learner still answers during its `preStop` hook, but would be a voter that is down.
    let is_stopping = cluster.is_pod_terminating(ordinal);
    let report = match cluster.observed.status_response_by_member_id(member.id) {
        Some(report) if member.has_started() && !is_stopping => report,
        _ => return promote_learner_not_yet_serving(cluster, ordinal, member),
    };
    let leader =
        cluster.observed.leader().and_then(|id| cluster.observed.status_response_by_member_id(id));
    let behind = leader.map_or(0, |leader| leader.raft_index.saturating_sub(report.applied_index));
    if behind > MAX_RAFT_ENTRIES_BEHIND_LEADER {
        return PlannerRuleOutcome::Wait(Waiting::LearnerBehind { member: name, entries: behind });
    }
    let trouble = learner_unreachable_reason(cluster, ordinal, member.id, now);
    if trouble.is_some() {
        return PlannerRuleOutcome::Wait(Waiting::LearnerStarting { member: name, trouble });
    }
    if external_members::would_external_members_lose_quorum(cluster) {
        return PlannerRuleOutcome::Settled;
    }
    if let Some(waiting) = external_members::why_promotion_must_wait_for_backup(cluster) {
        return PlannerRuleOutcome::Wait(waiting);
    }
    match cluster.gate.check_promotion() {
        Ok(()) => PlannerRuleOutcome::Act(Action::Promote { ordinal, id: member.id }),
        Err(refusal) => PlannerRuleOutcome::Wait(fence::quorum_at_risk(
            cluster,
            format!("promote {name}"),
            refusal,
        )),
    }
}

/// How long the leader needs to detect that it cannot connect to a new learner. Before that, the leader's metrics are
/// unreliable: an incoming connection from the learner is enough to show the learner as reachable.
const PEER_DIAL_TIMEOUT: SignedDuration = SignedDuration::from_secs(3);

/// Returns a reason to delay a promotion if the leader may be unable to connect to the learner. The operator must check
/// this, because etcd would promote a learner that can open connections but cannot accept them.
fn learner_unreachable_reason(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    id: u64,
    now: Timestamp,
) -> Option<String> {
    let others = &cluster.observed.external_members;
    let url = cluster.desired.identity.peer_url(ordinal);
    if others.unreached.contains(&id) {
        return Some(format!("the leader cannot reach the learner at {url}"));
    }
    let external_leader =
        cluster.external_members.iter().find(|it| Some(it.id) == cluster.observed.leader());
    if let Some(leader) = external_leader.filter(|_| others.reach_is_unknown) {
        let name = cluster.member_name(leader.id);
        return Some(format!(
            "the leader, external member {name}, {}",
            join::METRICS_UNREADABLE_MESSAGE
        ));
    }
    let started = cluster.observed.pods.get(&ordinal).and_then(|pod| pod.started);
    let is_young = started.is_none_or(|it| now.duration_since(it) < PEER_DIAL_TIMEOUT);
    let is_unknown = others.reach_is_unknown || is_young;
    (!cluster.external_members.is_empty() && is_unknown).then(|| {
        format!("the operator has yet to confirm that the leader can reach the learner at {url}")
    })
}

/// Whether the learner has been waiting for promotion for longer than `LEARNER_NO_PROGRESS_TIMEOUT`. If the time at which it was
/// added is unknown, its pod's age is used. Always false while the learner is receiving a snapshot or its pod is
/// unschedulable, because adding it again at once would not help.
fn has_learner_timed_out(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    id: u64,
    now: Timestamp,
) -> bool {
    let has_recorded_members = !cluster.observed.status.members.is_empty();
    if has_recorded_members && cluster.observed.member_status_by_id(id).is_none() {
        // The learner was just added, so the pod may still be that of the member that it replaces.
        return false;
    }
    let pod = cluster.observed.pods.get(&ordinal);
    let waits = pod.is_some_and(PodView::is_unschedulable);
    let since = learner_added_at(cluster, id).or_else(|| pod?.created);
    let long = since.is_some_and(|since| now.duration_since(since) > LEARNER_NO_PROGRESS_TIMEOUT);
    long && !waits && !cluster.observed.receiving.contains(&ordinal)
}

fn learner_added_at(cluster: &ClusterWithKnownMembers<'_>, id: u64) -> Option<Timestamp> {
    Some(cluster.observed.member_status_by_id(id)?.learner_since.as_ref()?.0)
}

/// Whether the learner wrongly took the ID of a removed member with the same peer URL. This happens if it reads its ID
/// from a peer with a stale member list (`GetClusterFromRemotePeers` in etcd's `cluster_util.go`). The learner stores
/// the wrong ID and then exits on every start.
fn has_learner_taken_removed_member_id(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    member: &Member,
) -> bool {
    let pod = cluster.observed.pods.get(&ordinal).filter(|pod| !pod.running);
    let exit = pod.and_then(|pod| pod.last_exit.as_ref());
    let was_removed = exit.is_some_and(|exit| exit.message.contains(MEMBER_REMOVED_MESSAGE));
    // The previous member's pod exits with the same message, correctly.
    let created = pod.and_then(|pod| pod.created);
    let times = learner_added_at(cluster, member.id).zip(created);
    let is_its_own =
        times.is_some_and(|(since, created)| since.duration_since(created) < TIMESTAMP_RESOLUTION);
    !member.has_started() && was_removed && is_its_own
}

/// Promotes a learner that is running but does not serve clients yet. This is safe, because the operator requires the
/// healthy voters to form a quorum without the learner, and the leader rejects the promotion if the learner is not in
/// sync.
///
/// Waiting for the learner to serve could cost seven seconds. A learner serves only after it applies the log entry that
/// publishes its URLs. If it catches up from a snapshot, it can miss that entry, and must time out and publish again.
/// This is common since etcd 3.6, which sends a snapshot once the log has over 100 entries (`compactRaftLog` and
/// `memorySnapshotCount` in `server.go`).
fn promote_learner_not_yet_serving(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    member: &Member,
) -> PlannerRuleOutcome {
    let is_alone = cluster.external_members.is_empty();
    let keeps_quorum = cluster.gate.check_can_promote_unresponsive_learner().is_ok();
    if is_alone && cluster.is_member_running_and_joined(ordinal) && keeps_quorum {
        return PlannerRuleOutcome::Act(Action::Promote { ordinal, id: member.id });
    }
    let member = cluster.desired.identity.member_name(ordinal);
    PlannerRuleOutcome::Wait(Waiting::LearnerStarting {
        member,
        trouble: cluster.pod_problem(ordinal),
    })
}

fn remove_learner(ordinal: u32, member: &Member, why: RemovalReason) -> PlannerRuleOutcome {
    PlannerRuleOutcome::Act(Action::RemoveMember { ordinal, id: member.id, why })
}

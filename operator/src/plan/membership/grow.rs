//! Scales a cluster up: adds each member as a learner and promotes it once it has caught up.
//!
//! Invariants: voters are added one at a time. Learners do not affect quorum, so where etcd allows two (3.6), the
//! second is added before the first is promoted.

use jiff::{SignedDuration, Timestamp};

use super::{evacuate, external_members, replace_volumes, steps};
use crate::{
    api::version::EtcdVersion,
    etcd::Member,
    observe::PodView,
    plan::{
        Action, ClusterWithKnownMembers, RemovalReason, Waiting, bootstrap::join,
        cluster::MAX_RAFT_ENTRIES_BEHIND_LEADER, outcome::PlannerRuleOutcome, placement,
        pods::fence, storage::database_format, text::trim_full_stop,
    },
    validate::Desired,
};

/// How long a learner may make no progress before it is removed and added again. A limit is needed because a stuck
/// learner blocks all other membership changes.
pub(crate) const LEARNER_NO_PROGRESS_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

const MEMBER_REMOVED_MESSAGE: &str = "the member has been permanently removed from the cluster";

const TIMESTAMP_RESOLUTION: SignedDuration = SignedDuration::from_secs(1);

/// How long the operator delays the first learner's promotion while it tries to add a second learner.
///
/// etcd rejects new members until the voters have been connected for 5 s, so this timeout must be well above 5 s.
const ADD_SECOND_LEARNER_TIMEOUT: SignedDuration = SignedDuration::from_secs(15);

/// Promotes a learner that has caught up, or removes one that has timed out or is no longer needed. Otherwise waits.
pub(in crate::plan) fn reconcile_learners(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let desired = cluster.desired;
    let mut first_wait = None;
    for (ordinal, member) in cluster.learners() {
        let is_needed = ordinal < desired.size
            || evacuate::needs_replacement_learner(cluster)
            || evacuate::are_all_voter_pvcs_deleted(cluster);
        if !is_needed && !replace_volumes::should_keep_extra_member(cluster, now) {
            return remove_learner(ordinal, member, RemovalReason::ScaleDown);
        }
        if !is_needed && has_spare_no_room(cluster, ordinal, member.id, now) {
            return remove_learner(ordinal, member, RemovalReason::LearnerTimedOut);
        }
        if let Some(second) = plan_adding_second_learner(desired, cluster, now) {
            return PlannerRuleOutcome::Act(second);
        }
        match promote_learner_if_ready(cluster, ordinal, member, now) {
            PlannerRuleOutcome::Wait(waiting) => first_wait = first_wait.or(Some(waiting)),
            decided => return decided,
        }
    }
    first_wait.map_or(PlannerRuleOutcome::Settled, PlannerRuleOutcome::Wait)
}

/// Whether a spare member may have taken a voter's node, or has waited too long for one of its own.
fn has_spare_no_room(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    id: u64,
    now: Timestamp,
) -> bool {
    let is_unschedulable =
        |it| cluster.observed.pods.get(&it).is_some_and(PodView::is_unschedulable);
    let is_late = |since| now.duration_since(since) > LEARNER_NO_PROGRESS_TIMEOUT;
    cluster.voters().any(|it| is_unschedulable(it.0))
        || is_unschedulable(ordinal) && learner_added_at(cluster, id).is_some_and(is_late)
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
    // Until the learner has joined, the pod may be that of the member that it replaces.
    let has_joined = member.has_started() || cluster.is_member_running_and_joined(ordinal);
    let misplaced = placement::why_learner_is_misplaced(cluster, ordinal, member);
    if let Some(waiting) = misplaced.filter(|_| has_joined) {
        return PlannerRuleOutcome::Wait(waiting);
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
/// unschedulable, because removing and re-adding the learner would not help.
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
    let is_repelled =
        cluster.observed.pods.get(&ordinal).is_some_and(PodView::is_repelled_by_other_pods);
    let trouble = cluster.pod_problem(ordinal).map(|problem| {
        match is_repelled && cluster.desired.maintenance.is_some() {
            true => format!("{}. {RELAXED_RULE_ADVICE}", trim_full_stop(&problem)),
            false => problem,
        }
    });
    PlannerRuleOutcome::Wait(Waiting::LearnerStarting { member, trouble })
}

const RELAXED_RULE_ADVICE: &str = "The other members keep their anti-affinity until they restart, which \
    waits for a maintenance window. To start now, approve maintenance-approved-at";

/// Adds a second learner if etcd allows it, every voter is healthy, and the first learner has joined. The first must
/// join beforehand, because two learners that start together each wait for the other to publish its member name.
fn plan_adding_second_learner(
    desired: &Desired,
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Option<Action> {
    let learners: Vec<_> = cluster.learners().collect();
    let size = usize::try_from(desired.size).unwrap_or(usize::MAX);
    let fits = learners.len() < learner_limit(desired, cluster) && cluster.members.len() < size;
    let first_joined = learners
        .iter()
        .all(|(at, it)| it.has_started() || cluster.is_member_running_and_joined(*at));
    let first_is_young = learners.iter().all(|(ordinal, _)| {
        let created = cluster.observed.pods.get(ordinal).and_then(|pod| pod.created);
        created.is_none_or(|created| now.duration_since(created) <= ADD_SECOND_LEARNER_TIMEOUT)
    });
    if !fits || !first_joined || !first_is_young || cluster.gate.unhealthy_voters().next().is_some()
    {
        return None;
    }
    steps::plan_adding_learner(cluster).into_action()
}

/// Returns how many learners may exist at once. Each etcd version has its own limit, and the lowest among the voters
/// applies. The limit is 1 if a version is unknown or the cluster has external members.
fn learner_limit(desired: &Desired, cluster: &ClusterWithKnownMembers<'_>) -> usize {
    if !cluster.external_members.is_empty() {
        return 1;
    }
    // The target version of a downgrade counts too. When the older etcd replays the log, it could skip a learner that
    // exceeds its limit, and then disagree with the other members about the membership.
    let back_to = desired.downgrade.as_ref().map(|it| it.to);
    let back_to = back_to.or_else(|| database_format::downgrade_target(cluster.observed));
    let of_voter = |member: &Member| {
        let report = cluster.observed.status_response_by_member_id(member.id)?;
        let version: EtcdVersion = report.version.parse().ok()?;
        Some(version.learner_limit())
    };
    let limit =
        cluster.voters().map(|(_, member)| of_voter(member).unwrap_or(1)).min().unwrap_or(1);
    let limit = limit.min(back_to.unwrap_or(desired.version).learner_limit());
    limit.min(desired.defaults.max_learners())
}

/// Adds the next missing member if no other membership change is in progress.
pub(in crate::plan) fn add_next_member(
    cluster: &ClusterWithKnownMembers<'_>,
) -> PlannerRuleOutcome {
    let desired = cluster.desired;
    let complete = (0..desired.size).all(|ordinal| cluster.members.contains_key(&ordinal));
    let too_many = cluster.voter_count() > desired.size;
    if complete || too_many || cluster.has_learners() {
        return PlannerRuleOutcome::Settled;
    }
    if let Some(waiting) = fence::why_fence_delays_scaling(cluster) {
        return PlannerRuleOutcome::Wait(waiting);
    }
    if !cluster.gate.has_quorum() {
        let why = "too few voters are healthy".to_owned();
        return PlannerRuleOutcome::Wait(Waiting::MembershipUnknown {
            why,
            trouble: None,
            advice: None,
        });
    }
    steps::plan_adding_learner(cluster)
}

fn remove_learner(ordinal: u32, member: &Member, why: RemovalReason) -> PlannerRuleOutcome {
    PlannerRuleOutcome::Act(Action::RemoveMember { ordinal, id: member.id, why })
}

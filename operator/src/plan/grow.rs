//! Scales a cluster up: adds each member as a learner and promotes it once it has caught up.
//!
//! Invariants: voters are added one at a time. Learners do not affect quorum, so where etcd allows two (3.6), the
//! second is added before the first is promoted.

use jiff::{SignedDuration, Timestamp};

use super::{
    Action, Cluster, Removal, Step, Waiting, cluster::CLOSE_ENOUGH, database_format, evacuate,
    fence, join, moves, others,
};
use crate::{etcd::Member, validate::Desired, version::EtcdVersion};

/// A learner that makes no progress for this long is removed and added again, because it blocks all other membership
/// changes.
pub(crate) const LEARNER_DEADLINE: SignedDuration = SignedDuration::from_mins(5);

/// The message with which etcd exits when its member ID has been removed.
const REMOVED: &str = "the member has been permanently removed from the cluster";

/// Resolution of Kubernetes creation timestamps.
const WHOLE_SECONDS: SignedDuration = SignedDuration::from_secs(1);

/// A learner older than this is promoted without waiting for a second one. etcd's own rule (voters connected for 5 s)
/// does not explain rejecting the second for so long.
const PATIENCE_FOR_A_SECOND: SignedDuration = SignedDuration::from_secs(15);

/// Promotes a learner that is ready, removes one that is late or not needed, or returns the reason for waiting.
pub(super) fn settle_learners(cluster: &Cluster<'_>, now: Timestamp) -> Step {
    let desired = cluster.desired;
    let mut first_wait = None;
    for (ordinal, member) in cluster.learners() {
        if ordinal >= desired.size && !evacuate::needs_another(cluster) {
            return remove(ordinal, member, Removal::ScaleDown);
        }
        if let Some(second) = second_learner(desired, cluster, now) {
            return Step::Act(second);
        }
        match promote(cluster, ordinal, member, now) {
            Step::Wait(waiting) => first_wait = first_wait.or(Some(waiting)),
            decided => return decided,
        }
    }
    first_wait.map_or(Step::Settled, Step::Wait)
}

fn promote(cluster: &Cluster<'_>, ordinal: u32, member: &Member, now: Timestamp) -> Step {
    let name = cluster.desired.identity.member(ordinal);
    // With external members, a caught-up learner may have to wait for the user's approval.
    let (others, serves) = (&cluster.observed.others, cluster.observed.report_of(member.id));
    let is_reached = !others.unreached.contains(&member.id);
    let waits = member.started() && serves.is_some() && is_reached && !cluster.others.is_empty();
    if is_late(cluster, ordinal, member.id, now) && !waits {
        return remove(ordinal, member, Removal::LearnerLate);
    }
    if took_itself_for_another(cluster, ordinal, member) {
        return remove(ordinal, member, Removal::LearnerMisled);
    }
    let report = match cluster.observed.report_of(member.id) {
        Some(report) if member.started() => report,
        _ => return promote_unseen(cluster, ordinal, member),
    };
    let leader = cluster.observed.leader().and_then(|id| cluster.observed.report_of(id));
    let behind = leader.map_or(0, |leader| leader.raft_index.saturating_sub(report.applied_index));
    if behind > CLOSE_ENOUGH {
        return Step::Wait(Waiting::LearnerBehind { member: name, entries: behind });
    }
    if let Some(trouble) = out_of_reach(cluster, ordinal, member.id, now) {
        return Step::Wait(Waiting::LearnerStarting { member: name, trouble: Some(trouble) });
    }
    if others::need_their_majority(cluster) {
        return Step::Settled;
    }
    match cluster.gate.promotion() {
        Ok(()) => Step::Act(Action::Promote { ordinal, id: member.id }),
        Err(refusal) => {
            Step::Wait(Waiting::QuorumAtRisk { step: format!("promote {name}"), refusal })
        }
    }
}

/// Time after which the leader's dial to a peer times out. Until then, an incoming connection alone makes the peer
/// appear reachable.
const DIALS_WITHIN: SignedDuration = SignedDuration::from_secs(3);

/// Returns why the leader may be unable to reach the learner. etcd would promote a learner whose connections work only
/// outbound.
fn out_of_reach(cluster: &Cluster<'_>, ordinal: u32, id: u64, now: Timestamp) -> Option<String> {
    let others = &cluster.observed.others;
    let url = cluster.desired.identity.peer_url(ordinal);
    if others.unreached.contains(&id) {
        return Some(format!("the leader does not reach it at {url}"));
    }
    let external_leader = cluster.others.iter().find(|it| Some(it.id) == cluster.observed.leader());
    if let Some(leader) = external_leader.filter(|_| others.reach_is_unknown) {
        return Some(format!(
            "the leader is {}; {}",
            cluster.name_of(leader.id),
            join::NEEDS_METRICS
        ));
    }
    let started = cluster.observed.pods.get(&ordinal).and_then(|pod| pod.started);
    let is_young = started.is_none_or(|it| now.duration_since(it) < DIALS_WITHIN);
    let is_unknown = others.reach_is_unknown || is_young;
    (!cluster.others.is_empty() && is_unknown)
        .then(|| format!("waiting to confirm that the leader reaches it at {url}"))
}

/// Whether the learner has exceeded `LEARNER_TIMEOUT`, measured from its last progress because its pod may be missing
/// or recreated. A learner that is receiving a snapshot or waiting for a node is exempt: it would only start over.
fn is_late(cluster: &Cluster<'_>, ordinal: u32, id: u64, now: Timestamp) -> bool {
    let pod = cluster.observed.pods.get(&ordinal);
    let waits = pod.and_then(|pod| pod.trouble.as_deref());
    let waits = waits.is_some_and(|trouble| trouble.starts_with("Unschedulable"));
    let since = learner_since(cluster, id).or_else(|| pod?.created);
    let long = since.is_some_and(|since| now.duration_since(since) > LEARNER_DEADLINE);
    long && !waits && !cluster.observed.receiving.contains(&ordinal)
}

fn learner_since(cluster: &Cluster<'_>, id: u64) -> Option<Timestamp> {
    let since = cluster.observed.recorded(id)?.learner_since.as_ref()?;
    Some(since.0)
}

/// Whether the learner started with the ID of the removed member that had its URL. A new member gets its ID from any
/// peer's member list, which may be stale. It persists that ID and then exits at every start
/// (`GetClusterFromRemotePeers` in etcd's `cluster_util.go`).
fn took_itself_for_another(cluster: &Cluster<'_>, ordinal: u32, member: &Member) -> bool {
    let pod = cluster.observed.pods.get(&ordinal);
    let pod = pod.filter(|pod| !pod.running);
    let exit = pod.and_then(|pod| pod.last_exit.as_ref());
    let says_so = exit.is_some_and(|exit| exit.message.contains(REMOVED));
    // The previous member's pod exits with the same message, correctly.
    let created = pod.and_then(|pod| pod.created);
    let is_its_own = learner_since(cluster, member.id)
        .zip(created)
        .is_some_and(|(since, created)| since.duration_since(created) < WHOLE_SECONDS);
    !member.started() && says_so && is_its_own
}

/// Promotes a running learner that does not serve clients yet, if the other voters keep quorum without it. The leader
/// rejects the promotion if the learner is not in sync.
///
/// A learner that catches up from a snapshot serves only seven seconds later: the entry that publishes its URLs is
/// inside the snapshot, so it times out and publishes again. From 3.6 on, this happens in every cluster with more than
/// a hundred entries (`compactRaftLog` and `memorySnapshotCount` in etcd's `server.go`).
fn promote_unseen(cluster: &Cluster<'_>, ordinal: u32, member: &Member) -> Step {
    let is_alone = cluster.others.is_empty();
    if is_alone && cluster.runs(ordinal) && cluster.gate.promotion_unseen().is_ok() {
        return Step::Act(Action::Promote { ordinal, id: member.id });
    }
    Step::Wait(Waiting::LearnerStarting {
        member: cluster.desired.identity.member(ordinal),
        trouble: cluster.trouble_of(ordinal),
    })
}

/// Adds a second learner if etcd allows it, every voter is healthy, and the first learner has joined. Members that
/// start together wait for each other's names.
fn second_learner(desired: &Desired, cluster: &Cluster<'_>, now: Timestamp) -> Option<Action> {
    let learners: Vec<_> = cluster.learners().collect();
    let wanted = usize::try_from(desired.size).unwrap_or(usize::MAX);
    let fits = learners.len() < learner_limit(desired, cluster) && cluster.members.len() < wanted;
    let first_joined =
        learners.iter().all(|(ordinal, learner)| learner.started() || cluster.runs(*ordinal));
    let first_is_young = learners.iter().all(|(ordinal, _)| {
        let created = cluster.observed.pods.get(ordinal).and_then(|pod| pod.created);
        created.is_none_or(|created| now.duration_since(created) <= PATIENCE_FOR_A_SECOND)
    });
    if !fits || !first_joined || !first_is_young || cluster.gate.sick().next().is_some() {
        return None;
    }
    match moves::add(cluster) {
        Step::Act(action) => Some(action),
        Step::Wait(_) | Step::Settled => None,
    }
}

/// Returns the number of learners that every voter's version allows, assuming 1 for an unknown version. A downgrade
/// target counts too: that release would skip a second learner when replaying the log, and end up with a different
/// membership.
fn learner_limit(desired: &Desired, cluster: &Cluster<'_>) -> usize {
    if !cluster.others.is_empty() {
        return 1;
    }
    let back_to = desired.downgrade.as_ref().map(|it| it.to);
    let back_to = back_to.or_else(|| database_format::target(cluster.observed));
    let of_voter = |member: &Member| {
        let report = cluster.observed.report_of(member.id)?;
        let version: EtcdVersion = report.version.parse().ok()?;
        Some(version.learner_limit())
    };
    let voters = cluster.voters();
    voters
        .map(|(_, member)| of_voter(member).unwrap_or(1))
        .min()
        .unwrap_or(1)
        .min(back_to.unwrap_or(desired.version).learner_limit())
        .min(desired.defaults.learners())
}

/// Adds the next missing member if no other membership change is in progress.
pub(super) fn grow(cluster: &Cluster<'_>) -> Step {
    let desired = cluster.desired;
    let complete = (0..desired.size).all(|ordinal| cluster.members.contains_key(&ordinal));
    let too_many = cluster.voter_count() > desired.size;
    if complete || too_many || cluster.has_learners() {
        return Step::Settled;
    }
    if let Some(waiting) = fence::holds(cluster) {
        return Step::Wait(waiting);
    }
    if !cluster.gate.has_quorum() {
        return Step::Wait(Waiting::MembershipUnknown {
            why: "too few voters are healthy".to_owned(),
            trouble: None,
            advice: None,
        });
    }
    moves::add(cluster)
}

fn remove(ordinal: u32, member: &Member, why: Removal) -> Step {
    Step::Act(Action::RemoveMember { ordinal, id: member.id, why })
}

//! Growth: learner first, promoted when it has caught up.
//!
//! Owns: which member is added when, and when a learner becomes a voter.
//! Always holds: voters grow one at a time. A learner never touches quorum and never blocks an
//! add, so where etcd allows two learners (3.6), the second is added while the first still is one.
//! Deliberately does not know: pods; they follow the membership.

use jiff::{SignedDuration, Timestamp};

use super::{
    Action, Cluster, Removal, Step, Waiting, cluster::CLOSE_ENOUGH, database_format, evacuate,
    fence, join, moves, others,
};
use crate::{etcd::Member, validate::Desired, version::EtcdVersion};

/// A learner that has stood still for this long is removed and added anew: it blocks every other change of
/// the membership.
pub(crate) const LEARNER_DEADLINE: SignedDuration = SignedDuration::from_mins(5);

/// What etcd says when it finds its ID among those that were removed.
const REMOVED: &str = "the member has been permanently removed from the cluster";

/// Kubernetes cuts the fractions off the time at which it creates something.
const WHOLE_SECONDS: SignedDuration = SignedDuration::from_secs(1);

/// A learner this old is promoted without a second one beside it: etcd has refused the second for
/// longer than its own rule (voters connected for 5 s) explains, so less than all is well.
const PATIENCE_FOR_A_SECOND: SignedDuration = SignedDuration::from_secs(15);

/// Promotes the learner that is ready, or says what it lacks.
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
    // Beside others it may have to wait for the user's word, with all data.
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

/// Where a leader that drops a packet gives up; until then it takes who has dialled it for one that it reaches.
const DIALS_WITHIN: SignedDuration = SignedDuration::from_secs(3);

/// What speaks against a voter whom the others do not reach, though it reaches them: etcd would take it.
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
        .then(|| format!("it is to be seen whether the leader reaches it at {url}"))
}

/// A pod that is made anew over and over is always young, and one that never comes has no age; so
/// what counts is since when the member has been a learner, or has got on as one. One that receives the
/// database, or waits for a node to be made for it, would only begin again.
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

/// A new member finds out who it is by looking for its URL in the list of any of the others. One that
/// lags may still name the member before it; then the new one takes that ID, which is removed, writes
/// it to its disk, and ends at every start (`GetClusterFromRemotePeers` in etcd's `cluster_util.go`).
fn took_itself_for_another(cluster: &Cluster<'_>, ordinal: u32, member: &Member) -> bool {
    let pod = cluster.observed.pods.get(&ordinal);
    let pod = pod.filter(|pod| !pod.running);
    let exit = pod.and_then(|pod| pod.last_exit.as_ref());
    let says_so = exit.is_some_and(|exit| exit.message.contains(REMOVED));
    // The pod of the member before says the same, and rightly.
    let created = pod.and_then(|pod| pod.created);
    let is_its_own = learner_since(cluster, member.id)
        .zip(created)
        .is_some_and(|(since, created)| since.duration_since(created) < WHOLE_SECONDS);
    !member.started() && says_so && is_its_own
}

/// A learner whose log comes as a snapshot answers clients only seven seconds later: its word of
/// where it serves is in the snapshot, so it never applies the entry that it waits for, and says it
/// again after that time. From 3.6 on that is so in every cluster with more than a hundred entries:
/// etcd then compacts the first of them away (`compactRaftLog` and `memorySnapshotCount` in its
/// `server.go`). The leader knows whether it is in sync, and refuses when it is not. It counts as a
/// voter that does not answer, so the others must hold quorum without it.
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

/// A second learner beside the first: only where etcd allows it, the first has joined (members that
/// start together wait for each other's names), and every voter is well.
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

/// What every voter allows: while versions are mixed, the oldest decides. A voter of whom no version
/// is known may be of any. Who goes back a release reads the log by the limit of that one: it would leave out a second
/// learner, and come to another membership than the others.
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

/// Adds the next member when nothing else is going on.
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
            why: "too few voters answer".to_owned(),
            trouble: None,
            advice: None,
        });
    }
    moves::add(cluster)
}

fn remove(ordinal: u32, member: &Member, why: Removal) -> Step {
    Step::Act(Action::RemoveMember { ordinal, id: member.id, why })
}

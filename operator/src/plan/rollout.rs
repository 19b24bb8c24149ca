//! Rollouts: every member comes to run what the spec says, one at a time.
//!
//! Owns: which pod is outdated, who is restarted next, and what must hold before.
//! Always holds: a healthy member is restarted only while every other one is healthy, ready and
//! close to the leader, and while nobody joins or leaves; the leader comes last, after handing over
//! to a member that runs the new template. A member that does not run at all is restarted without
//! asking, since the edit may be its cure (a bad image that is taken back), and nothing gets worse.
//! Deliberately does not know: what has changed; a pod carries the hash of what it was made from.

use jiff::{SignedDuration, Timestamp};

use super::{
    Action, Cluster, Restart, Step, Waiting, approval, cluster::CLOSE_ENOUGH, database_format,
    effective, evacuate, maintenance, moves, others, waiting::rollout_of,
};
use crate::{
    api::{AVAILABLE, EtcdClusterStatus, RESUMING, STOPPED},
    etcd::Member,
    observe::{Observed, PodView, StatefulSetView},
    resources::stateful_set::RENDERING,
    validate::Desired,
    version::EtcdVersion,
};

/// How long nobody must have been served before a member that runs without being of use counts as
/// broken: longer than elections, restarts and the API server's absence take.
const GIVEN_UP_AFTER: SignedDuration = SignedDuration::from_secs(60);

/// Restarts an outdated member that is of no use as it is.
pub(super) fn restart_broken(cluster: &Cluster<'_>, now: Timestamp) -> Step {
    let (desired, observed) = (cluster.desired, cluster.observed);
    let sick: Vec<u64> = cluster.gate.sick().collect();
    let useless = |ordinal: u32, member: &Member, pod: &PodView| {
        if member.learner {
            return observed.report_of(member.id).is_none();
        }
        let is_sick = sick.contains(&member.id) && !runs_unseen(observed, ordinal, pod);
        let others_are_well = sick.iter().all(|id| *id == member.id);
        let idle = !pod.ready && others_are_well && !comes_back(observed, member, pod, now);
        is_sick
            && cluster.gate.can_restart_unhealthy(member.id)
            && (!pod.running || idle || broken(observed, ordinal, now))
    };
    let found = cluster.members.iter().find(|(ordinal, member)| {
        let pod = observed.pods.get(*ordinal);
        pod.is_some_and(|pod| {
            is_outdated(desired, pod)
                && !is_on_deleted_empty_claim(desired, observed, **ordinal)
                && useless(**ordinal, member, pod)
                && restart_helps(desired, observed, pod, now)
        })
    });
    match found {
        Some((ordinal, _)) => repair(desired, observed, *ordinal, now),
        None => Step::Settled,
    }
}

/// Whether the member's PVC was deleted and does not hold its data. The executor refuses to restart such a pod, so planning
/// the restart would starve the rule that replaces the member.
fn is_on_deleted_empty_claim(desired: &Desired, observed: &Observed, ordinal: u32) -> bool {
    observed.claims.get(&ordinal).is_some_and(|claim| claim.terminating)
        && !evacuate::takes_data_along(desired, observed, ordinal)
}

/// While the live template stays, a new pod only helps a member that did not start from that template and its configuration.
fn restart_helps(desired: &Desired, observed: &Observed, pod: &PodView, now: Timestamp) -> bool {
    pod.misconfigured
        || pod.restart_asked
        || predates_template(observed, pod)
        || !effective::keeps_template(desired, observed, now)
}

/// The StatefulSet, if its controller has seen its current template.
fn settled_set(observed: &Observed) -> Option<&StatefulSetView> {
    observed.stateful_set.as_ref().filter(|set| set.up_to_date && !set.terminating)
}

/// Whether the StatefulSet controller would create this pod from another template now.
pub(super) fn predates_template(observed: &Observed, pod: &PodView) -> bool {
    let set = settled_set(observed);
    set.is_some_and(|set| set.template != pod.template)
}

/// Restarts a broken member with the effective template, which need not be the one that the spec asks for.
fn repair(desired: &Desired, observed: &Observed, ordinal: u32, now: Timestamp) -> Step {
    let set = settled_set(observed);
    let is_kept = set.is_some() && effective::keeps_template(desired, observed, now);
    match observed.pods.get(&ordinal).filter(|pod| is_kept && !pod.restart_asked) {
        Some(pod) => {
            Step::Act(Action::RestartPod { ordinal, uid: pod.uid.clone(), why: Restart::Outdated })
        }
        None => begin(desired, observed, ordinal),
    }
}

/// The same while the membership is unknown, or not there yet: only pods of which Kubernetes
/// itself says that they do nothing.
pub(super) fn restart_broken_blindly(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Action> {
    if desired.size == 0 || approval::is_told(observed) {
        return None;
    }
    let (ordinal, _) = observed.pods.iter().find(|(ordinal, pod)| {
        is_outdated(desired, pod)
            && !is_on_deleted_empty_claim(desired, observed, **ordinal)
            && !runs_unseen(observed, **ordinal, pod)
            && (!pod.running || broken(observed, **ordinal, now))
            && restart_helps(desired, observed, pod, now)
    })?;
    match repair(desired, observed, *ordinal, now) {
        Step::Act(action) => Some(action),
        Step::Wait(_) | Step::Settled => None,
    }
}

/// Restarts an outdated pod, once its successor would be made from the new template.
pub(super) fn restart(desired: &Desired, observed: &Observed, ordinal: u32) -> Option<Action> {
    match begin(desired, observed, ordinal) {
        Step::Act(action) => Some(action),
        Step::Wait(_) | Step::Settled => None,
    }
}

/// Restarts the next healthy member that is outdated, or that the user wants restarted.
pub(super) fn advance(cluster: &Cluster<'_>, now: Timestamp) -> Step {
    let desired = cluster.desired;
    let outdated: Vec<(u32, &Member)> = cluster
        .voters()
        .filter(|(ordinal, _)| {
            let pod = cluster.observed.pods.get(ordinal);
            pod.is_some_and(|pod| is_outdated(desired, pod))
        })
        .collect();
    let is_asked = |(ordinal, _): &(u32, &Member)| {
        let pod = cluster.observed.pods.get(ordinal);
        pod.is_some_and(|pod| pod.restart_asked)
    };
    let asked: Vec<_> = outdated.iter().copied().filter(is_asked).collect();
    let outdated = if asked.is_empty() { outdated } else { asked };
    if !outdated.is_empty() && is_made_by_newer(cluster.observed) {
        return Step::Wait(Waiting::NewerOperator);
    }
    let leader = cluster.observed.leader();
    let follower = outdated.iter().rev().find(|(_, member)| Some(member.id) != leader);
    let Some((ordinal, member)) = follower.or(outdated.first()).copied() else {
        return Step::Settled;
    };
    if cluster.is_changing() {
        return Step::Settled;
    }
    let wait = |why| Step::Wait(progress(desired, cluster, outdated.len(), ordinal, why));
    if !is_asked(&(ordinal, member)) {
        let what = rollout_of(change(desired, cluster.observed).as_ref());
        if let Some(waiting) = maintenance::wait(desired, cluster.observed, now, what) {
            return Step::Wait(waiting);
        }
        if let Some(why) = follows_a_release(cluster) {
            return wait(why);
        }
    }
    // Whoever comes back as he was has no other release to get ready for.
    let comes_back = cluster
        .observed
        .pods
        .get(&ordinal)
        .is_some_and(|pod| comes_back_as_it_was(cluster.observed, pod));
    let unready = || {
        let unsaved = unsaved(cluster.observed).or_else(|| unnoted(cluster));
        unsaved.or_else(|| would_not_start(cluster)).filter(|_| !comes_back)
    };
    if let Some(why) = unfit(cluster).or_else(unready) {
        return wait(why);
    }
    if let Err(refusal) = cluster.gate.restart(member.id) {
        return wait(refusal.to_string());
    }
    if Some(member.id) != leader || cluster.gate.voters() == 1 {
        return match begin(desired, cluster.observed, ordinal) {
            Step::Wait(_) => wait(UNSEEN.to_owned()),
            decided => decided,
        };
    }
    moves::hand_over(cluster, ordinal, member.id)
        .or_else(|| moves::pass_to_external(cluster, ordinal))
        .map_or_else(|| wait("no other voter can take over leadership".to_owned()), Step::Act)
}

/// Why members do not follow a new release of the operator yet.
fn follows_a_release(cluster: &Cluster<'_>) -> Option<String> {
    let ahead = cluster.observed.release_waits.as_ref();
    let ahead = ahead
        .map(|ahead| format!("it is its turn to follow the new release of the operator: {ahead}"));
    ahead.or_else(|| others::hold_back_a_release(cluster))
}

/// Whether the template of the pods is that of a release which knows more than this one.
pub(crate) fn is_made_by_newer(observed: &Observed) -> bool {
    let set = observed.stateful_set.as_ref();
    set.is_some_and(|set| set.rendering > RENDERING)
}

/// Whether a pod is only to be restarted, and its successor is made from the same template.
fn comes_back_as_it_was(observed: &Observed, pod: &PodView) -> bool {
    let set = settled_set(observed);
    pod.restart_asked && set.is_some_and(|set| set.template == pod.template)
}

const UNSEEN: &str = "the StatefulSet controller has seen the new template";

/// Deleting a pod before its successor would be made from the new template were in vain.
fn begin(desired: &Desired, observed: &Observed, ordinal: u32) -> Step {
    let set = observed.stateful_set.as_ref().filter(|set| !set.terminating);
    let seen = set.is_some_and(|set| {
        set.up_to_date && set.template.as_deref() == Some(desired.template_hash.as_str())
    });
    match observed.pods.get(&ordinal) {
        Some(pod) if seen || comes_back_as_it_was(observed, pod) => {
            let why = if pod.restart_asked { Restart::Requested } else { Restart::Outdated };
            Step::Act(Action::RestartPod { ordinal, uid: pod.uid.clone(), why })
        }
        _ => Step::Wait(Waiting::Rollout {
            change: change(desired, observed),
            done: 0,
            total: observed.pods.len(),
            next: desired.identity.member(ordinal),
            asked: false,
            why: UNSEEN.to_owned(),
        }),
    }
}

pub(super) fn is_outdated(desired: &Desired, pod: &PodView) -> bool {
    let is_wanted = pod.template.as_deref() == Some(desired.template_hash.as_str());
    !pod.terminating && (!is_wanted || pod.misconfigured || pod.restart_asked)
}

/// Runs, but its kubelet has not said so yet.
fn runs_unseen(observed: &Observed, ordinal: u32, pod: &PodView) -> bool {
    !pod.running && observed.answer_of(ordinal).is_some()
}

/// Sees a leader again although it is not ready yet. Its vote may be what keeps the leader there.
fn comes_back(observed: &Observed, member: &Member, pod: &PodView, now: Timestamp) -> bool {
    let report = observed.report_of(member.id);
    let sees_leader = report.is_some_and(|report| report.leader.is_some());
    let long = |since| now.duration_since(since) >= GIVEN_UP_AFTER;
    sees_leader && !pod.withdrawn.is_some_and(long)
}

/// Runs, is not ready, and nobody has been served for long.
fn broken(observed: &Observed, ordinal: u32, now: Timestamp) -> bool {
    let ready = observed.pods.get(&ordinal).is_some_and(|pod| pod.ready);
    !ready
        && unavailable_since(&observed.status)
            .is_some_and(|since| now.duration_since(since) >= GIVEN_UP_AFTER)
}

/// Not while it was stopped, nor while it comes back from there: nobody was to be served.
pub(super) fn unavailable_since(status: &EtcdClusterStatus) -> Option<Timestamp> {
    let mut conditions = status.conditions.iter();
    conditions
        .find(|it| {
            let wanted = ![STOPPED, RESUMING].contains(&it.reason.as_str());
            it.type_ == AVAILABLE && it.status == "False" && wanted
        })
        .map(|condition| condition.last_transition_time.0)
}

/// The spec was judged by what the status said. The last member may have gone on to the next minor release since, and
/// the cluster with it: whoever were restarted then would not start again.
fn would_not_start(cluster: &Cluster<'_>) -> Option<String> {
    let (observed, version) = (cluster.observed, cluster.desired.version);
    let mut members = cluster.members.values();
    let all_went_on = members.all(|member| {
        let report = observed.report_of(member.id);
        let runs = report.and_then(|report| report.version.parse::<EtcdVersion>().ok());
        runs.is_some_and(|runs| runs.is_later_minor_than(version))
    });
    let is_prepared = database_format::target(observed).is_some()
        && database_format::unprepared(observed, version).is_none();
    (all_went_on && !is_prepared).then(|| database_format::format_of(version))
}

/// The first member goes to another minor release once there is a backup from before.
pub(super) fn unsaved(observed: &Observed) -> Option<String> {
    let backup = observed.backups.as_ref()?.before_upgrade.as_ref()?;
    Some(format!("EtcdBackup {backup} is complete; if it has failed, delete it for another one"))
}

/// Volumes say which release had their data, and a later cluster goes by that: so they have to keep up with another minor
/// release.
fn unnoted(cluster: &Cluster<'_>) -> Option<String> {
    let (what, why) = cluster.observed.refused_write.as_ref()?;
    let reports = cluster.observed.reports.values().flatten();
    let runs = reports.filter_map(|report| report.version.parse::<EtcdVersion>().ok()).max()?;
    let leaves = cluster.desired.version.is_later_minor_than(runs);
    leaves.then(|| format!("Kubernetes lets the operator {what} ({why})"))
}

/// What keeps healthy members from being restarted, or busy with themselves: somebody else needs them.
pub(super) fn unfit(cluster: &Cluster<'_>) -> Option<String> {
    if let Some(id) = cluster.gate.sick().next() {
        return Some(format!("{} is healthy ({})", cluster.name_of(id), cluster.why_unhealthy(id)));
    }
    let observed = cluster.observed;
    let leader = observed.leader().and_then(|id| observed.report_of(id))?;
    cluster.voters().find_map(|(ordinal, member)| {
        let name = cluster.desired.identity.member(ordinal);
        let whole = cluster.desired.pod_template.has_more_to_get_ready();
        let pod = observed.pods.get(&ordinal);
        let ready = pod.is_some_and(|pod| pod.ready && (pod.is_served || !whole));
        let applied = observed.report_of(member.id).map_or(0, |report| report.applied_index);
        let behind = leader.raft_index.saturating_sub(applied);
        if !ready {
            Some(format!("{name} is ready"))
        } else if behind > CLOSE_ENOUGH {
            Some(format!("{name} has caught up, it lacks {behind} log entries"))
        } else {
            None
        }
    })
}

fn progress(
    desired: &Desired,
    cluster: &Cluster<'_>,
    outdated: usize,
    next: u32,
    why: String,
) -> Waiting {
    let total = cluster.voters().count();
    Waiting::Rollout {
        change: change(desired, cluster.observed),
        done: total.saturating_sub(outdated),
        total,
        next: desired.identity.member(next),
        asked: cluster.observed.pods.get(&next).is_some_and(|pod| pod.restart_asked),
        why,
    }
}

/// From which version to which, if that is what changes.
fn change(desired: &Desired, observed: &Observed) -> Option<(String, String)> {
    let wanted = desired.version.to_string();
    let reports = observed.reports.values().flatten();
    let mut others = reports.filter(|report| report.version != wanted);
    others.next().map(|report| (report.version.clone(), wanted.clone()))
}

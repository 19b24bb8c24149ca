//! Stops and restarts members that the user has fenced with the `fenced` annotation, to inspect their data or node.
//!
//! Invariants: a member that quorum needs is not stopped. A fenced member starts again only when the user removes it
//! from the annotation. Its volume stays untouched: a line in its configuration file makes etcd exit before it opens
//! its data, and the cluster is not resized meanwhile.

use std::collections::BTreeMap;

use super::{Action, Cluster, Restart, Step, Waiting, damage, moves, replace};
use crate::{
    etcd::Member,
    last_words::LastWords,
    observe::{Observed, PodView},
    resources::member_config,
    validate::Desired,
};

type Files = BTreeMap<String, String>;

/// Marks the configuration file of each fenced member that can safely stop.
pub(super) fn stopped(cluster: &Cluster<'_>, mut files: Files) -> Files {
    for (ordinal, member) in &cluster.members {
        let name = member_config::file_name(&cluster.desired.identity, *ordinal);
        if is_wanted(cluster.desired, *ordinal, member.id)
            && may_stop(cluster, *ordinal, member).is_ok()
            && let Some(file) = files.get_mut(&name)
        {
            *file = member_config::stopped(file);
        }
    }
    files
}

/// Keeps the fence in a regenerated configuration file while there is no quorum. Adds no new fence.
pub(super) fn still_stopped(desired: &Desired, ordinal: u32, live: &str, wanted: String) -> String {
    let id = member_config::member_id(live).unwrap_or_default();
    let stays = member_config::is_stopped(live) && is_wanted(desired, ordinal, id);
    if stays { member_config::stopped(&wanted) } else { wanted }
}

/// Restarts the next member whose configuration file is fenced, moving leadership away first.
pub(super) fn stop(cluster: &Cluster<'_>) -> Step {
    let (desired, observed) = (cluster.desired, cluster.observed);
    let mut waiting = None;
    for name in &desired.fenced {
        let (ordinal, member) = match find(cluster, name) {
            Ok(found) => found,
            Err(why) => {
                waiting = waiting.or(Some(Waiting::NotFenced { member: name.clone(), why }));
                continue;
            }
        };
        if !serves(observed, ordinal) || !is_told(desired, observed, ordinal) {
            continue;
        }
        let leads = observed.leader() == Some(member.id);
        let handover = leads.then(|| moves::hand_over(cluster, ordinal, member.id)).flatten();
        let stop = || replace::restart(observed, ordinal, Restart::Fenced);
        if let Some(action) = handover.or_else(stop) {
            return Step::Act(action);
        }
    }
    waiting.map_or(Step::Settled, Step::Wait)
}

/// Finds the member that an annotation entry names, or returns why it cannot be fenced.
fn find<'a>(cluster: &Cluster<'a>, name: &str) -> Result<(u32, &'a Member), String> {
    let (ordinal, id) = parse(cluster.desired, name);
    let member = ordinal.and_then(|it| Some((it, *cluster.members.get(&it)?)));
    let (ordinal, member) = member.ok_or("there is no such member")?;
    if id.is_some_and(|id| id != member.id) {
        return Err("it has been replaced by a member with another ID".to_owned());
    }
    may_stop(cluster, ordinal, member).map(|()| (ordinal, member))
}

/// Returns the reason for waiting while a member is fenced. Removing it would delete its volume, and etcd rejects new
/// members while one is down.
pub(super) fn holds(cluster: &Cluster<'_>) -> Option<Waiting> {
    let (desired, observed) = (cluster.desired, cluster.observed);
    let mut members = cluster.members.iter();
    let (ordinal, _) = members.find(|(ordinal, member)| {
        is_wanted(desired, **ordinal, member.id) && is_told(desired, observed, **ordinal)
    })?;
    let is_resized = cluster.voter_count() != desired.size;
    Some(Waiting::Fenced { member: desired.identity.member(*ordinal), is_resized })
}

/// Restarts a pod that is no longer fenced. The kubelet would take minutes to pick up the new configuration file.
pub(super) fn release(desired: &Desired, observed: &Observed) -> Option<Action> {
    let (ordinal, _) = observed.pods.iter().find(|(ordinal, pod)| {
        has_stopped(pod) && !pod.terminating && !is_told(desired, observed, **ordinal)
    })?;
    replace::restart(observed, *ordinal, Restart::Released)
}

/// Whether any member is fenced, according to the configuration files and the annotation.
pub(super) fn is_anybody(desired: &Desired, observed: &Observed) -> bool {
    let files = observed.config.iter().flatten();
    files.into_iter().any(|(_, file)| member_config::is_stopped(file)) && !desired.fenced.is_empty()
}

fn may_stop(cluster: &Cluster<'_>, ordinal: u32, member: &Member) -> Result<(), String> {
    let (desired, observed) = (cluster.desired, cluster.observed);
    if member.learner {
        return Err("it is still a learner".to_owned());
    }
    if is_told(desired, observed, ordinal) && !serves(observed, ordinal) {
        return Ok(());
    }
    if cluster.is_changing() {
        return Err("members are being added or removed".to_owned());
    }
    cluster.gate.stop(member.id).map_err(|refusal| refusal.to_string())
}

/// Whether etcd has finished starting in the pod. A fenced container also runs briefly each time the kubelet restarts
/// it.
fn serves(observed: &Observed, ordinal: u32) -> bool {
    let pod = observed.pods.get(&ordinal).filter(|pod| pod.running && !pod.terminating);
    pod.is_some_and(|pod| pod.joined || observed.answer_of(ordinal).is_some())
}

fn has_stopped(pod: &PodView) -> bool {
    !pod.running && damage::words(pod) == Some(LastWords::Fenced)
}

/// Whether the member's configuration file is marked as fenced.
pub(super) fn is_told(desired: &Desired, observed: &Observed, ordinal: u32) -> bool {
    let name = member_config::file_name(&desired.identity, ordinal);
    let file = observed.config.as_ref().and_then(|files| files.get(&name));
    file.is_some_and(|file| member_config::is_stopped(file))
}

fn is_wanted(desired: &Desired, ordinal: u32, id: u64) -> bool {
    let mut names = desired.fenced.iter().map(|name| parse(desired, name));
    names.any(|(named, with)| named == Some(ordinal) && with.is_none_or(|with| with == id))
}

/// Parses an annotation entry into an ordinal and a member ID: `demo-1` or `1`, optionally followed by `/ID` to exclude
/// a later replacement.
fn parse(desired: &Desired, name: &str) -> (Option<u32>, Option<u64>) {
    let (name, id) = name.split_once('/').map_or((name, None), |(name, id)| (name, Some(id)));
    let ordinal = desired.identity.ordinal_of_name(name).or_else(|| name.parse().ok());
    (ordinal, id.map(|id| u64::from_str_radix(id, 16).unwrap_or_default()))
}

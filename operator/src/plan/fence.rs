//! Members that their user has stopped, to look at their data or their node.
//!
//! Owns: who of them may stop, and when they run again.
//! Always holds: nobody stops whom the others need, and who has stopped starts only on the user's wish, whatever becomes of
//! the others and of the pod. The volume stays as it is: etcd ends before it has touched its data, by a line in the member's
//! file, and nobody joins or leaves meanwhile.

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

/// The members' files, in which those are stopped that may be.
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

/// The same where nobody answers for a majority: who is stopped stays so, and nobody else stops.
pub(super) fn still_stopped(desired: &Desired, ordinal: u32, live: &str, wanted: String) -> String {
    let id = member_config::member_id(live).unwrap_or_default();
    let stays = member_config::is_stopped(live) && is_wanted(desired, ordinal, id);
    if stays { member_config::stopped(&wanted) } else { wanted }
}

/// Stops the next one, once its file says so.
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

/// The member that is meant, if it may stop.
fn find<'a>(cluster: &Cluster<'a>, name: &str) -> Result<(u32, &'a Member), String> {
    let (ordinal, id) = parse(cluster.desired, name);
    let member = ordinal.and_then(|it| Some((it, *cluster.members.get(&it)?)));
    let (ordinal, member) = member.ok_or("there is no such member")?;
    if id.is_some_and(|id| id != member.id) {
        return Err("another member has its place by now".to_owned());
    }
    may_stop(cluster, ordinal, member).map(|()| (ordinal, member))
}

/// Whose volume somebody looks at. Whoever leaves takes his volume along, and etcd adds nobody beside one that is down.
pub(super) fn holds(cluster: &Cluster<'_>) -> Option<Waiting> {
    let (desired, observed) = (cluster.desired, cluster.observed);
    let mut members = cluster.members.iter();
    let (ordinal, _) = members.find(|(ordinal, member)| {
        is_wanted(desired, **ordinal, member.id) && is_told(desired, observed, **ordinal)
    })?;
    let is_resized = cluster.voter_count() != desired.size;
    Some(Waiting::Fenced { member: desired.identity.member(*ordinal), is_resized })
}

/// Starts one that is to run again. The kubelet would wait for minutes before it looks at the new file.
pub(super) fn release(desired: &Desired, observed: &Observed) -> Option<Action> {
    let (ordinal, _) = observed.pods.iter().find(|(ordinal, pod)| {
        has_stopped(pod) && !pod.terminating && !is_told(desired, observed, **ordinal)
    })?;
    replace::restart(observed, *ordinal, Restart::Released)
}

/// Whether somebody is stopped, by what the members' files say.
pub(super) fn is_anybody(desired: &Desired, observed: &Observed) -> bool {
    let files = observed.config.iter().flatten();
    files.into_iter().any(|(_, file)| member_config::is_stopped(file)) && !desired.fenced.is_empty()
}

fn may_stop(cluster: &Cluster<'_>, ordinal: u32, member: &Member) -> Result<(), String> {
    let (desired, observed) = (cluster.desired, cluster.observed);
    if member.learner {
        return Err("it has yet to get the data".to_owned());
    }
    if is_told(desired, observed, ordinal) && !serves(observed, ordinal) {
        return Ok(());
    }
    if cluster.is_changing() {
        return Err("members are being added or removed".to_owned());
    }
    cluster.gate.stop(member.id).map_err(|refusal| refusal.to_string())
}

/// Whether etcd has started in it. A stopped one is started again and again, and ends within a moment.
fn serves(observed: &Observed, ordinal: u32) -> bool {
    let pod = observed.pods.get(&ordinal).filter(|pod| pod.running && !pod.terminating);
    pod.is_some_and(|pod| pod.joined || observed.answer_of(ordinal).is_some())
}

fn has_stopped(pod: &PodView) -> bool {
    !pod.running && damage::words(pod) == Some(LastWords::Fenced)
}

/// Whether the file that a new pod reads has its member stopped.
pub(super) fn is_told(desired: &Desired, observed: &Observed, ordinal: u32) -> bool {
    let name = member_config::file_name(&desired.identity, ordinal);
    let file = observed.config.as_ref().and_then(|files| files.get(&name));
    file.is_some_and(|file| member_config::is_stopped(file))
}

fn is_wanted(desired: &Desired, ordinal: u32, id: u64) -> bool {
    let mut names = desired.fenced.iter().map(|name| parse(desired, name));
    names.any(|(named, with)| named == Some(ordinal) && with.is_none_or(|with| with == id))
}

/// `demo-1`, or only `1`; with the ID of the member behind a slash it is for that one alone, and not for whoever comes after.
fn parse(desired: &Desired, name: &str) -> (Option<u32>, Option<u64>) {
    let (name, id) = name.split_once('/').map_or((name, None), |(name, id)| (name, Some(id)));
    let ordinal = desired.identity.ordinal_of_name(name).or_else(|| name.parse().ok());
    (ordinal, id.map(|id| u64::from_str_radix(id, 16).unwrap_or_default()))
}

//! Stops the members that the user lists in the `fenced` annotation, so that the user can inspect their data or node.
//!
//! Invariants: a member is not stopped if quorum depends on it. A fenced member starts again only when the user removes
//! it from the annotation. The member's volume is never changed: a line in its configuration file makes etcd exit
//! before opening the data, and the cluster is not resized while a member is fenced.

use std::collections::BTreeMap;

use super::restart;
use crate::{
    api::FENCED_ANNOTATION,
    etcd::{Member, exit_cause::ExitCause},
    observe::{Observed, PodView, parse_member_id},
    plan::{
        Action, ClusterWithKnownMembers, RestartReason, TooFewHealthyVotersError, Waiting,
        membership::{data_loss, steps},
        outcome::PlannerRuleOutcome,
    },
    resources::member_config,
    validate::Desired,
};

type MemberConfigFiles = BTreeMap<String, String>;

/// Adds a line that makes etcd exit at startup to the configuration file of each member that the user has fenced (asked
/// to keep stopped). Skips members that cannot be stopped safely.
pub(in crate::plan) fn add_fences_to_config_files(
    cluster: &ClusterWithKnownMembers<'_>,
    mut files: MemberConfigFiles,
) -> MemberConfigFiles {
    for (ordinal, member) in &cluster.members {
        let name = member_config::file_name(&cluster.desired.identity, *ordinal);
        if is_fence_requested(cluster.desired, *ordinal, member.id)
            && check_can_fence_member(cluster, *ordinal, member).is_ok()
            && let Some(file) = files.get_mut(&name)
        {
            *file = member_config::config_with_startup_blocked(file);
        }
    }
    files
}

/// Returns `updated`, a member's rewritten etcd configuration file, with the fence carried over from the `live` file.
///
/// A fence is a line that makes etcd exit, so that the member stays stopped during an outage. The fence is carried over
/// only if the `fenced` annotation still lists the member.
pub(in crate::plan) fn config_with_fence_preserved(
    desired: &Desired,
    ordinal: u32,
    live: &str,
    updated: String,
) -> String {
    let id = member_config::member_id(live).unwrap_or_default();
    let stays = member_config::is_startup_blocked(live) && is_fence_requested(desired, ordinal, id);
    if stays { member_config::config_with_startup_blocked(&updated) } else { updated }
}

/// Stops the next member in the `fenced` annotation, by restarting it with a configuration that makes etcd exit. A
/// leader transfers leadership first.
pub(in crate::plan) fn stop_next_fenced_member(
    cluster: &ClusterWithKnownMembers<'_>,
) -> PlannerRuleOutcome {
    let (desired, observed) = (cluster.desired, cluster.observed);
    let mut waiting = None;
    for name in &desired.fenced {
        let (ordinal, member) = match find_member_to_fence(cluster, name) {
            Ok(found) => found,
            Err(why) => {
                waiting = waiting.or(Some(Waiting::NotFenced { member: name.clone(), why }));
                continue;
            }
        };
        if !is_etcd_serving(observed, ordinal)
            || !is_member_fenced_in_config(desired, observed, ordinal)
        {
            continue;
        }
        let leads = observed.leader() == Some(member.id);
        let handover =
            leads.then(|| steps::leadership_transfer_action(cluster, ordinal, member.id)).flatten();
        let stop = || restart::action_to_restart_pod(observed, ordinal, RestartReason::Fenced);
        if let Some(action) = handover.or_else(stop) {
            return PlannerRuleOutcome::Act(action);
        }
    }
    waiting.map_or(PlannerRuleOutcome::Settled, PlannerRuleOutcome::Wait)
}

fn find_member_to_fence<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
    fence_entry: &str,
) -> Result<(u32, &'a Member), String> {
    let (ordinal, id) = parse_fenced_ordinal_and_member_id(cluster.desired, fence_entry);
    let member = ordinal.and_then(|it| Some((it, *cluster.members.get(&it)?)));
    let (ordinal, member) =
        member.ok_or("the operator runs no such member. Correct the annotation")?;
    if id == Some(INVALID_MEMBER_ID) {
        return Err(
            "the text after the slash is not a hexadecimal member ID. Write NAME or NAME/ID"
                .to_owned(),
        );
    }
    if id.is_some_and(|id| id != member.id) {
        return Err(
            "the member has a different ID. Either the ID in the annotation is mistyped, or \
            the member has been replaced. Update or remove that ID"
                .to_owned(),
        );
    }
    check_can_fence_member(cluster, ordinal, member).map(|()| (ordinal, member))
}

/// Returns a reason to postpone scaling while a member is fenced (stopped by annotation). Removing that member would
/// delete its volume, and etcd rejects new members while a voter is down.
pub(in crate::plan) fn why_fence_delays_scaling(
    cluster: &ClusterWithKnownMembers<'_>,
) -> Option<Waiting> {
    let is_resized = cluster.voter_count() != cluster.desired.size;
    Some(Waiting::Fenced { member: name_of_fenced_member(cluster)?, is_resized })
}

/// Returns the reason to wait when `step` would put quorum at risk. Names a fenced voter, because only the user can
/// make it healthy again.
pub(in crate::plan) fn quorum_at_risk(
    cluster: &ClusterWithKnownMembers<'_>,
    step: String,
    refusal: TooFewHealthyVotersError,
) -> Waiting {
    let step = match name_of_fenced_member(cluster) {
        Some(member) => {
            format!("{step} while the annotation {FENCED_ANNOTATION} keeps {member} stopped")
        }
        None => step,
    };
    Waiting::QuorumAtRisk { step, refusal }
}

fn name_of_fenced_member(cluster: &ClusterWithKnownMembers<'_>) -> Option<String> {
    let (desired, observed) = (cluster.desired, cluster.observed);
    let (ordinal, _) = cluster.members.iter().find(|(ordinal, member)| {
        is_fence_requested(desired, **ordinal, member.id)
            && is_member_fenced_in_config(desired, observed, **ordinal)
    })?;
    Some(desired.identity.member_name(*ordinal))
}

/// Restarts the pod of a member that the user has unfenced (allowed to run again). Without a restart, etcd would stay
/// down for minutes, until the kubelet refreshes the mounted configuration file.
pub(in crate::plan) fn restart_unfenced_member(
    desired: &Desired,
    observed: &Observed,
) -> Option<Action> {
    let (ordinal, _) = observed.pods.iter().find(|(ordinal, pod)| {
        has_exited_due_to_fence(pod)
            && !pod.terminating
            && !is_member_fenced_in_config(desired, observed, **ordinal)
            // The member may have started before the kubelet has reported it.
            && observed.status_response_by_ordinal(**ordinal).is_none()
    })?;
    restart::action_to_restart_pod(observed, *ordinal, RestartReason::Released)
}

pub(in crate::plan) fn is_any_member_fenced(desired: &Desired, observed: &Observed) -> bool {
    let mut listed =
        desired.fenced.iter().filter_map(|it| parse_fenced_ordinal_and_member_id(desired, it).0);
    listed.any(|it| {
        observed.claims.contains_key(&it) && is_member_fenced_in_config(desired, observed, it)
    })
}

fn check_can_fence_member(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    member: &Member,
) -> Result<(), String> {
    let (desired, observed) = (cluster.desired, cluster.observed);
    if member.learner {
        return Err("the member is still a learner. The operator stops only voters, so it waits \
            until the member is promoted"
            .to_owned());
    }
    if is_member_fenced_in_config(desired, observed, ordinal) && !is_etcd_serving(observed, ordinal)
    {
        return Ok(());
    }
    if cluster.is_change_in_progress() {
        return Err("members are being added or removed. The operator waits until that has \
            finished"
            .to_owned());
    }
    cluster
        .gate
        .check_indefinite_stop(member.id)
        .map_err(|why| format!("that is not safe, because {why}"))
}

/// Whether etcd has finished starting in the pod. A running container does not prove that, because a fenced member's
/// container runs briefly each time the kubelet restarts it.
fn is_etcd_serving(observed: &Observed, ordinal: u32) -> bool {
    let pod = observed.pods.get(&ordinal).filter(|pod| pod.running && !pod.terminating);
    pod.is_some_and(|pod| pod.joined || observed.status_response_by_ordinal(ordinal).is_some())
}

fn has_exited_due_to_fence(pod: &PodView) -> bool {
    !pod.running && data_loss::last_exit_cause(pod) == Some(ExitCause::Fenced)
}

pub(in crate::plan) fn is_member_fenced_in_config(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> bool {
    let name = member_config::file_name(&desired.identity, ordinal);
    let file = observed.config.as_ref().and_then(|files| files.get(&name));
    if let Some(file) = file {
        return member_config::is_startup_blocked(file);
    }
    // Losing the ConfigMap must not lift the fence of a stopped member.
    let is_listed =
        |entry: &String| parse_fenced_ordinal_and_member_id(desired, entry).0 == Some(ordinal);
    desired.fenced.iter().any(is_listed) && !is_etcd_serving(observed, ordinal)
}

pub(crate) fn is_fence_requested(desired: &Desired, ordinal: u32, id: u64) -> bool {
    let mut names =
        desired.fenced.iter().map(|name| parse_fenced_ordinal_and_member_id(desired, name));
    names.any(|(named, with)| named == Some(ordinal) && with.is_none_or(|with| with == id))
}

/// Stands in for a malformed member ID in the `fenced` annotation. Raft never assigns it, so it matches no member.
const INVALID_MEMBER_ID: u64 = 0;

/// Parses an entry of the `fenced` annotation into an ordinal and a member ID. The entry is `demo-1` or `1`, optionally
/// followed by `/ID` so that it does not match a later member with that ordinal.
fn parse_fenced_ordinal_and_member_id(
    desired: &Desired,
    fence_entry: &str,
) -> (Option<u32>, Option<u64>) {
    let (name, id) =
        fence_entry.split_once('/').map_or((fence_entry, None), |(name, id)| (name, Some(id)));
    let ordinal = desired.identity.ordinal_of_name(name).or_else(|| name.parse().ok());
    (ordinal, id.map(|id| parse_member_id(id).unwrap_or(INVALID_MEMBER_ID)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::FENCED_ANNOTATION, validate::validate};

    #[test]
    fn every_form_of_an_entry_fences_its_member() {
        for entry in ["demo-1", "1", "demo-1/b"] {
            let cluster = serde_json::from_value(serde_json::json!({
                "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {},
                "metadata": {"name": "demo", "namespace": "n", "uid": "u", "annotations": {FENCED_ANNOTATION: entry}},
            }));
            let desired = validate(&cluster.expect("a cluster"), "cluster.local").expect("a spec");
            assert_eq!(
                [0, 1].map(|it| is_fence_requested(&desired, it, 0xb)),
                [false, true],
                "{entry}"
            );
        }
    }
}

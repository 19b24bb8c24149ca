//! Plans an in-place restore: stops the members and replaces the cluster's data with a backup. [`restore`] writes the
//! data to the volume.
//!
//! Invariants: no member stops before the source is usable and the current data is backed up. The old data stays on the
//! volumes until the restored member serves, and permanently if the user skips that backup. Until then, removing the
//! annotation restarts the old cluster. The restored cluster has new IDs, so old members cannot rejoin it.

use jiff::{SignedDuration, Timestamp};

use super::{
    Plan, Question, Waiting, evacuate, fence, first_trouble, lost_restore, quorum, recover,
    refused_pod, restore, rollout::unavailable_since, take_back,
};
use crate::{
    api::BackupWaitReason::{
        EtcdutlMissing, MemberUnavailable, NoHealthyMember, RestoreSourceUnusable,
    },
    desired::RestoreSource,
    etcd::Member,
    identity::RESTORE_ANNOTATION,
    legacy,
    observe::{First, Membership, Observed, has_begun},
    validate::Desired,
};

/// Plans the next step of an in-place restore. `None` while the cluster keeps running normally.
pub(super) fn plan(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<Plan> {
    if desired.size == 0 || observed.status.cluster_id.is_none() {
        return None;
    }
    if successor(desired, observed).is_some() {
        // The next status write records the new cluster ID, which completes the restore.
        return Some(restore::waiting(None, None, false));
    }
    let lost = || lost_restore::await_request(desired, observed);
    if has_begun(&desired.identity, observed) {
        let reverted = take_back::plan(desired, observed);
        return reverted.or_else(lost).or_else(|| Some(start(desired, observed, now)));
    }
    if let Some(waiting) = lost() {
        return Some(waiting);
    }
    if let Membership::Known { cluster_id, .. } = &observed.membership
        && observed.status.cluster_id != Some(format!("{cluster_id:x}"))
    {
        // The restore is already complete, and the observed status is stale.
        return None;
    }
    let set = observed.stateful_set.as_ref();
    let runs = set.is_some_and(|set| set.replicas > 0);
    if let Some(view) = &observed.restore
        && observed.is_restore_source_unknown()
        && (!runs || is_between_clusters(desired, observed))
    {
        // Members that were stopped for the restore must not restart because of a transient API error.
        return Some(restore::waiting(None, view.source.clone().err(), false));
    }
    let source = approved(desired, observed)?;
    if runs {
        if source.unsaved
            && let Some(keep) = recover::keep_deleted(desired, observed, None)
        {
            return Some(Plan { action: Some(keep), ..restore::waiting(None, None, false) });
        }
        return Some(stop(desired, observed));
    }
    if let Some(trouble) = in_the_way(desired, observed) {
        let since = unavailable_since(&observed.status);
        let lasts = since.is_some_and(|since| now.duration_since(since) >= STOPS_WITHIN);
        return Some(with_way_back(restore::waiting(None, Some(trouble), lasts)));
    }
    if source.unsaved
        && let Some(keep) = recover::set_aside(desired, observed, 0)
    {
        return Some(Plan { action: Some(keep), ..restore::waiting(None, None, false) });
    }
    let claim = observed.claims.get(&0).filter(|it| !it.terminating);
    let replaces = source.replaces.as_ref();
    let is_there = claim.is_some_and(|claim| restore::has(claim, &source.backup, replaces));
    let pod = observed.restore.as_ref()?.pod.as_ref();
    Some(with_way_back(match (pod, is_there) {
        (Some(pod), true) => restore::tidy(pod, now),
        (Some(pod), false) => restore::follow(pod, observed, now),
        (None, true) => start(desired, observed, now),
        (None, false) => restore::again(Some(restore::Restoring::Fetch), observed),
    }))
}

/// Whether the configuration names the restored member, and that member does not serve.
fn is_between_clusters(desired: &Desired, observed: &Observed) -> bool {
    lost_restore::started_ids(desired, observed).is_some() && !observed.membership.is_confirmed()
}

/// Stops all members. After a failed start, the old configuration comes back, so that the user can still withdraw the request.
fn stop(desired: &Desired, observed: &Observed) -> Plan {
    let is_retry = is_between_clusters(desired, observed);
    let config = Some(recover::recorded(desired, observed)).filter(|it| is_retry && !it.is_empty());
    Plan { config, replicas: Some(0), ..restore::waiting(None, None, false) }
}

/// Returns the precondition to confirm before a serving cluster stops for a restore. The caches may not show a deleted
/// PVC yet.
pub(crate) fn asked_before_restore(plan: &Plan, observed: &Observed) -> Option<Question> {
    let stops = plan.replicas == Some(0) && matches!(plan.waiting, Some(Waiting::Restoring { .. }));
    (stops && observed.membership.is_confirmed()).then_some(Question::MayStop)
}

/// Pods that take longer than this to stop are reported as a fault.
const STOPS_WITHIN: SignedDuration = SignedDuration::from_mins(5);

/// Advice appended when the restored member fails to start.
const WAY_ON: &str = "; fix the spec and the pod will be recreated";

/// Appends to a fault message how to abort the restore and restart the old cluster.
fn with_way_back(mut plan: Plan) -> Plan {
    if let Some(Waiting::Restoring { trouble: Some(trouble), fault: true }) = &mut plan.waiting {
        trouble.push_str("; to have the cluster start as it was, remove the annotation ");
        trouble.push_str(RESTORE_ANNOTATION);
    }
    plan
}

fn start(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    let refused = || refused_pod(desired, observed).map(|it| it.to_string());
    let trouble = first_trouble(desired, observed).or_else(refused);
    let created = observed.pods.get(&0).and_then(|pod| pod.created);
    let is_late = created.is_none_or(|it| now.duration_since(it) >= restore::STARTS_WITHIN);
    let fault = trouble.is_some() && is_late && take_back::does_not_start(observed);
    let way_on = if fault { WAY_ON } else { "" };
    let trouble = trouble.map(|trouble| format!("{trouble}{way_on}"));
    with_way_back(Plan {
        waiting: Some(Waiting::Restoring { trouble, fault }),
        ..restore::start(desired, observed)
    })
}

/// Returns the source of the restore once the members may be stopped for it.
pub(super) fn approved<'a>(desired: &Desired, observed: &'a Observed) -> Option<&'a RestoreSource> {
    let view = observed.restore.as_ref()?;
    let source = view.source.as_ref().ok()?;
    let is_for_this = source.replaces.is_some() && source.replaces == observed.status.cluster_id;
    let may = view.first == First::Done && unfit(desired, observed, source).is_none();
    (is_for_this && may).then_some(source)
}

/// Returns why the restore cannot proceed, if anything blocks it. Some checks apply only while members run, because
/// restarting stopped members would not help.
fn unfit(desired: &Desired, observed: &Observed, source: &RestoreSource) -> Option<String> {
    let runs = observed.stateful_set.as_ref().is_some_and(|set| set.replicas > 0);
    let refused = observed.refused_write.as_ref().filter(|_| runs);
    let refused =
        || refused.map(|(what, why)| format!("Kubernetes rejected the request to {what}: {why}"));
    let is_other = |it: &Member| desired.identity.ordinal_of_member(&it.peer_urls).is_none();
    let has_others = match observed.membership.members() {
        Some(members) => members.iter().any(is_other),
        None => observed.others_vote(&desired.identity),
    };
    if runs && fence::is_anybody(desired, observed) {
        let why = "a member is fenced by the annotation etcd.etcd.io/fenced, and the restore would \
             change its volume: remove the annotation first";
        return Some(why.to_owned());
    }
    let serves = runs && observed.membership.is_confirmed();
    if let Some(member) = evacuate::going(desired, observed).filter(|_| serves) {
        return Some(format!(
            "the PVC of {member} was deleted, and stopping its pod would delete its data: the member is replaced first"
        ));
    }
    if has_others {
        let why = "the cluster has external members, which would keep serving the old data: remove \
             them first";
        return Some(why.to_owned());
    }
    restore::lacks_room(desired, observed, source).or_else(refused)
}

/// Advice appended while the pre-restore backup may be running.
const STOP_WRITING: &str =
    "; stop all writes: anything written after the snapshot is taken will be lost";

/// Returns why a requested in-place restore has not started yet.
pub(super) fn pending(desired: &Desired, observed: &Observed) -> Option<Waiting> {
    observed.status.cluster_id.as_ref()?;
    let view = observed.restore.as_ref().filter(|_| desired.size > 0)?;
    let refused = match &view.source {
        Err(why) => Some(why.clone()),
        Ok(source) => unfit(desired, observed, source),
    };
    if let Some(why) = refused {
        return Some(Waiting::RestorePending { why, fault: !observed.is_restore_source_unknown() });
    }
    let (why, fault) = match &view.first {
        First::Done => return None,
        First::Make(name) => (
            format!("EtcdBackup {name} of the current data must complete first{STOP_WRITING}"),
            false,
        ),
        First::Awaited { name, message, failed } => {
            let state = if *failed { "has failed" } else { "must complete first" };
            let reason = observed.restore_request.as_ref().and_then(|it| it.backup_reason);
            let reason = reason.or(message.as_deref().map(legacy::backup_wait_reason));
            if let (Some(RestoreSourceUnusable), Some(why)) = (reason, message) {
                return Some(Waiting::RestorePending { why: why.clone(), fault: true });
            }
            let cannot = reason == Some(EtcdutlMissing);
            // Suggest `/anyway` only for unhealthy members. An image or store problem would also fail the restore, with
            // all members stopped.
            let advice = match matches!(reason, Some(MemberUnavailable | NoHealthyMember)) {
                true => "; to skip this backup, append /anyway to the annotation",
                false => "",
            };
            let why = message.as_ref().map(|message| format!(" ({message}){advice}"));
            let why = why.unwrap_or_else(|| STOP_WRITING.to_owned());
            (format!("EtcdBackup {name} of the current data {state}{why}"), *failed || cannot)
        }
    };
    Some(Waiting::RestorePending { why, fault })
}

/// Returns the ID of the restored cluster once it serves, while the status still has the old ID.
pub(crate) fn successor(desired: &Desired, observed: &Observed) -> Option<u64> {
    let Membership::Known { cluster_id, .. } = &observed.membership else {
        return None;
    };
    let (expected, _) = lost_restore::started_ids(desired, observed)?;
    (*cluster_id == expected).then_some(expected)
}

/// Describes a remaining pod that blocks the restore. Pods stuck terminating on a lost node are ignored if they are no
/// majority and do not include member 0, whose volume receives the backup.
fn in_the_way(desired: &Desired, observed: &Observed) -> Option<String> {
    let voters = observed.status.members.iter().filter(|it| !it.learner);
    let few = observed.pods.len() < quorum(voters.count());
    let mut pods = observed.pods.iter();
    let found = pods.find(|(ordinal, pod)| **ordinal == 0 || !few || !pod.terminating);
    found.map(|(ordinal, pod)| {
        let (name, node) = (desired.identity.member(*ordinal), pod.node.as_ref());
        let from = node.map(|node| format!(" from node {node}"));
        format!("waiting for pod {name} to be deleted{}", from.unwrap_or_default())
    })
}

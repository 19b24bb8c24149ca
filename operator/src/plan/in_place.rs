//! A backup in place of what a cluster has.
//!
//! Owns: when the members make room for it, and when the cluster has become another one.
//! Always holds: nobody is stopped before the backup can be used and there is one of what is there. Each member's
//! data stays on its volume until the first one serves with that of the backup, and for good where the user goes
//! without a backup of it. Until that one runs, taking the word back starts the cluster as it was. The new one
//! has IDs of its own, so whoever comes back later from the old one finds no way in.
//! Deliberately does not know: how data gets onto a volume; see [`restore`].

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

/// What to do for it. None while the cluster goes on as it is.
pub(super) fn plan(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<Plan> {
    if desired.size == 0 || observed.status.cluster_id.is_none() {
        return None;
    }
    if successor(desired, observed).is_some() {
        // The status names it next, and from then on it is a cluster like any other.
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
        // It has made room already, and the status that was seen is an old one.
        return None;
    }
    let set = observed.stateful_set.as_ref();
    let runs = set.is_some_and(|set| set.replicas > 0);
    if let Some(view) = &observed.restore
        && observed.is_restore_source_unknown()
        && (!runs || is_between_clusters(desired, observed))
    {
        // Whoever has stopped for a backup does not start for a question without an answer.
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

/// The precondition that the API server confirms before a serving cluster stops for a restore: the caches may not show a deleted PVC yet.
pub(crate) fn asked_before_restore(plan: &Plan, observed: &Observed) -> Option<Question> {
    let stops = plan.replicas == Some(0) && matches!(plan.waiting, Some(Waiting::Restoring { .. }));
    (stops && observed.membership.is_confirmed()).then_some(Question::MayStop)
}

/// Members that take longer to stop have a problem, or their nodes have.
const STOPS_WITHIN: SignedDuration = SignedDuration::from_mins(5);

/// What is told of a first member that does not start.
const WAY_ON: &str = "; what the spec lacks can be changed, and its pod is made anew";

/// All members are stopped: whoever reads of a fault is told how they start again.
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

/// The backup for which members may be stopped.
pub(super) fn approved<'a>(desired: &Desired, observed: &'a Observed) -> Option<&'a RestoreSource> {
    let view = observed.restore.as_ref()?;
    let source = view.source.as_ref().ok()?;
    let is_for_this = source.replaces.is_some() && source.replaces == observed.status.cluster_id;
    let may = view.first == First::Done && unfit(desired, observed, source).is_none();
    (is_for_this && may).then_some(source)
}

/// Why the backup would not get onto a volume. Members that have stopped for it gain nothing by starting again.
fn unfit(desired: &Desired, observed: &Observed, source: &RestoreSource) -> Option<String> {
    let runs = observed.stateful_set.as_ref().is_some_and(|set| set.replicas > 0);
    let refused = observed.refused_write.as_ref().filter(|_| runs);
    let refused = || refused.map(|(what, why)| format!("Kubernetes refuses to {what}: {why}"));
    let is_other = |it: &Member| desired.identity.ordinal_of_member(&it.peer_urls).is_none();
    let has_others = match observed.membership.members() {
        Some(members) => members.iter().any(is_other),
        None => observed.others_vote(&desired.identity),
    };
    if runs && fence::is_anybody(desired, observed) {
        let why = "a member is stopped by the annotation etcd.etcd.io/fenced, and its volume would not stay as it is: remove the annotation first";
        return Some(why.to_owned());
    }
    let serves = runs && observed.membership.is_confirmed();
    if let Some(member) = evacuate::going(desired, observed).filter(|_| serves) {
        return Some(format!(
            "the PVC of {member} was deleted, and stopping its pod would delete its data: the member is replaced first"
        ));
    }
    if has_others {
        let why = "the cluster has members that somebody else runs, which would go on as they are: remove them first";
        return Some(why.to_owned());
    }
    restore::lacks_room(desired, observed, source).or_else(refused)
}

/// What is told while a snapshot may be on its way.
const STOP_WRITING: &str =
    "; stop whoever writes: what is written once it has been read is in no backup";

/// Why a cluster goes on although the user wants it to make room.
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
        First::Make(name) => {
            (format!("EtcdBackup {name} of what is there comes first{STOP_WRITING}"), false)
        }
        First::Awaited { name, message, failed } => {
            let state = if *failed { "has failed" } else { "comes first" };
            let reason = observed.restore_request.as_ref().and_then(|it| it.backup_reason);
            let reason = reason.or(message.as_deref().map(legacy::backup_wait_reason));
            if let (Some(RestoreSourceUnusable), Some(why)) = (reason, message) {
                return Some(Waiting::RestorePending { why: why.clone(), fault: true });
            }
            let cannot = reason == Some(EtcdutlMissing);
            // Whatever else is in the way, an image or the store, is in the way of the restore too: to go without would end
            // there, with all members stopped.
            let advice = match matches!(reason, Some(MemberUnavailable | NoHealthyMember)) {
                true => "; end the annotation with /anyway to go without",
                false => "",
            };
            let why = message.as_ref().map(|message| format!(" ({message}){advice}"));
            let why = why.unwrap_or_else(|| STOP_WRITING.to_owned());
            (format!("EtcdBackup {name} of what is there {state}{why}"), *failed || cannot)
        }
    };
    Some(Waiting::RestorePending { why, fault })
}

/// ID of the cluster that has taken the place of the one in the status, once it serves.
pub(crate) fn successor(desired: &Desired, observed: &Observed) -> Option<u64> {
    let Membership::Known { cluster_id, .. } = &observed.membership else {
        return None;
    };
    let (expected, _) = lost_restore::started_ids(desired, observed)?;
    (*cluster_id == expected).then_some(expected)
}

/// Which pod is left, in words. On a node that is lost they stay, and do no harm as long as they are no majority and do
/// not have the volume that the backup goes to.
fn in_the_way(desired: &Desired, observed: &Observed) -> Option<String> {
    let voters = observed.status.members.iter().filter(|it| !it.learner);
    let few = observed.pods.len() < quorum(voters.count());
    let mut pods = observed.pods.iter();
    let found = pods.find(|(ordinal, pod)| **ordinal == 0 || !few || !pod.terminating);
    found.map(|(ordinal, pod)| {
        let (name, node) = (desired.identity.member(*ordinal), pod.node.as_ref());
        let from = node.map(|node| format!(" from node {node}"));
        format!("once pod {name} is gone{}", from.unwrap_or_default())
    })
}

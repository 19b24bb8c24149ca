//! Plans an in-place restore, which stops the members and replaces their data with a backup (written by [`restore`]).
//!
//! Invariants:
//! - No member stops until the backup is known to be usable and the current data is backed up. While they serve, none
//!   stops before the [preparation](super::preparation) is done, or if the restore pod would be rejected or find no node.
//! - The old data stays on the volumes until the restored member serves. Until then, removing the `restore` annotation
//!   restarts the old cluster. If the user chose not to back up the old data, that data stays on the volumes for good.
//! - The restored cluster has new IDs, so old members cannot rejoin it.

use jiff::{SignedDuration, Timestamp};

use super::{abort, lost_data, markers, preparation::unfinished_preparation};
use crate::{
    api::{
        BackupWaitReason::{
            EtcdutlMissing, MemberUnavailable, NoHealthyMember, RestoreSourceUnusable,
        },
        legacy_messages::{self, ABORT_RESTORE_HINT},
    },
    cluster::{desired::RestoreSource, identity::RESTORE_ANNOTATION},
    etcd::{Member, MemberStatusResponse},
    observe::{
        DroppedMemberDataRetention, Membership, Observed, PreRestoreBackupProgress,
        VolumeReachability, has_member_0_been_restored,
    },
    plan::{
        Plan, Task, Waiting, describe_first_pod_problem,
        membership::deleted_claim,
        pods::fence,
        quorum_size,
        recovery::{quorum_loss, recover},
        restore,
        text::trim_full_stop,
        wait_reason_for_rejected_pod,
    },
    validate::Desired,
};

/// Plans the next step of an in-place restore. `None` while the cluster keeps running normally.
pub(in crate::plan) fn plan_in_place_restore(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Plan> {
    if desired.size == 0 || observed.status.cluster_id.is_none() {
        return None;
    }
    let restoring = || restore::plan_for_restore_in_progress(None, None, false);
    if unrecorded_cluster_id_after_restore(desired, observed).is_some() {
        // The next status write records the new cluster ID, which completes the restore.
        return Some(restoring());
    }
    let lost = || lost_data::wait_for_restore_retry_request(desired, observed);
    if has_member_0_been_restored(&desired.identity, observed) {
        let reverted = abort::plan_restore_abort(desired, observed);
        let start = || start_restored_member(desired, observed, now);
        return Some(reverted.or_else(lost).unwrap_or_else(start));
    }
    if let Some(waiting) = lost() {
        return Some(force_delete_first_pod(desired, observed, now).unwrap_or(waiting));
    }
    if let Membership::Known { cluster_id, .. } = &observed.membership
        && !observed.is_recorded_cluster_id(*cluster_id)
    {
        // The restore is already complete, and the observed status is stale.
        return None;
    }
    let runs = observed.stateful_set_replicas() > 0;
    if let Some(view) = &observed.restore
        && observed.is_restore_source_unknown()
        && (!runs || is_waiting_for_restored_member(desired, observed))
    {
        // Members that were stopped for the restore must not restart because of a transient API error.
        return Some(restore::plan_for_restore_in_progress(None, view.source.clone().err(), false));
    }
    let source = backup_to_restore_if_ready(desired, observed)?;
    if unfinished_preparation(desired, observed, now).is_some() {
        return None;
    }
    if runs {
        // Needed even after a safety backup, because the members may have accepted writes since its snapshot.
        if let Some(keep) = recover::retain_volume_of_deleted_pvc(desired, observed, None) {
            return Some(Plan { action: Some(keep), ..restoring() });
        }
        return Some(stop_all_members(desired, observed));
    }
    if let Some(blocked) = plan_for_blocking_pod(desired, observed, now) {
        return Some(blocked);
    }
    if source.unsaved
        && let Some(keep) = recover::retain_non_survivor_volumes(desired, observed, 0)
    {
        return Some(Plan { action: Some(keep), ..restoring() });
    }
    let plan = plan_restore_onto_first_volume(desired, observed, source, now)?;
    Some(with_lost_volume_hint(with_abort_hint(plan), desired, observed))
}

/// Plans the next step of writing the backup to the volume of member 0, once all members have stopped.
fn plan_restore_onto_first_volume(
    desired: &Desired,
    observed: &Observed,
    source: &RestoreSource,
    now: Timestamp,
) -> Option<Plan> {
    let claim = observed.claims.get(&0).filter(|it| !it.terminating);
    let replaces = source.replaces.as_ref();
    let is_restored = claim.is_some_and(|claim| {
        restore::is_backup_restored_onto_claim(claim, &source.backup, replaces)
    });
    let pod = observed.restore.as_ref()?.pod.as_ref();
    if let Some(deletion) = restore::plan_to_replace_unusable_claim(desired, observed, now) {
        return Some(deletion);
    }
    Some(match (pod, is_restored) {
        (Some(pod), true) => restore::delete_restore_pod(pod, observed, now),
        (Some(pod), false) if observed.must_restore_pod_run_again() => {
            restore::delete_restore_pod(pod, observed, now)
        }
        (Some(pod), false) => restore::plan_from_restore_pod_state(pod, observed, now),
        (None, true) if markers::are_markers_awaited(observed, now) => {
            restore::plan_for_restore_in_progress(None, None, false)
        }
        (None, true) => start_restored_member(desired, observed, now),
        (None, false) => {
            restore::plan_waiting_for_next_attempt(Some(restore::RestoreStep::Fetch), observed)
        }
    })
}

/// Whether an in-place restore has configured member 0 to run on the restored data, but there is no quorum yet.
fn is_waiting_for_restored_member(desired: &Desired, observed: &Observed) -> bool {
    lost_data::restored_cluster_and_member_id_in_config(desired, observed).is_some()
        && !observed.membership.is_quorum_confirmed()
}

fn stop_all_members(desired: &Desired, observed: &Observed) -> Plan {
    // If an earlier attempt failed to start the restored member, put back the old cluster's configuration files. The
    // user can then still cancel the restore.
    let is_retry = is_waiting_for_restored_member(desired, observed);
    let config = Some(recover::voter_config_files_from_status(desired, observed))
        .filter(|it| is_retry && !it.is_empty());
    Plan { config, replicas: Some(0), ..restore::plan_for_restore_in_progress(None, None, false) }
}

/// How long member pods may take to stop for an in-place restore before the status reports a problem.
const POD_STOP_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

const FIX_SPEC_HINT: &str = ". If the cause is in the EtcdCluster's spec, fix the spec, and the \
    operator will recreate the member's pod";

fn with_abort_hint(mut plan: Plan) -> Plan {
    if let Some(Waiting::Restoring { trouble: Some(problem), fault: true, .. }) = &mut plan.waiting
    {
        *problem = format!("{}{ABORT_RESTORE_HINT}{RESTORE_ANNOTATION}", trim_full_stop(problem));
    }
    plan
}

/// Advises deleting member 0's PVC if no node can mount its volume any more. The advice stays out of
/// `restore_failure`, which the next attempt repeats when a new PVC has the same name.
fn with_lost_volume_hint(mut plan: Plan, desired: &Desired, observed: &Observed) -> Plan {
    let claim = observed.claims.get(&0).filter(|it| !it.terminating);
    if claim.is_some_and(|it| it.home == VolumeReachability::Gone)
        && let Some(Waiting::Restoring { trouble: Some(problem), fault: true, .. }) =
            &mut plan.waiting
    {
        let (name, namespace) = (desired.identity.pvc_name(0), &desired.identity.namespace);
        *problem = format!(
            "{problem}. The restore needs PVC {name}, but its volume or the volume's node no \
             longer exists. Only if that loss is permanent, run `kubectl delete pvc {name} -n \
             {namespace}` once, while this message is shown. This deletes the volume's data, and \
             the restore continues on a new volume"
        );
    }
    plan
}

fn start_restored_member(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    let refused = || wait_reason_for_rejected_pod(desired, observed).map(|it| it.to_string());
    let problem = describe_first_pod_problem(desired, observed).or_else(refused);
    let created = observed.pods.get(&0).and_then(|pod| pod.created);
    let is_late = created.is_none_or(|it| now.duration_since(it) >= restore::POD_START_TIMEOUT);
    let fault = problem.is_some() && is_late && abort::is_first_member_failing(observed);
    let hint = if fault { FIX_SPEC_HINT } else { "" };
    let problem = problem.map(|problem| format!("{problem}{hint}"));
    with_abort_hint(Plan {
        waiting: Some(Waiting::Restoring { trouble: problem, fault, is_cancelled: false }),
        ..restore::plan_first_member_start(desired, observed)
    })
}

/// Returns the backup to restore if the in-place restore is ready to stop the members. It is ready once the pre-restore
/// backup is done and nothing else blocks it.
pub(in crate::plan) fn backup_to_restore_if_ready<'a>(
    desired: &Desired,
    observed: &'a Observed,
) -> Option<&'a RestoreSource> {
    let view = observed.restore.as_ref()?;
    let source = view.source.as_ref().ok()?;
    let is_for_this = source.replaces.is_some() && source.replaces == observed.status.cluster_id;
    let may = view.first == PreRestoreBackupProgress::Done
        && why_restore_is_blocked(desired, observed, source).is_none();
    (is_for_this && may).then_some(source)
}

fn why_restore_is_blocked(
    desired: &Desired,
    observed: &Observed,
    source: &RestoreSource,
) -> Option<String> {
    // Some checks matter only while the members run. Blocking the restore after they have stopped would restart the old
    // cluster for no reason.
    let runs = observed.stateful_set_replicas() > 0;
    let refused = observed.refused_write.as_ref().filter(|_| runs);
    let refused =
        || refused.map(|(what, why)| format!("Kubernetes rejected the request to {what}: {why}"));
    let is_other = |it: &Member| desired.identity.ordinal_of_member(&it.peer_urls).is_none();
    let has_external = match observed.membership.members() {
        Some(members) => members.iter().any(is_other),
        None => observed.has_external_voters(&desired.identity),
    };
    if runs && fence::is_any_member_fenced(desired, observed) {
        let why = "a member is fenced (stopped on purpose), and the restore would change its \
            volume. First remove the annotation etcd.etcd.io/fenced";
        return Some(why.to_owned());
    }
    let serves = runs && observed.membership.is_quorum_confirmed();
    if serves && let Some(why) = why_deleted_pvc_blocks_restore(desired, observed) {
        return Some(why);
    }
    let is_placed_by_scheduler =
        observed.claims.get(&0).is_some_and(|it| it.selected_node.is_some());
    if serves && observed.is_backup_volume_elsewhere && !is_placed_by_scheduler {
        let why = "no node can mount both the backup PVC and the first member's volume, and a new \
            volume might be no nearer. Restore into a new cluster instead, with a StorageClass \
            that provisions volumes with volumeBindingMode: WaitForFirstConsumer";
        return Some(why.to_owned());
    }
    if has_external {
        let why = "the cluster has external members, which would keep serving the old data. \
             Remove those members first";
        return Some(why.to_owned());
    }
    let obstacle = || observed.restore_pod_obstacle.clone().filter(|_| serves);
    restore::why_backup_is_too_large(desired, observed, source).or_else(obstacle).or_else(refused)
}

fn why_deleted_pvc_blocks_restore(desired: &Desired, observed: &Observed) -> Option<String> {
    let member = deleted_claim::name_of_member_with_deleted_pvc(desired, observed)?;
    let mut deleted = observed.claims.values().filter(|it| it.terminating);
    let remedy = if !has_corrupt_alarm(observed) {
        "Keep the pod running. The operator must copy the data to a replacement member before a \
         restore can start"
    } else if deleted.any(|it| it.kept == Some(DroppedMemberDataRetention::Claim)) {
        "Save the data with `etcdctl snapshot save`. Only then delete the pod, which destroys the \
         member's data and unblocks the restore"
    } else {
        // The alarm blocks the replacement, so the restore retains the volume instead.
        return None;
    };
    Some(format!(
        "the PVC of {member} was deleted, so its data lasts only as long as the pod. {remedy}"
    ))
}

fn has_corrupt_alarm(observed: &Observed) -> bool {
    observed.all_reports().any(MemberStatusResponse::has_any_corrupt_alarm)
}

const STOP_WRITES_MESSAGE_SUFFIX: &str = ". Stop all writes now, because the restore will erase \
    any write that the safety backup misses";

fn describe_pre_restore_backup(name: &str) -> String {
    format!("the safety backup {name}, which lets you undo the restore,")
}

/// Returns the next task of the preparation, unless the restore is blocked.
pub(in crate::plan) fn task_to_prepare_restore(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Task> {
    let source = observed.restore.as_ref().filter(|_| desired.size > 0)?.source.as_ref().ok()?;
    let task = unfinished_preparation(desired, observed, now)?.task;
    task.filter(|_| why_restore_is_blocked(desired, observed, source).is_none())
}

pub(in crate::plan) fn pending_restore_wait_reason(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Waiting> {
    observed.status.cluster_id.as_ref()?;
    let view = observed.restore.as_ref().filter(|_| desired.size > 0)?;
    let refused = match &view.source {
        Err(why) => Some(why.clone()),
        Ok(source) => why_restore_is_blocked(desired, observed, source),
    };
    if let Some(why) = refused {
        return Some(Waiting::RestorePending { why, fault: !observed.is_restore_source_unknown() });
    }
    if let Some(preparation) = unfinished_preparation(desired, observed, now) {
        return Some(preparation.waiting);
    }
    let (why, fault) = match &view.first {
        PreRestoreBackupProgress::Done => return None,
        PreRestoreBackupProgress::Make(name) => {
            let backup = describe_pre_restore_backup(name);
            (format!("{backup} must complete first{STOP_WRITES_MESSAGE_SUFFIX}"), false)
        }
        PreRestoreBackupProgress::Awaited { name, message, failed } => {
            let state = if *failed { "has failed" } else { "is not complete yet" };
            let reason = observed.restore_request.as_ref().and_then(|it| it.backup_reason);
            let reason =
                reason.or(message.as_deref().map(legacy_messages::infer_backup_wait_reason));
            if let (Some(RestoreSourceUnusable), Some(why)) = (reason, message) {
                return Some(Waiting::RestorePending { why: why.clone(), fault: true });
            }
            let cannot = reason == Some(EtcdutlMissing);
            // Suggest `/anyway` only for unhealthy members. An image or store problem would also fail the restore, with
            // all members stopped.
            let advice = match matches!(reason, Some(MemberUnavailable | NoHealthyMember)) {
                true => {
                    ". To restore without a safety backup, append /anyway to the value of the \
                     annotation etcd.etcd.io/restore"
                }
                false => "",
            };
            let why = message.as_ref().map(|message| format!(". It reports \"{message}\"{advice}"));
            let why = why.unwrap_or_else(|| STOP_WRITES_MESSAGE_SUFFIX.to_owned());
            let backup = describe_pre_restore_backup(name);
            (format!("{backup} {state}{why}"), *failed || cannot)
        }
    };
    Some(Waiting::RestorePending { why, fault })
}

/// Returns the new cluster ID after an in-place restore, if etcd already reports that ID but the status does not.
pub(crate) fn unrecorded_cluster_id_after_restore(
    desired: &Desired,
    observed: &Observed,
) -> Option<u64> {
    let Membership::Known { cluster_id, .. } = &observed.membership else { return None };
    // The PVC identifies the restored cluster even if the ConfigMap was lost.
    let on_claim = || {
        let replaces = observed.claims.get(&0)?.replaces.as_ref()?;
        restore::restored_cluster_and_member_ids(desired, observed)
            .filter(|_| observed.status.cluster_id.as_ref() == Some(replaces))
    };
    let (expected, _) =
        lost_data::restored_cluster_and_member_id_in_config(desired, observed).or_else(on_claim)?;
    (*cluster_id == expected).then_some(expected)
}

/// Waits for the next pod that must be deleted before the restore can continue.
///
/// Pod 0 always blocks the restore, because the restore needs its volume. Other terminating pods block it only while
/// enough pods remain to form a quorum. After that they are ignored, because they may be stuck on a lost node.
fn plan_for_blocking_pod(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<Plan> {
    let voters = observed.status.members.iter().filter(|it| !it.learner);
    let few = observed.pods.len() < quorum_size(voters.count());
    let mut pods = observed.pods.iter();
    let (ordinal, pod) = pods.find(|(ordinal, pod)| **ordinal == 0 || !few || !pod.terminating)?;
    if few && let Some(deletion) = force_delete_first_pod(desired, observed, now) {
        return Some(deletion);
    }
    let name = desired.identity.member_name(*ordinal);
    let from = pod.node.as_ref().map(|node| format!(" from node {node}"));
    let mut problem = format!("waiting for pod {name} to be deleted{}", from.unwrap_or_default());
    if pod.node.is_some() && restore::is_deletion_overdue(pod.gone_by, now) {
        problem.push_str(". If that node has failed, shut it down and delete its Node");
    }
    let since = quorum_loss::unavailable_since(&observed.status);
    let lasts = since.is_some_and(|since| now.duration_since(since) >= POD_STOP_TIMEOUT);
    Some(with_abort_hint(restore::plan_for_restore_in_progress(None, Some(problem), lasts)))
}

/// Frees the name of pod 0, if that pod is stuck terminating and its PVC is gone.
fn force_delete_first_pod(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<Plan> {
    let pod = observed.pods.get(&0).filter(|it| restore::is_deletion_overdue(it.gone_by, now))?;
    let name = desired.identity.member_name(0);
    (!restore::has_first_volume(observed)).then(|| restore::force_delete_pod(name, &pod.uid))
}

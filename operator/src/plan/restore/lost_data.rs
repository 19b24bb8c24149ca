//! Handles a member that loses its restored data before an in-place restore is finished, that is, before the status
//! records the new cluster ID.
//!
//! The restore is not repeated automatically. The member may have accepted writes while the operator was down, and a
//! second restore would silently undo them. Instead, the user must request a retry. The request contains the creation
//! time of the member's pod. A retry recreates that pod, so each request works only once.

use jiff::Timestamp;

use crate::{
    cluster::desired::RestoreSource,
    observe::{Observed, PodView},
    plan::{
        Plan,
        membership::data_loss,
        recovery::{
            advice::{SAVE_DATA_FIRST_HINT, build_restore_approval_for_outage},
            quorum_loss::outage_start,
        },
        restore,
    },
    resources::{member_config, stateful_set::BACKUP_NAME_OF_DISCARDED_RESTORE},
    validate::Desired,
};

/// Returns a waiting plan if the restored data is lost and the user has not requested another attempt.
pub(in crate::plan) fn wait_for_restore_retry_request(
    desired: &Desired,
    observed: &Observed,
) -> Option<Plan> {
    let (source, pod) = backup_and_pod_if_restored_data_lost(desired, observed)?;
    let member = desired.identity.member_name(0);
    let is_claim_deleted = observed.claims.get(&0).is_some_and(|it| it.terminating);
    if is_claim_deleted && pod.is_some_and(PodView::is_running_and_not_deleted) {
        // The operator cannot reach the member, which may be serving from the only copy.
        let problem = format!("the operator cannot reach {member}, and {SAVE_DATA_FIRST_HINT}");
        return Some(restore::plan_for_restore_in_progress(None, Some(problem), true));
    }
    if is_restore_retry_requested(observed, pod) {
        return None;
    }
    let request = timestamp_required_to_retry_restore(observed, pod)
        .map(|time| build_restore_approval_for_outage(&source.backup, observed, time));
    let command = request.iter().map(|it| it.kubectl_command(&desired.identity));
    let advice = command.map(|command| format!(". To retry, run this command as is: {command}"));
    let problem = format!(
        "{member} lost the restored data before the restore had finished. If it had already \
         accepted writes from clients, those writes are lost{}",
        advice.collect::<String>()
    );
    Some(Plan {
        // After a scale to 0 there is no pod whose creation time the request could name.
        replicas: observed.pods.is_empty().then_some(1),
        approvals: request.into_iter().collect(),
        ..restore::plan_for_restore_in_progress(None, Some(problem), true)
    })
}

/// Whether member 0 lost its data during an in-place restore, and the user has requested that the restore be repeated.
pub(in crate::plan) fn is_restore_retry_approved(desired: &Desired, observed: &Observed) -> bool {
    backup_and_pod_if_restored_data_lost(desired, observed)
        .is_some_and(|(_, pod)| is_restore_retry_requested(observed, pod))
}

/// Returns the new cluster ID and member ID of an in-place restore, once member 0's configuration file uses them.
pub(in crate::plan) fn restored_cluster_and_member_id_in_config(
    desired: &Desired,
    observed: &Observed,
) -> Option<(u64, u64)> {
    let replaces = observed.status.cluster_id.as_ref()?;
    let on_claim = observed.claims.get(&0).and_then(|it| it.restored.as_deref());
    let requested = observed.restore_request.as_ref().and_then(|it| it.value.split('/').nth(1));
    let requested =
        restore_source(observed).map(|it| it.backup.as_str()).or(requested.map(str::trim));
    let backups = on_claim.into_iter().chain(requested);
    let mut ids =
        backups.map(|it| desired.identity.cluster_and_member_id_after_restore(it, Some(replaces)));
    let file = observed.config.as_ref()?.get(&member_config::file_name(&desired.identity, 0))?;
    ids.find(|(_, member)| member_config::member_id(file) == Some(*member))
}

fn restore_source(observed: &Observed) -> Option<&RestoreSource> {
    observed.restore.as_ref()?.source.as_ref().ok()
}

/// Detects that member 0 has lost its restored data. If so, returns the backup that was restored, and the member's pod.
fn backup_and_pod_if_restored_data_lost<'a>(
    desired: &Desired,
    observed: &'a Observed,
) -> Option<(&'a RestoreSource, Option<&'a PodView>)> {
    let (source, (_, member)) =
        (restore_source(observed)?, restored_cluster_and_member_id_in_config(desired, observed)?);
    let pod = observed.pods.get(&0).filter(|pod| !pod.terminating);
    let claim = observed.claims.get(&0).filter(|it| !it.terminating);
    let is_lost = match claim.and_then(|it| it.restored.as_deref()) {
        Some(BACKUP_NAME_OF_DISCARDED_RESTORE) => false,
        // A single failure may be a volume that was mounted late.
        Some(_) => pod
            .filter(|pod| !pod.running && pod.restarts > 0)
            .and_then(data_loss::last_exit_cause)
            .is_some_and(|cause| cause.is_data_loss()),
        None => true,
    };
    (is_lost && observed.status_response_by_member_id(member).is_none()).then_some((source, pod))
}

fn is_restore_retry_requested(observed: &Observed, pod: Option<&PodView>) -> bool {
    let requested = observed.restore_request.as_ref().and_then(|it| it.outage);
    requested.is_some() && requested == timestamp_required_to_retry_restore(observed, pod)
}

/// Returns the timestamp that the user must put in the `restore` annotation to retry a restore. It is the creation time
/// of `pod` or the start of the outage, whichever is later.
fn timestamp_required_to_retry_restore(
    observed: &Observed,
    pod: Option<&PodView>,
) -> Option<Timestamp> {
    // Clock skew can put the creation time before the outage. The request would then seem to belong to an earlier
    // outage.
    Some(pod?.created?).max(outage_start(observed))
}

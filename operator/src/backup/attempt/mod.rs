//! State machine of one EtcdBackup: starts backup pods and retries with backoff until one succeeds.
//!
//! Invariants:
//! - At most one pod runs at a time.
//! - A completed backup is never repeated. To ensure this, its result is saved in the status before its pod is deleted.
//! - A backup holds data only from the etcd cluster that existed when the backup was requested. So if an EtcdBackup is
//!   copied to a namespace that has a newer cluster, the copy does not back up the newer cluster.
//! - Every backup eventually completes or fails.

mod source;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;

use super::{SCHEDULED_BACKUP_ANNOTATION, is_copy_from_earlier_cluster};
use crate::{
    agent::protocol::VoterComparison,
    agent::protocol::{AgentOutcome, split_failure_text_and_reason},
    api::{
        BackupPhase, BackupWaitReason, EtcdBackup, EtcdBackupStatus, EtcdCluster, Store,
        legacy_messages,
    },
    k8s::time::truncate_to_seconds,
    observe::{AgentPod, AgentState, PRE_UPGRADE_BACKUP_ANNOTATION, is_missing_etcdutl_error},
};

const DISPUTED_MESSAGE: &str = "this backup may be corrupt: another voter has other data, and no third \
    voter could say which is right. It displaces no undisputed backup. Compare the members with `etcdctl \
    endpoint hashkv --cluster`";

/// Failed attempts are retried until the EtcdBackup is this old.
const BACKUP_RETRY_TIMEOUT: SignedDuration = SignedDuration::from_hours(1);
/// The minimum time that a backup pod gets to start, because pulling an image or attaching a volume can take minutes.
/// It applies even if the EtcdBackup has already used up `BACKUP_RETRY_TIMEOUT` while it was queued.
const POD_START_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);
/// Initial delay between attempts. It doubles up to `MAX_RETRY_DELAY`.
const INITIAL_RETRY_DELAY: SignedDuration = SignedDuration::from_secs(10);
const MAX_RETRY_DELAY: SignedDuration = SignedDuration::from_mins(10);
/// Requeue interval while a backup waits for its pod or for a prerequisite.
const POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(10);
/// Requeue interval while a backup waits for another backup to finish. Short, as that may take only seconds.
const QUEUED_BACKUP_POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(2);

/// The observed state of an EtcdBackup, its cluster and its pod.
pub(crate) struct ObservedBackup<'a> {
    pub backup: &'a EtcdBackup,
    pub cluster: Option<&'a EtcdCluster>,
    /// The current etcd cluster ID, once the cluster has bootstrapped.
    pub cluster_id: Option<&'a String>,
    /// The backup pod of the most recent attempt, if that pod exists.
    pub pod: Option<&'a AgentPod>,
    /// Since when that pod has been terminating or gone.
    pub pod_lost_at: Option<Timestamp>,
    /// Whether the operator has an image configured for backup pods.
    pub has_image: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BackupAttempt {
    /// The attempt number, starting at 1.
    pub number: u32,
    /// Name of the member to take the snapshot from.
    pub member: String,
    pub store: Store,
    /// Whether the pod looks up an existing backup in the store instead of taking a snapshot. True if the EtcdBackup
    /// object is a copy, for example one that Velero restored.
    pub only_found: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BackupReconcilePlan {
    pub status: EtcdBackupStatus,
    /// The backup attempt to start, if any. Its pod must be created before `status` is written.
    pub start: Option<BackupAttempt>,
    /// Whether to delete the latest attempt's pod once `status` is written. Pods of older attempts are always deleted.
    pub clean_up: bool,
    /// Names of earlier backups that were pruned from the store.
    pub pruned: Vec<String>,
    /// The requeue delay, or `None` for no requeue.
    pub again: Option<SignedDuration>,
}

impl BackupReconcilePlan {
    fn with_status(status: EtcdBackupStatus, requeue_after: Option<SignedDuration>) -> Self {
        Self { status, start: None, clean_up: false, pruned: Vec::new(), again: requeue_after }
    }

    /// Returns the final step of a backup: write `status`, delete the backup pod and do not requeue.
    fn finish(seen: &ObservedBackup<'_>, status: EtcdBackupStatus) -> Self {
        let clean_up = seen.pod.is_some_and(|pod| !pod.terminating);
        Self { clean_up, ..Self::with_status(status, None) }
    }
}

#[must_use]
pub(crate) fn next_backup_step(seen: &ObservedBackup<'_>, now: Timestamp) -> BackupReconcilePlan {
    let last = seen.backup.status.clone();
    if let Some(status) = last.filter(|status| status.phase.is_final()) {
        return BackupReconcilePlan::finish(seen, status);
    }
    let status = backup_status_with_default_cluster_id(seen);
    if seen.cluster_id.is_some() && seen.cluster_id != status.cluster_id.as_ref() {
        let name = &seen.backup.spec.cluster_ref.name;
        let why = format!(
            "this backup can no longer be taken, because the data of EtcdCluster {name} was \
             replaced while the backup was pending. If a restore replaced the data, look for the \
             old data in the safety backup, a separate EtcdBackup with the annotation \
             etcd.etcd.io/before-restore"
        );
        let status = status.with_wait_reason(BackupWaitReason::NotStarted, why);
        return step_to_fail_backup(seen, status);
    }
    let pod = seen.pod.filter(|pod| !pod.terminating);
    let is_overdue =
        || is_past_retry_timeout(seen, now) && pod.is_some_and(|it| is_past_start_timeout(it, now));
    match pod.map(|pod| &pod.state) {
        // The pod has not started, and the objects that it needs were deleted with the cluster.
        Some(AgentState::Running { trouble: Some(_) }) if seen.cluster.is_none() => {
            step_to_start_next_attempt(seen, status, now)
        }
        Some(AgentState::Running { trouble: Some(why) }) if is_overdue() => {
            let message = format!("attempt {} never started: {why}", status.attempts);
            let status = status.with_wait_reason(wait_reason_for_start_failure(why), message);
            step_to_fail_backup(seen, status)
        }
        Some(AgentState::Running { trouble: Some(why) }) => {
            let status = status.with_wait_reason(wait_reason_for_start_failure(why), why.clone());
            BackupReconcilePlan::with_status(status, Some(POLL_INTERVAL))
        }
        Some(AgentState::Running { trouble: None }) => {
            BackupReconcilePlan::with_status(clear_not_started_reason(status), Some(POLL_INTERVAL))
        }
        Some(AgentState::Succeeded { message }) => handle_pod_success(seen, status, message, now),
        Some(AgentState::Failed { message, finished }) => {
            handle_pod_failure(seen, status, message, finished.unwrap_or(now), now)
        }
        None => match seen.pod_lost_at {
            Some(lost_at) => handle_pod_loss(seen, status, lost_at, now),
            None if status.attempts == 0 => step_to_start_next_attempt(seen, status, now),
            // The cache does not show the new pod yet.
            None => BackupReconcilePlan::with_status(status, Some(POLL_INTERVAL)),
        },
    }
}

/// Whether this is a failed pre-upgrade backup that dates from before a restore of the cluster. The operator must
/// delete such an EtcdBackup, because it blocks a new pre-upgrade backup.
pub(crate) fn is_obsolete_upgrade_backup(seen: &ObservedBackup<'_>) -> bool {
    let failed = seen.backup.status.as_ref().filter(|it| it.phase == BackupPhase::Failed);
    let ids = failed.and_then(|it| it.cluster_id.as_ref()).zip(seen.cluster_id);
    seen.backup.annotations().contains_key(PRE_UPGRADE_BACKUP_ANNOTATION)
        && ids.is_some_and(|(own, now)| own != now)
}

fn wait_reason_for_start_failure(error: &str) -> BackupWaitReason {
    match is_missing_etcdutl_error(error) {
        true => BackupWaitReason::EtcdutlMissing,
        false => BackupWaitReason::NotStarted,
    }
}

/// Removes a `NotStarted` or `NoHealthyMember` reason, and its message, from `status`. Keeps any other reason.
fn clear_not_started_reason(status: EtcdBackupStatus) -> EtcdBackupStatus {
    match status.reason.or(status.message.as_deref().map(legacy_messages::infer_backup_wait_reason))
    {
        Some(BackupWaitReason::NotStarted | BackupWaitReason::NoHealthyMember) => {
            EtcdBackupStatus { message: None, reason: None, ..status }
        }
        _ => status,
    }
}

/// Returns the EtcdBackup's status. If the status has no `cluster_id` yet, fills in the current etcd cluster's ID.
fn backup_status_with_default_cluster_id(seen: &ObservedBackup<'_>) -> EtcdBackupStatus {
    let status = seen.backup.status.clone().unwrap_or_default();
    let cluster_id = status.cluster_id.or_else(|| seen.cluster_id.cloned());
    EtcdBackupStatus { cluster_id, ..status }
}

/// Decides whether a backup whose pod cannot be created yet keeps waiting or fails.
///
/// It fails after `BACKUP_RETRY_TIMEOUT` if it is a scheduled backup, or if the creation of its pod was rejected. An
/// on-demand backup that is only queued behind other backups waits indefinitely.
#[must_use]
pub(crate) fn step_for_blocked_backup(
    seen: &ObservedBackup<'_>,
    why: String,
    is_pod_rejected: bool,
    now: Timestamp,
) -> BackupReconcilePlan {
    let is_scheduled = seen.backup.annotations().contains_key(SCHEDULED_BACKUP_ANNOTATION);
    let status = backup_status_with_default_cluster_id(seen)
        .with_wait_reason(BackupWaitReason::NotStarted, why);
    if is_past_retry_timeout(seen, now) && (is_pod_rejected || is_scheduled) {
        return step_to_fail_backup(seen, status);
    }
    let delay = if is_pod_rejected { INITIAL_RETRY_DELAY } else { QUEUED_BACKUP_POLL_INTERVAL };
    // The failed attempt's pod may still be pending. It would then block the very backup that this one waits for.
    BackupReconcilePlan { again: Some(delay), ..BackupReconcilePlan::finish(seen, status) }
}

fn step_to_fail_backup(seen: &ObservedBackup<'_>, status: EtcdBackupStatus) -> BackupReconcilePlan {
    BackupReconcilePlan::finish(seen, EtcdBackupStatus { phase: BackupPhase::Failed, ..status })
}

fn is_past_retry_timeout(seen: &ObservedBackup<'_>, now: Timestamp) -> bool {
    let created = seen.backup.creation_timestamp();
    created.is_some_and(|created| now.duration_since(created.0) >= BACKUP_RETRY_TIMEOUT)
}

fn is_past_start_timeout(pod: &AgentPod, now: Timestamp) -> bool {
    pod.created.is_some_and(|created| now.duration_since(created) >= POD_START_TIMEOUT)
}

fn handle_pod_success(
    seen: &ObservedBackup<'_>,
    status: EtcdBackupStatus,
    output: &str,
    now: Timestamp,
) -> BackupReconcilePlan {
    let Ok(AgentOutcome { backup, pruned }) = serde_json::from_str::<AgentOutcome>(output) else {
        let message = format!(
            "the backup pod succeeded, but the operator cannot parse the result in its termination \
             message: {output:?}"
        );
        let status = status.with_wait_reason(BackupWaitReason::AttemptFailed, message);
        let status = EtcdBackupStatus { phase: BackupPhase::Failed, ..status };
        return BackupReconcilePlan::with_status(status, None);
    };
    let store = status.store.clone().unwrap_or_default();
    // The store already had the backup: the EtcdBackup was recreated without its status, or its name was reused.
    let created = seen.backup.creation_timestamp().map(|it| it.0);
    let existed = created.is_some_and(|created| backup.time < created);
    let message = format!(
        "no new snapshot was taken, because the store already has a backup of this name from {}. \
         This EtcdBackup is complete and refers to that earlier data. To back up the current data, \
         create an EtcdBackup with another name",
        backup.time
    );
    let is_disputed = backup.comparison == Some(VoterComparison::Disputed);
    let completed = if existed { backup.time } else { now };
    let status = EtcdBackupStatus {
        phase: BackupPhase::Completed,
        message: existed.then_some(message).or(is_disputed.then(|| DISPUTED_MESSAGE.to_owned())),
        reason: None,
        location: Some(store.url(&backup.path)),
        cluster: Some(backup.cluster),
        revision: Some(backup.revision),
        compact_revision: Some(backup.compact_revision),
        hash: Some(backup.hash),
        size: i64::try_from(backup.size).ok(),
        sha256: Some(backup.sha256),
        etcd_version: Some(backup.etcd_version),
        authentication: backup.authentication,
        completed: Some(Time(truncate_to_seconds(completed))),
        ..status
    };
    // Keep the pod until the completed status is observed. Without either, the backup would be repeated.
    BackupReconcilePlan { pruned, ..BackupReconcilePlan::with_status(status, None) }
}

fn handle_pod_failure(
    seen: &ObservedBackup<'_>,
    status: EtcdBackupStatus,
    why: &str,
    finished: Timestamp,
    now: Timestamp,
) -> BackupReconcilePlan {
    let (why, reason) = split_failure_text_and_reason(why);
    let message = format!("attempt {} failed: {why}", status.attempts);
    let reason =
        reason.or(is_missing_etcdutl_error(why).then_some(BackupWaitReason::EtcdutlMissing));
    let reason = reason.unwrap_or_else(|| legacy_messages::infer_backup_wait_reason(&message));
    let status = status.with_wait_reason(reason, message);
    if is_past_retry_timeout(seen, now) {
        return step_to_fail_backup(seen, status);
    }
    step_to_retry_after_delay(seen, status, finished, now)
}

/// A pod that was deleted or evicted has failed like any other.
fn handle_pod_loss(
    seen: &ObservedBackup<'_>,
    mut status: EtcdBackupStatus,
    lost_at: Timestamp,
    now: Timestamp,
) -> BackupReconcilePlan {
    // An earlier message says more, such as why the operator deleted the pod.
    if status.message.is_none() {
        let message = format!("attempt {} failed: its pod was deleted or evicted", status.attempts);
        status = status.with_wait_reason(BackupWaitReason::AttemptFailed, message);
    }
    if is_past_retry_timeout(seen, lost_at) {
        return step_to_fail_backup(seen, status);
    }
    step_to_retry_after_delay(seen, status, lost_at, now)
}

fn step_to_retry_after_delay(
    seen: &ObservedBackup<'_>,
    status: EtcdBackupStatus,
    finished: Timestamp,
    now: Timestamp,
) -> BackupReconcilePlan {
    let doubled =
        INITIAL_RETRY_DELAY * 2_i32.saturating_pow(status.attempts.saturating_sub(1).min(10));
    let pause = doubled.min(MAX_RETRY_DELAY) - now.duration_since(finished);
    if pause > SignedDuration::ZERO {
        return BackupReconcilePlan::with_status(status, Some(pause));
    }
    step_to_start_next_attempt(seen, status, now)
}

fn step_to_start_next_attempt(
    seen: &ObservedBackup<'_>,
    mut status: EtcdBackupStatus,
    now: Timestamp,
) -> BackupReconcilePlan {
    let number = status.attempts + 1;
    let (member, store) = match source::select_member_and_store(seen, number) {
        Ok(found) => found,
        Err((reason, missing)) => {
            let status = status.with_wait_reason(reason, missing);
            if is_past_retry_timeout(seen, now) {
                return step_to_fail_backup(seen, status);
            }
            // Delete the last failed pod: it has no more information, and its cluster may be gone.
            let again = Some(POLL_INTERVAL);
            return BackupReconcilePlan { again, ..BackupReconcilePlan::finish(seen, status) };
        }
    };
    status.phase = BackupPhase::Running;
    status.attempts = number;
    status.store = Some(store.clone());
    let is_copy = |it: &EtcdCluster| is_copy_from_earlier_cluster(seen.backup, it, seen.cluster_id);
    let only_found = seen.cluster.is_some_and(is_copy);
    let attempt = BackupAttempt { number, member, store, only_found };
    BackupReconcilePlan {
        start: Some(attempt),
        ..BackupReconcilePlan::with_status(status, Some(POLL_INTERVAL))
    }
}

#[cfg(test)]
mod tests;

//! State machine of one EtcdBackup: starts backup pods and retries with backoff until one succeeds.
//!
//! Invariants:
//! - At most one pod runs at a time.
//! - A completed backup is never repeated: the pod's result is in the status before the pod is deleted.
//! - A backup holds the data of the etcd cluster that existed when it was requested. A copied EtcdBackup never backs up
//!   a later cluster.
//! - Every backup eventually completes or fails.

mod source;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;

use super::is_of_before;
use crate::{
    agent::{Done, split_reason},
    api::{BackupPhase, BackupWaitReason, EtcdBackup, EtcdBackupStatus, EtcdCluster, Store},
    legacy,
    observe::{AgentPod, AgentState, BEFORE_UPGRADE, lacks_etcdutl},
};

/// Time after an EtcdBackup's creation from which a failed attempt is no longer retried.
const GIVEN_UP_AFTER: SignedDuration = SignedDuration::from_hours(1);
/// Time after which a backup pod that has not started counts as stuck.
const STARTS_WITHIN: SignedDuration = SignedDuration::from_mins(2);
/// Initial delay between attempts. It doubles up to `MAX_RETRY_DELAY`.
const PAUSE: SignedDuration = SignedDuration::from_secs(10);
const PAUSE_AT_MOST: SignedDuration = SignedDuration::from_mins(10);
/// Requeue interval while a backup waits for its pod or for a prerequisite.
const LOOK_AGAIN: SignedDuration = SignedDuration::from_secs(10);
/// Requeue interval while a backup waits for another backup, which may finish within seconds.
const NEXT_TURN: SignedDuration = SignedDuration::from_secs(2);

/// Annotation that marks a scheduled backup, to which the schedule's retention policy applies.
pub(crate) const SCHEDULED: &str = "etcd.etcd.io/scheduled";

/// The observed state of an EtcdBackup, its cluster and its pod.
pub struct Seen<'a> {
    pub backup: &'a EtcdBackup,
    /// The EtcdCluster that the backup references, if it exists.
    pub cluster: Option<&'a EtcdCluster>,
    /// The current etcd cluster ID, once the cluster has bootstrapped.
    pub cluster_id: Option<&'a String>,
    /// The pod of the last attempt, if it exists.
    pub pod: Option<&'a AgentPod>,
    /// Whether the operator has an image configured for backup pods.
    pub has_image: bool,
}

/// Parameters of a backup pod to create.
#[derive(Clone, Debug, PartialEq)]
pub struct Attempt {
    /// The attempt number, starting at 1.
    pub number: u32,
    /// Name of the member to take the snapshot from.
    pub member: String,
    /// The destination of the backup.
    pub store: Store,
    /// Whether the pod only looks up an existing backup in the store, because the EtcdBackup refers to an earlier
    /// cluster.
    pub only_found: bool,
}

/// The next step in reconciling an EtcdBackup.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The status to write.
    pub status: EtcdBackupStatus,
    /// A pod to create before the status is written.
    pub start: Option<Attempt>,
    /// Whether to delete the last attempt's pod after the status is written. Pods of earlier attempts are always
    /// deleted.
    pub clean_up: bool,
    /// Names of earlier backups that were pruned from the store.
    pub pruned: Vec<String>,
    /// The requeue delay, or `None` for no requeue.
    pub again: Option<SignedDuration>,
}

impl Step {
    /// Returns a step that only writes `status` and requeues after `again`.
    fn tell(status: EtcdBackupStatus, again: Option<SignedDuration>) -> Self {
        Self { status, start: None, clean_up: false, pruned: Vec::new(), again }
    }

    /// Returns a step that writes `status`, deletes the pod and does not requeue.
    fn end(seen: &Seen<'_>, status: EtcdBackupStatus) -> Self {
        let clean_up = seen.pod.is_some_and(|pod| !pod.terminating);
        Self { clean_up, ..Self::tell(status, None) }
    }
}

/// Decides the next step for an EtcdBackup.
#[must_use]
pub fn next(seen: &Seen<'_>, now: Timestamp) -> Step {
    let last = seen.backup.status.clone();
    if let Some(status) = last.filter(|status| status.phase.is_final()) {
        return Step::end(seen, status);
    }
    let status = status(seen);
    if seen.cluster_id.is_some() && seen.cluster_id != status.cluster_id.as_ref() {
        let name = &seen.backup.spec.cluster_ref.name;
        let why = format!(
            "the etcd cluster of {name} was replaced before this backup was taken: the data \
             from before a restore is in the EtcdBackup with the annotation \
             etcd.etcd.io/before-restore, if there is one"
        );
        return give_up(seen, status.because(BackupWaitReason::NotStarted, why));
    }
    let pod = seen.pod.filter(|pod| !pod.terminating);
    match pod.map(|pod| &pod.state) {
        // The pod has not started, and the objects that it needs were deleted with the cluster.
        Some(AgentState::Running { trouble: Some(_) }) if seen.cluster.is_none() => {
            begin(seen, status, now)
        }
        Some(AgentState::Running { trouble: Some(why) })
            if is_late(seen, now) && pod.is_some_and(|pod| never_starts(pod, now)) =>
        {
            let message = format!("attempt {} never started: {why}", status.attempts);
            give_up(seen, status.because(not_started(why), message))
        }
        Some(AgentState::Running { trouble: Some(why) }) => {
            Step::tell(status.because(not_started(why), why.clone()), Some(LOOK_AGAIN))
        }
        Some(AgentState::Running { trouble: None }) => {
            Step::tell(without_solved_problem(status), Some(LOOK_AGAIN))
        }
        Some(AgentState::Succeeded { message }) => succeeded(seen, status, message, now),
        Some(AgentState::Failed { message, finished }) => {
            failed(seen, status, message, finished.unwrap_or(now), now)
        }
        // No pod: this is the first attempt, or the pod was deleted, or its node was lost.
        None => begin(seen, status, now),
    }
}

/// Whether a pre-upgrade backup has failed and a restore has since replaced the etcd cluster. Such a backup must be
/// deleted, so that the upgrade gets a backup of the restored cluster.
pub(crate) fn is_superseded(seen: &Seen<'_>) -> bool {
    let failed = seen.backup.status.as_ref().filter(|it| it.phase == BackupPhase::Failed);
    let ids = failed.and_then(|it| it.cluster_id.as_ref()).zip(seen.cluster_id);
    seen.backup.annotations().contains_key(BEFORE_UPGRADE)
        && ids.is_some_and(|(own, now)| own != now)
}

fn not_started(trouble: &str) -> BackupWaitReason {
    match lacks_etcdutl(trouble) {
        true => BackupWaitReason::EtcdutlMissing,
        false => BackupWaitReason::NotStarted,
    }
}

/// Clears the reason why a pod could not start, once one is running. The error of an earlier attempt stays until one
/// succeeds.
fn without_solved_problem(status: EtcdBackupStatus) -> EtcdBackupStatus {
    match status.reason.or(status.message.as_deref().map(legacy::backup_wait_reason)) {
        Some(BackupWaitReason::NotStarted | BackupWaitReason::NoHealthyMember) => {
            EtcdBackupStatus { message: None, reason: None, ..status }
        }
        _ => status,
    }
}

/// Returns the backup's current status, with `cluster_id` set to the current etcd cluster if it was unset.
fn status(seen: &Seen<'_>) -> EtcdBackupStatus {
    let status = seen.backup.status.clone().unwrap_or_default();
    let cluster_id = status.cluster_id.or_else(|| seen.cluster_id.cloned());
    EtcdBackupStatus { cluster_id, ..status }
}

/// Returns the step for a backup whose next pod cannot be created yet. After `BACKUP_RETRY_TIMEOUT`, the backup fails
/// if it is scheduled or if the API server rejected the pod (`refused`).
#[must_use]
pub fn held_up(seen: &Seen<'_>, why: String, refused: bool, now: Timestamp) -> Step {
    let comes_again = seen.backup.annotations().contains_key(SCHEDULED);
    let status = status(seen).because(BackupWaitReason::NotStarted, why);
    if is_late(seen, now) && (refused || comes_again) {
        return give_up(seen, status);
    }
    Step::tell(status, Some(if refused { PAUSE } else { NEXT_TURN }))
}

fn give_up(seen: &Seen<'_>, status: EtcdBackupStatus) -> Step {
    Step::end(seen, EtcdBackupStatus { phase: BackupPhase::Failed, ..status })
}

/// Whether the backup is too old for a failed attempt to be retried.
fn is_late(seen: &Seen<'_>, now: Timestamp) -> bool {
    let created = seen.backup.creation_timestamp();
    created.is_some_and(|created| now.duration_since(created.0) >= GIVEN_UP_AFTER)
}

fn never_starts(pod: &AgentPod, now: Timestamp) -> bool {
    let created = pod.created;
    created.is_some_and(|created| now.duration_since(created) >= STARTS_WITHIN)
}

fn succeeded(seen: &Seen<'_>, status: EtcdBackupStatus, words: &str, now: Timestamp) -> Step {
    let Ok(Done { backup, pruned }) = serde_json::from_str::<Done>(words) else {
        let message = format!(
            "the backup pod succeeded, but its termination message is not a backup result: \
             {words:?}"
        );
        let status = status.because(BackupWaitReason::AttemptFailed, message);
        return Step::tell(EtcdBackupStatus { phase: BackupPhase::Failed, ..status }, None);
    };
    let store = status.store.clone().unwrap_or_default();
    // The store already had the backup: the EtcdBackup was recreated without its status, or its name was reused.
    let created = seen.backup.creation_timestamp().map(|it| it.0);
    let was_there = created.is_some_and(|created| backup.time < created);
    let message = format!(
        "the store already has a backup of this name, taken at {}: to take a new one, create an \
         EtcdBackup with another name",
        backup.time
    );
    let completed = if was_there { backup.time } else { now };
    let status = EtcdBackupStatus {
        phase: BackupPhase::Completed,
        message: Some(message).filter(|_| was_there),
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
        completed: Timestamp::from_second(completed.as_second()).ok().map(Time),
        ..status
    };
    // Keep the pod until the completed status is observed. Without either, the backup would be repeated.
    Step { pruned, ..Step::tell(status, None) }
}

fn failed(
    seen: &Seen<'_>,
    status: EtcdBackupStatus,
    why: &str,
    finished: Timestamp,
    now: Timestamp,
) -> Step {
    let (why, reason) = split_reason(why);
    let message = format!("attempt {} failed: {why}", status.attempts);
    let reason = reason.or(lacks_etcdutl(why).then_some(BackupWaitReason::EtcdutlMissing));
    let status =
        status.because(reason.unwrap_or_else(|| legacy::backup_wait_reason(&message)), message);
    if is_late(seen, now) {
        return give_up(seen, status);
    }
    let doubled = PAUSE * 2_i32.saturating_pow(status.attempts.saturating_sub(1).min(10));
    let pause = doubled.min(PAUSE_AT_MOST) - now.duration_since(finished);
    if pause > SignedDuration::ZERO {
        return Step::tell(status, Some(pause));
    }
    begin(seen, status, now)
}

/// Returns a step that starts the next attempt, or that reports the missing prerequisite.
fn begin(seen: &Seen<'_>, status: EtcdBackupStatus, now: Timestamp) -> Step {
    let number = status.attempts + 1;
    let (member, store) = match source::find(seen, number) {
        Ok(found) => found,
        Err((reason, missing)) => {
            let status = status.because(reason, missing);
            if is_late(seen, now) {
                return give_up(seen, status);
            }
            // Delete the last failed pod: it has no more information, and its cluster may be gone.
            return Step { again: Some(LOOK_AGAIN), ..Step::end(seen, status) };
        }
    };
    let status = EtcdBackupStatus {
        phase: BackupPhase::Running,
        attempts: number,
        store: Some(store.clone()),
        ..status
    };
    let only_found = seen.cluster.is_some_and(|it| is_of_before(seen.backup, it, seen.cluster_id));
    let attempt = Attempt { number, member, store, only_found };
    Step { start: Some(attempt), ..Step::tell(status, Some(LOOK_AGAIN)) }
}

#[cfg(test)]
mod tests;

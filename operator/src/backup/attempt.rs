//! The way of one backup: from pod to pod until one of them has made it.
//!
//! Owns: what follows from how the last pod ended, and from one that cannot be made.
//! Always holds: one pod at a time. A backup that exists is never made again: what a pod said last stands in the
//! status before the pod is deleted. It has the data of the cluster that there was when it was asked for, or there is
//! none: a copy of an EtcdBackup is never made of a later cluster. Each comes to an end, whatever holds it up.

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

/// A backup is given up this long after it was asked for, if its last pod has failed.
const GIVEN_UP_AFTER: SignedDuration = SignedDuration::from_hours(1);
/// A pod that has not started by then has a problem.
const STARTS_WITHIN: SignedDuration = SignedDuration::from_mins(2);
/// Between two pods, at first and at most.
const PAUSE: SignedDuration = SignedDuration::from_secs(10);
const PAUSE_AT_MOST: SignedDuration = SignedDuration::from_mins(10);
/// What can only be waited for is looked at again after this long.
const LOOK_AGAIN: SignedDuration = SignedDuration::from_secs(10);
/// The same for the end of another backup, which may take seconds.
const NEXT_TURN: SignedDuration = SignedDuration::from_secs(2);

/// The annotation of a backup that a schedule has asked for: it is kept by the schedule's rule.
pub(crate) const SCHEDULED: &str = "etcd.etcd.io/scheduled";

/// What is seen of a backup.
pub struct Seen<'a> {
    /// The backup itself.
    pub backup: &'a EtcdBackup,
    /// The cluster that it names, if there is one.
    pub cluster: Option<&'a EtcdCluster>,
    /// ID of the etcd cluster that there is now, if it has begun.
    pub cluster_id: Option<&'a String>,
    /// The pod of the last attempt, if it is there.
    pub pod: Option<&'a AgentPod>,
    /// Whether the operator knows in which image pods run.
    pub has_image: bool,
}

/// A pod to be made.
#[derive(Clone, Debug, PartialEq)]
pub struct Attempt {
    /// Which one it is, from 1.
    pub number: u32,
    /// Name of the member to read.
    pub member: String,
    /// Where the backup goes.
    pub store: Store,
    /// Whether it is looked for there and never made: it stands for data of before this cluster.
    pub only_found: bool,
}

/// What to do next.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The status as it should be.
    pub status: EtcdBackupStatus,
    /// A pod to be made, before the status is written.
    pub start: Option<Attempt>,
    /// Whether the pod of the last attempt is to go, after the status is written. Those of earlier ones always are.
    pub clean_up: bool,
    /// Names of earlier backups that are in the store no more.
    pub pruned: Vec<String>,
    /// When to look again if nothing happens. None: never.
    pub again: Option<SignedDuration>,
}

impl Step {
    /// Only this is told, until the next look.
    fn tell(status: EtcdBackupStatus, again: Option<SignedDuration>) -> Self {
        Self { status, start: None, clean_up: false, pruned: Vec::new(), again }
    }

    /// Only this is told, for good.
    fn end(seen: &Seen<'_>, status: EtcdBackupStatus) -> Self {
        let clean_up = seen.pod.is_some_and(|pod| !pod.terminating);
        Self { clean_up, ..Self::tell(status, None) }
    }
}

/// Decides what to do next.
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
            "{name} became another etcd cluster before this backup was made: what was there before a restore is in the EtcdBackup with the annotation etcd.etcd.io/before-restore, if there is one"
        );
        return give_up(seen, status.because(BackupWaitReason::NotStarted, why));
    }
    let pod = seen.pod.filter(|pod| !pod.terminating);
    match pod.map(|pod| &pod.state) {
        // The pod has not started, and what it needs was deleted with the cluster.
        Some(AgentState::Running { trouble: Some(_) }) if seen.cluster.is_none() => {
            begin(seen, status, now)
        }
        Some(AgentState::Running { trouble: Some(why) })
            if is_late(seen, now) && pod.is_some_and(|pod| never_starts(pod, now)) =>
        {
            let message = format!("attempt {} never began: {why}", status.attempts);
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
        // The first one, or one that somebody has deleted, or whose node is lost.
        None => begin(seen, status, now),
    }
}

/// Whether a backup before an upgrade has failed, and a restore has replaced the etcd cluster that it was meant to save. It has
/// to be deleted, so that the upgrade gets a backup of the restored cluster.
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

/// Clears what kept a pod from starting, now that one runs. Why an earlier attempt failed stays until one succeeds.
fn without_solved_problem(status: EtcdBackupStatus) -> EtcdBackupStatus {
    match status.reason.or(status.message.as_deref().map(legacy::backup_wait_reason)) {
        Some(BackupWaitReason::NotStarted | BackupWaitReason::NoHealthyMember) => {
            EtcdBackupStatus { message: None, reason: None, ..status }
        }
        _ => status,
    }
}

/// What was told last, with the cluster whose data it is to have.
fn status(seen: &Seen<'_>) -> EtcdBackupStatus {
    let status = seen.backup.status.clone().unwrap_or_default();
    let cluster_id = status.cluster_id.or_else(|| seen.cluster_id.cloned());
    EtcdBackupStatus { cluster_id, ..status }
}

/// What to do where the next pod cannot be made now. One that the schedule will ask for again is not waited for longer than
/// others are tried; nor is one that is `refused`.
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

/// Whether what fails now is not tried again.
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
        let message = format!("the pod said that it is done, and not what it has made: {words:?}");
        let status = status.because(BackupWaitReason::AttemptFailed, message);
        return Step::tell(EtcdBackupStatus { phase: BackupPhase::Failed, ..status }, None);
    };
    let store = status.store.clone().unwrap_or_default();
    // One that came back without its status, or whose name was used before.
    let created = seen.backup.creation_timestamp().map(|it| it.0);
    let was_there = created.is_some_and(|created| backup.time < created);
    let message = format!(
        "the store had a backup of this name already, as of {}: for another one, make an EtcdBackup with another name",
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
    // The pod stays until the status is known to say so: without either, it would be made again.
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

/// Makes the next pod, or says what is missing for it.
fn begin(seen: &Seen<'_>, status: EtcdBackupStatus, now: Timestamp) -> Step {
    let number = status.attempts + 1;
    let (member, store) = match source::find(seen, number) {
        Ok(found) => found,
        Err((reason, missing)) => {
            let status = status.because(reason, missing);
            if is_late(seen, now) {
                return give_up(seen, status);
            }
            // The pod that failed last has nothing to add, and its cluster may be gone.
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

//! Manages the log archiver pod, which streams every etcd write to the backup store, and the full backups that it
//! requests.
//!
//! Invariants: there is one archiver pod at a time. It is deleted before a restore replaces the cluster, and gets one
//! full backup each time it cannot continue.

use jiff::{SignedDuration, Timestamp, tz::TimeZone};

use crate::{
    api::Continuous,
    cluster::desired::Desired,
    observe::{ArchiverView, BackupsView, LatestBackup, Observed},
    plan::{BackupReason, Task},
    resources::backup::archiver_pod::{archiver_pod_name, log_backup_prefix},
};

/// A pod still terminating this long after its deadline is on an unreachable node and is force-deleted. Two archivers
/// do no harm.
const FORCE_DELETE_DELAY: SignedDuration = SignedDuration::from_secs(10);

/// The minimum age at which a pod that lacks its cloud workload identity is recreated.
const RECREATE_DELAY: SignedDuration = SignedDuration::from_mins(1);

/// Time for a running agent to become ready after a usable full backup, not counting one upload interval.
const READY_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// Number of consecutive full backups that are taken without delay. A busy cluster needs two.
const MAX_IMMEDIATE_BACKUPS: usize = 2;
/// The initial delay between further full backups. It doubles up to `MAX_BACKOFF_DELAY`.
const MIN_BACKOFF_DELAY: SignedDuration = SignedDuration::from_mins(1);
const MAX_BACKOFF_DELAY: SignedDuration = SignedDuration::from_hours(6);
/// Backups older than this do not increase the back-off.
const BACKOFF_WINDOW: SignedDuration = SignedDuration::from_hours(24);
/// A backup after which the agent stored writes for this long does not increase the back-off.
const BACKOFF_RESET_PERIOD: SignedDuration = SignedDuration::from_mins(10);

/// Returns the next task for the log archiver: create its pod, delete it, or take a full backup.
pub(in crate::plan) fn archiver_task(
    desired: &Desired,
    observed: &Observed,
    is_restoring: bool,
    now: Timestamp,
) -> Option<Task> {
    let pod = archiver_pod_name(&desired.identity);
    let end = |it: &ArchiverView| {
        let is_lost = it.gone_by.is_some_and(|by| now.duration_since(by) >= FORCE_DELETE_DELAY);
        let task = || Task::EndFollower { pod: pod.clone(), uid: it.uid.clone(), is_lost };
        (is_lost || it.gone_by.is_none()).then(task)
    };
    if let Some(unwanted) = &observed.unwanted_follower {
        return end(unwanted);
    }
    let backups = observed.backups.as_ref().filter(|it| it.options.continuous.is_some())?;
    let may_archive = observed.status.has_started() && !is_restoring;
    let made_from = backups.log.made_from.as_ref();
    match &backups.log.follower {
        None => (may_archive && made_from.is_some()).then_some(Task::Follow { pod }),
        Some(it) if !may_archive || it.is_over || it.gone_by.is_some() => end(it),
        Some(it) if made_from.is_some() && it.made_from.as_ref() != made_from => end(it),
        Some(it)
            if it.outdated_since.is_some_and(|it| now.duration_since(it) >= RECREATE_DELAY) =>
        {
            end(it)
        }
        // The kubelet's back-off lasts up to five minutes, and a busy cluster is too far ahead by then. A running agent
        // finds the backup by itself.
        Some(it) if has_requested_backup(backups, it) && it.ip.is_none() => end(it),
        Some(it) => {
            let lost = || lost_backup_request_time(observed, backups, it, now);
            request_full_backup(desired, backups, it, it.wants_backup.or_else(lost)?, now)
        }
    }
}

/// Whether a full backup has completed since the archiver requested one.
fn has_requested_backup(backups: &BackupsView, archiver: &ArchiverView) -> bool {
    let made = backups.latest.as_ref().and_then(|it| it.completed);
    archiver.wants_backup.zip(made).is_some_and(|(requested, made)| made >= requested)
}

/// Returns when a running agent became unready, if it seems to wait for a backup whose request was lost with the
/// previous pod.
fn lost_backup_request_time(
    observed: &Observed,
    backups: &BackupsView,
    archiver: &ArchiverView,
    now: Timestamp,
) -> Option<Timestamp> {
    let since = archiver.silent_since?;
    let is_waiting = archiver.ip.is_some()
        && archiver.why.is_none()
        && observed.membership.is_quorum_confirmed()
        && now.duration_since(since) >= ready_timeout(backups) * 2;
    let is_answered = backups.latest.as_ref().is_some_and(|it| it.time >= Some(since));
    (is_waiting && !is_answered).then_some(since)
}

fn ready_timeout(backups: &BackupsView) -> SignedDuration {
    let interval = backups.options.continuous.as_ref().and_then(Continuous::interval_seconds);
    READY_TIMEOUT + SignedDuration::from_secs(interval.unwrap_or_default())
}

/// Requests a full backup for the archiver to continue from, unless one is running, may suffice, or the back-off
/// applies.
fn request_full_backup(
    desired: &Desired,
    backups: &BackupsView,
    archiver: &ArchiverView,
    requested: Timestamp,
    now: Timestamp,
) -> Option<Task> {
    let is_held = |latest: &LatestBackup| {
        latest.begun.is_some()
            || has_requested_backup(backups, archiver)
                && may_resume_from_latest(backups, latest, requested, now)
            || is_backing_off(backups, latest, now)
    };
    if backups.latest.as_ref().is_some_and(is_held) {
        return None;
    }
    let stamp = requested.to_zoned(TimeZone::UTC).strftime("%Y%m%d-%H%M%S");
    let name = format!("{}{stamp}", log_backup_prefix(&desired.identity.name));
    Some(Task::BackUp { name, why: BackupReason::Log(requested) })
}

/// Whether the running agent may still continue from the latest backup. One that was created before the request may be too old,
/// which shows when the agent does not become ready.
fn may_resume_from_latest(
    backups: &BackupsView,
    latest: &LatestBackup,
    requested: Timestamp,
    now: Timestamp,
) -> bool {
    latest.time >= Some(requested)
        || latest.completed.is_some_and(|it| now.duration_since(it) < ready_timeout(backups))
}

/// Whether the agent has requested so many backups in a row that the next one has to wait.
fn is_backing_off(backups: &BackupsView, latest: &LatestBackup, now: Timestamp) -> bool {
    let counts = |created: &&Timestamp| {
        let has_helped = backups
            .log
            .stalled_since
            .is_some_and(|it| it.duration_since(**created) >= BACKOFF_RESET_PERIOD);
        Some(**created) >= backups.since
            && now.duration_since(**created) < BACKOFF_WINDOW
            && !has_helped
    };
    let in_a_row = latest.for_log.iter().filter(counts).count();
    let Some(doublings) = in_a_row.checked_sub(MAX_IMMEDIATE_BACKUPS) else { return false };
    let delay =
        (0..doublings).fold(MIN_BACKOFF_DELAY, |delay, _| (delay * 2).min(MAX_BACKOFF_DELAY));
    let last = latest.for_log.last().copied().max(latest.completed);
    last.is_some_and(|it| now.duration_since(it) < delay)
}

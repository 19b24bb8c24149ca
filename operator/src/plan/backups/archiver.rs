//! Manages the log archiver pod, which streams every etcd write to the backup store, and the full backups that it
//! requests.
//!
//! Invariants: there is one archiver pod at a time. It is deleted before a restore replaces the cluster. Each time the
//! archiver cannot resume streaming, the operator takes one full backup for it to resume from.

use jiff::{SignedDuration, Timestamp, tz::TimeZone};

use crate::{
    api::Continuous,
    cluster::desired::Desired,
    observe::{LatestBackup, LogArchiverPodView, Observed, ObservedBackupState},
    plan::{BackupReason, Task},
    resources::backup::archiver_pod::{archiver_pod_name, name_prefix_for_archiver_backups},
};

/// How long an archiver pod may keep terminating after its deletion deadline. After that, its node is assumed to be
/// unreachable and the pod is force-deleted. This is safe, because two archivers can run at once without harm.
const ARCHIVER_POD_FORCE_DELETE_DELAY: SignedDuration = SignedDuration::from_secs(10);

/// How long an archiver pod may be unreachable before it is replaced. Kubernetes normally evicts it sooner if its node
/// has failed. If a new NetworkPolicy is the cause, the next pod never answers, and so never counts as unreachable.
const UNREACHABLE_ARCHIVER_TIMEOUT: SignedDuration = SignedDuration::from_secs(90);

/// Minimum age of a log archiver pod before the operator recreates it because it was evicted, or started without its
/// cloud workload identity credentials. The next pod may well fail in the same way.
const ARCHIVER_POD_RECREATE_DELAY: SignedDuration = SignedDuration::from_mins(1);

/// After a full backup, the log archiver pod has this long, plus one log upload interval, to become ready.
const ARCHIVER_READY_BASE_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// How many full backups in a row the log archiver may request before the operator starts to delay further ones. The
/// limit is two because, on a busy cluster, the archiver needs two backups to catch up with the writes.
const MAX_BACKUP_REQUESTS_BEFORE_BACKOFF: usize = 2;
/// The initial back-off between full backups that the log archiver requests. It doubles up to `MAX_BACKOFF_DELAY`.
const MIN_BACKOFF_DELAY: SignedDuration = SignedDuration::from_mins(1);
const MAX_BACKOFF_DELAY: SignedDuration = SignedDuration::from_hours(6);
/// How far back the log archiver's full backups are counted when computing the delay before the next one.
const FULL_BACKUP_BACKOFF_LOOKBACK_PERIOD: SignedDuration = SignedDuration::from_hours(24);
/// Full backups that the log archiver requests in a row are delayed by a growing back-off. A backup does not add to
/// that back-off if the archiver then ran for at least this long before it stalled again.
const BACKOFF_RESET_PERIOD: SignedDuration = SignedDuration::from_mins(10);

pub(in crate::plan) fn task_to_start_or_stop_archiver(
    desired: &Desired,
    observed: &Observed,
    is_restoring: bool,
    now: Timestamp,
) -> Option<Task> {
    let pod = archiver_pod_name(&desired.identity);
    let end = |it: &LogArchiverPodView| {
        let is_lost =
            it.gone_by.is_some_and(|by| now.duration_since(by) >= ARCHIVER_POD_FORCE_DELETE_DELAY);
        let task = || Task::EndFollower { pod: pod.clone(), uid: it.uid.clone(), is_lost };
        (is_lost || it.gone_by.is_none()).then(task)
    };
    if let Some(unwanted) = &observed.leftover_log_archiver {
        return end(unwanted);
    }
    let backups = observed.backups.as_ref().filter(|it| it.options.continuous.is_some())?;
    let may_archive = observed.status.has_cluster_started() && !is_restoring;
    let made_from = backups.log.made_from.as_ref();
    let is_old_enough = |since: Timestamp| now.duration_since(since) >= ARCHIVER_POD_RECREATE_DELAY;
    let is_overdue = |since: Timestamp| now.duration_since(since) >= UNREACHABLE_ARCHIVER_TIMEOUT;
    match &backups.log.follower {
        None => (may_archive && made_from.is_some()).then_some(Task::Follow { pod }),
        Some(it) if !may_archive || it.gone_by.is_some() => end(it),
        Some(it) if made_from.is_some() && it.made_from.as_ref() != made_from => end(it),
        Some(it) if it.outdated_since.is_some_and(is_old_enough) => end(it),
        Some(it) if it.is_unreachable && it.silent_since.is_some_and(is_overdue) => end(it),
        // The kubelet's back-off lasts up to five minutes, and a busy cluster is too far ahead by then. A running agent
        // finds the backup by itself.
        Some(it) if has_requested_backup_completed(backups, it) && it.ip.is_none() => end(it),
        Some(it) => {
            let lost = || estimate_start_of_wait_for_backup(observed, backups, it, now);
            request_full_backup(desired, backups, it, it.wants_backup.or_else(lost)?, now)
        }
    }
}

fn has_requested_backup_completed(
    backups: &ObservedBackupState,
    archiver: &LogArchiverPodView,
) -> bool {
    let made = backups.latest.as_ref().and_then(|it| it.completed);
    archiver.wants_backup.zip(made).is_some_and(|(requested, made)| made >= requested)
}

/// Estimates when the log archiver began to wait for a full backup. Returns `None` if it is not waiting, or a backup
/// has been taken since.
///
/// An estimate is needed because the archiver's own backup request can be lost when its pod is replaced. If the pod
/// stays unready although etcd has quorum, the wait is assumed to have begun when the pod became unready.
fn estimate_start_of_wait_for_backup(
    observed: &Observed,
    backups: &ObservedBackupState,
    archiver: &LogArchiverPodView,
    now: Timestamp,
) -> Option<Timestamp> {
    let since = archiver.silent_since?;
    let is_waiting = archiver.ip.is_some()
        && archiver.why.is_none()
        && observed.membership.is_quorum_confirmed()
        && now.duration_since(since) >= archiver_ready_timeout(backups) * 2;
    let is_answered = backups.latest.as_ref().is_some_and(|it| it.time >= Some(since));
    (is_waiting && !is_answered).then_some(since)
}

fn archiver_ready_timeout(backups: &ObservedBackupState) -> SignedDuration {
    let interval = backups.options.continuous.as_ref().and_then(Continuous::interval_seconds);
    ARCHIVER_READY_BASE_TIMEOUT + SignedDuration::from_secs(interval.unwrap_or_default())
}

/// Returns a task that takes a full backup, so that the log archiver can resume streaming from that backup.
///
/// Returns `None` if a backup is already running, if the archiver may still be able to resume from the latest backup,
/// or if the archiver has requested too many backups in a row.
fn request_full_backup(
    desired: &Desired,
    backups: &ObservedBackupState,
    archiver: &LogArchiverPodView,
    requested_at: Timestamp,
    now: Timestamp,
) -> Option<Task> {
    let is_held = |latest: &LatestBackup| {
        latest.begun.is_some()
            || has_requested_backup_completed(backups, archiver)
                && may_latest_backup_let_archiver_resume(backups, latest, requested_at, now)
            || is_full_backup_delayed_by_backoff(backups, latest, now)
    };
    if backups.latest.as_ref().is_some_and(is_held) {
        return None;
    }
    let stamp = requested_at.to_zoned(TimeZone::UTC).strftime("%Y%m%d-%H%M%S");
    let name = format!("{}{stamp}", name_prefix_for_archiver_backups(&desired.identity.name));
    Some(Task::BackUp { name, why: BackupReason::Log(requested_at) })
}

/// Whether the `latest` full backup may be enough for the log archiver to resume streaming.
///
/// True if the backup began at or after `requested_at`, when the archiver asked for one. Also true if the backup has
/// only just completed, because the archiver may not have tried to resume from it yet.
fn may_latest_backup_let_archiver_resume(
    backups: &ObservedBackupState,
    latest: &LatestBackup,
    requested_at: Timestamp,
    now: Timestamp,
) -> bool {
    let is_recent = |it: Timestamp| now.duration_since(it) < archiver_ready_timeout(backups);
    latest.time >= Some(requested_at) || latest.completed.is_some_and(is_recent)
}

/// Whether the log archiver has requested so many full backups in a row that the next one has to wait.
fn is_full_backup_delayed_by_backoff(
    backups: &ObservedBackupState,
    latest: &LatestBackup,
    now: Timestamp,
) -> bool {
    let stalled = backups.log.stalled_since;
    let counts = |&&created: &&Timestamp| {
        let has_helped =
            stalled.is_some_and(|it| it.duration_since(created) >= BACKOFF_RESET_PERIOD);
        let is_recent = now.duration_since(created) < FULL_BACKUP_BACKOFF_LOOKBACK_PERIOD;
        Some(created) >= backups.since && is_recent && !has_helped
    };
    let in_a_row = latest.for_log.iter().filter(counts).count();
    let Some(doublings) = in_a_row.checked_sub(MAX_BACKUP_REQUESTS_BEFORE_BACKOFF) else {
        return false;
    };
    let delay =
        (0..doublings).fold(MIN_BACKOFF_DELAY, |delay, _| (delay * 2).min(MAX_BACKOFF_DELAY));
    let last = latest.for_log.last().copied().max(latest.completed);
    last.is_some_and(|it| now.duration_since(it) < delay)
}

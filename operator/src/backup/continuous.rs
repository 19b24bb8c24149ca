//! Computes the status of continuous backup, and its effect on the `BackedUp` condition. In continuous backup, a log
//! archiver pod copies every etcd write to the backup store.
//!
//! Invariants:
//! - A long stall of the archiver makes the condition false. A short one, such as a restart, is only in its message.
//! - The reported point-in-time recovery range never spans a gap in the archive. It starts at a later full backup.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::{
    api::ContinuousStatus,
    observe::{ContinuousBackupView, LogArchiverPodView, ObservedBackupState},
};

/// The minimum time for which continuous backup must stall before the stall is reported. The actual limit is this value
/// or twice the upload interval, whichever is longer.
const MIN_ARCHIVER_STALL_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

fn archiver_stall_timeout(backups: &ObservedBackupState) -> SignedDuration {
    let interval = backups.options.continuous.as_ref().and_then(|it| it.interval_seconds());
    MIN_ARCHIVER_STALL_TIMEOUT.max(SignedDuration::from_secs(interval.unwrap_or_default() * 2))
}

/// Returns the status, reason and message that continuous backup contributes to the `BackedUp` condition. The status is
/// false if the archiving of writes has fallen behind, and true if point-in-time recovery is available. Returns `None`
/// if continuous backup is disabled or still starting.
pub(super) fn continuous_backup_status_reason_message(
    backups: &ObservedBackupState,
    now: Timestamp,
) -> Option<(bool, &'static str, String)> {
    let options = backups.options.continuous.as_ref()?;
    let (interval, keep, log) = (&options.interval, &options.keep, &backups.log);
    let failing = backups.latest.as_ref().and_then(|it| it.failing.as_ref());
    if let Some((_, why)) = failing.filter(|_| log.follower.is_none()) {
        let message = format!("writes are not being archived: {why}");
        return Some((false, ContinuousBackupView::FALLING_BEHIND_REASON, message));
    }
    let is_behind = stall_start(backups).is_some_and(|it| {
        log.was_behind || now.duration_since(it) >= archiver_stall_timeout(backups)
    });
    if is_behind {
        let latest = backups.usable_backup();
        let latest = latest
            .map(|(name, time)| format!(". The latest full backup, {name}, was taken at {time}"));
        let message = format!("{}{}", describe_stall(backups)?, latest.unwrap_or_default());
        return Some((false, ContinuousBackupView::FALLING_BEHIND_REASON, message));
    }
    let status = continuous_backup_status(backups)?;
    let since = status.since?.0;
    let message = describe_stall(backups).unwrap_or_else(|| {
        let uninterrupted = status.uninterrupted_since.map_or(since, |it| it.0);
        let earlier = match uninterrupted > since {
            true => format!(", and to earlier times back to {since} unless archiving was interrupted then"),
            false => String::new(),
        };
        format!(
            "new writes are archived every {interval}. Within the last {keep}, point-in-time recovery \
             can restore the cluster to any time after {uninterrupted}{earlier}"
        )
    });
    Some((true, "Continuous", message))
}

fn stall_start(backups: &ObservedBackupState) -> Option<Timestamp> {
    backups.log.stalled_since.or(backups.log.follower.as_ref().and_then(|it| it.silent_since))
}

/// Says since when and why writes are not being stored. Returns `None` if they are, or continuous backup is disabled.
pub(super) fn describe_stall(backups: &ObservedBackupState) -> Option<String> {
    backups.options.continuous.as_ref().filter(|_| working_archiver(backups).is_none())?;
    let state = match stall_start(backups) {
        Some(since) => format!("stalled at {since}"),
        None => "is not running".to_owned(),
    };
    let why = match backups.log.follower.as_ref().map(|it| it.why.as_deref()) {
        None => "Reason: the continuous backup pod does not exist".to_owned(),
        Some(Some(why)) => format!("Reason: {why}"),
        Some(None) => {
            "Check that the cluster has quorum. Then read the log and events of the pod whose name \
            ends with -follow"
                .to_owned()
        }
    };
    Some(format!("the continuous backup {state}, so new writes are not protected. {why}"))
}

/// Returns the archiver if it is adding the cluster's writes to a log that can be restored from the configured store.
pub(super) fn working_archiver(backups: &ObservedBackupState) -> Option<&LogArchiverPodView> {
    let log = &backups.log;
    let archiver = log.follower.as_ref().filter(|it| it.silent_since.is_none())?;
    // An outdated pod may write to the previous store, or to the log from before a quorum recovery.
    let is_current = log.made_from.is_none() || archiver.made_from == log.made_from;
    (is_current || backups.usable_backup().is_some()).then_some(archiver)
}

pub(super) fn continuous_backup_status(backups: &ObservedBackupState) -> Option<ContinuousStatus> {
    backups.options.continuous.as_ref()?;
    let (working, known) = (working_archiver(backups), &backups.log.known);
    let since = working.and_then(|it| it.window_start).or_else(|| estimate_window_start(backups));
    let reported = working.and_then(|it| it.uninterrupted_since);
    let last = reported.or(known.uninterrupted_since.as_ref().map(|it| it.0));
    // The kubelet also sees long interruptions if the operator cannot reach the archiver.
    let last = last.max(working.and_then(|it| it.ready_since));
    Some(ContinuousStatus {
        following: working.is_some(),
        since: since.map(Time),
        uninterrupted_since: since.zip(last).map(|(since, last)| Time(since.max(last))),
    })
}

/// Returns the start of the recovery window without the archiver's report: the last known one if it still holds, or
/// else the latest full backup.
fn estimate_window_start(backups: &ObservedBackupState) -> Option<Timestamp> {
    // A stalled archiver that finds a full backup newer than the end of the log may resume from it, leaving a gap.
    let completed = backups.latest.as_ref().and_then(|it| it.completed);
    let has_gap = backups.log.follower.as_ref().is_some_and(|it| {
        it.wants_backup.is_some() || it.silent_since.is_some_and(|since| completed > Some(since))
    });
    let is_following = working_archiver(backups).is_some();
    let known = backups.log.known.since.as_ref().map(|it| it.0);
    let latest = backups.usable_backup().map(|(_, time)| time);
    known
        .filter(|_| !has_gap && (is_following || latest.is_some()))
        .or_else(|| latest.or(backups.latest.as_ref()?.time).filter(|_| is_following))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        api::{BackupOptions, Continuous},
        backup::backed_up_condition,
        observe::LatestBackup,
    };

    fn at(text: &str) -> Timestamp {
        format!("2026-12-20T{text}Z").parse().expect("a time")
    }

    fn backups(archiver: LogArchiverPodView, known: ContinuousStatus) -> ObservedBackupState {
        let continuous = Some(Continuous::default());
        let (name, time) = (Some("b".to_owned()), Some(at("06:00:00")));
        ObservedBackupState {
            options: BackupOptions { continuous, ..BackupOptions::default() },
            since: Some(at("01:00:00")),
            latest: Some(LatestBackup { name, time, ..LatestBackup::default() }),
            log: ContinuousBackupView { follower: Some(archiver), known, ..Default::default() },
            ..ObservedBackupState::default()
        }
    }

    fn stalled_archiver(since: &str) -> LogArchiverPodView {
        let why = Some("503 SlowDown".to_owned());
        LogArchiverPodView { silent_since: Some(at(since)), why, ..LogArchiverPodView::default() }
    }

    #[test]
    fn only_a_long_archiver_stall_is_reported() {
        let archiving = backups(LogArchiverPodView::default(), ContinuousStatus::default());
        let known = continuous_backup_status(&archiving).expect("continuous backup is enabled");
        assert_eq!((known.following, known.since.as_ref()), (true, Some(&Time(at("06:00:00")))));
        let condition = |backups: &ObservedBackupState, now| {
            backed_up_condition(backups, at(now)).map(|(holds, reason, _)| (holds, reason))
        };
        assert_eq!(condition(&archiving, "07:00:00"), Some((true, "Continuous")));
        let away = backups(stalled_archiver("07:00:00"), known);
        assert_eq!(condition(&away, "07:04:59"), Some((true, "Continuous")));
        assert_eq!(condition(&away, "07:05:00"), Some((false, "FallingBehind")));
        let (_, _, message) = backed_up_condition(&away, at("07:05:00")).expect("a condition");
        let expected = "503 SlowDown. The latest full backup, b, was taken at";
        assert!(message.contains(expected), "{message}");
        // Nothing is reported before the archiver has run for the first time.
        let new = backups(stalled_archiver("07:00:00"), ContinuousStatus::default());
        assert_eq!(condition(&new, "07:01:00"), None);
    }

    #[test]
    fn after_a_gap_recovery_starts_at_the_next_full_backup() {
        let known = ContinuousStatus {
            following: true,
            since: Some(Time(at("02:00:00"))),
            uninterrupted_since: None,
        };
        let wants_backup = Some(at("07:00:00"));
        let lost = LogArchiverPodView { wants_backup, ..stalled_archiver("07:00:00") };
        let lost =
            continuous_backup_status(&backups(lost, known)).expect("continuous backup is enabled");
        assert_eq!(lost, ContinuousStatus::default());
        let again = continuous_backup_status(&backups(LogArchiverPodView::default(), lost))
            .expect("continuous backup is enabled");
        assert_eq!(again.since, Some(Time(at("06:00:00"))));
    }

    #[test]
    fn a_new_pod_does_not_reset_the_time_without_stored_writes() {
        let reason = |backups: &ObservedBackupState| {
            continuous_backup_status_reason_message(backups, at("07:05:00")).map(|it| it.1)
        };
        let mut recreated = backups(stalled_archiver("07:04:30"), ContinuousStatus::default());
        assert_eq!(reason(&recreated), None);
        let mut after_restart = recreated.clone();
        after_restart.log.was_behind = true;
        assert_eq!(reason(&after_restart), Some("FallingBehind"));
        recreated.log.stalled_since = Some(at("07:00:00"));
        assert_eq!(reason(&recreated), Some("FallingBehind"));
        recreated.log.follower = None;
        assert_eq!(reason(&recreated), Some("FallingBehind"));
    }
}

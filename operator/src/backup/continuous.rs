//! Computes the status of continuous backup, and its effect on the `BackedUp` condition. In continuous backup, a log
//! archiver pod copies every etcd write to the backup store.
//!
//! Invariants:
//! - A long stall of the archiver is reported as a problem. A mere restart is not.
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
    let (interval, keep) = (&options.interval, &options.keep);
    let (log, archiver) = (&backups.log, backups.log.follower.as_ref());
    let failing = backups.latest.as_ref().and_then(|it| it.failing.as_ref());
    if let Some((_, why)) = failing.filter(|_| archiver.is_none()) {
        let message = format!("writes are not being archived: {why}");
        return Some((false, ContinuousBackupView::FALLING_BEHIND_REASON, message));
    }
    if let Some(since) = log.stalled_since.or(archiver.and_then(|it| it.silent_since))
        && (log.was_behind || now.duration_since(since) >= archiver_stall_timeout(backups))
    {
        let latest = backups.latest.as_ref().and_then(|it| Some((it.name.as_ref()?, it.time?)));
        let latest = latest
            .map(|(name, time)| format!(". The latest full backup, {name}, was taken at {time}"));
        let why = match archiver.map(|it| it.why.as_deref()) {
            None => "Reason: the continuous backup pod does not exist".to_owned(),
            Some(Some(why)) => format!("Reason: {why}"),
            Some(None) => "Check the log and events of the continuous backup pod, whose name ends \
                with -follow"
                .to_owned(),
        };
        let message = format!(
            "the continuous backup stalled at {since}, so new writes are not protected. {why}{}",
            latest.unwrap_or_default()
        );
        return Some((false, ContinuousBackupView::FALLING_BEHIND_REASON, message));
    }
    // A pod that is only being recreated is not reported.
    archiver?;
    let since = continuous_backup_status(backups)?.since?.0;
    let message = format!(
        "new writes are archived every {interval}. Point-in-time recovery can restore the cluster \
         to any time in the last {keep} that is after {since}"
    );
    Some((true, "Continuous", message))
}

pub(super) fn continuous_backup_status(backups: &ObservedBackupState) -> Option<ContinuousStatus> {
    backups.options.continuous.as_ref()?;
    let archiver = backups.log.follower.as_ref();
    let following = archiver.is_some_and(|it| it.silent_since.is_none());
    // A stalled archiver that finds a full backup newer than the end of the log may resume from it, leaving a gap.
    let completed = backups.latest.as_ref().and_then(|it| it.completed);
    let is_passed_over =
        |it: &LogArchiverPodView| it.silent_since.is_some_and(|since| completed > Some(since));
    let has_gap = archiver.is_some_and(|it| it.wants_backup.is_some() || is_passed_over(it));
    let known = backups.log.known.since.clone().filter(|_| !has_gap);
    let latest = || backups.latest.as_ref()?.time.filter(|_| following);
    Some(ContinuousStatus { following, since: known.or_else(|| latest().map(Time)) })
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
        let known = ContinuousStatus { following: true, since: Some(Time(at("02:00:00"))) };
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

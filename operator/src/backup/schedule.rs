//! Determines when a scheduled backup is due.

use jiff::{Timestamp, tz::TimeZone};

pub use crate::api::schedule::Schedule;
use crate::{api::schedule::is_from_clock_jump, observe::ObservedBackupState};

/// Annotation that marks a scheduled backup, to which the schedule's retention policy applies.
pub(crate) const SCHEDULED_BACKUP_ANNOTATION: &str = "etcd.etcd.io/scheduled";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DueBackup {
    /// Name of the EtcdBackup. It is deterministic, so two operators cannot create duplicates.
    pub name: String,
    /// The schedule time that the backup is for.
    pub time: Timestamp,
}

/// Returns the scheduled backup that is due, if any. If several scheduled times were missed, only one backup is due.
#[must_use]
pub(crate) fn find_due_scheduled_backup(
    cluster: &str,
    backups: &ObservedBackupState,
    now: Timestamp,
) -> Option<DueBackup> {
    let schedule: Schedule = backups.options.schedule.as_ref()?.parse().ok()?;
    let last = backups.scheduled.or(backups.since)?;
    let time = schedule
        .last_at_or_before(now)
        .filter(|time| *time > last || is_from_clock_jump(last, now))?;
    let stamp = time.to_zoned(TimeZone::UTC).strftime("%Y%m%d-%H%M");
    Some(DueBackup { name: format!("{cluster}-{stamp}"), time })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::BackupOptions;

    fn at(text: &str) -> Timestamp {
        text.parse().expect("a time")
    }

    fn backups(schedule: &str, scheduled: Option<&str>) -> ObservedBackupState {
        ObservedBackupState {
            options: BackupOptions { schedule: Some(schedule.to_owned()), ..Default::default() },
            since: Some(at("2026-12-20T05:10:00Z")),
            scheduled: scheduled.map(at),
            ..ObservedBackupState::default()
        }
    }

    fn due_at(schedule: &str, scheduled: Option<&str>, now: &str) -> Option<String> {
        find_due_scheduled_backup("demo", &backups(schedule, scheduled), at(now))
            .map(|due| due.name)
    }

    #[test]
    fn missed_times_trigger_a_single_backup() {
        let every_six = "0 */6 * * *";
        assert_eq!(due_at(every_six, None, "2026-12-20T05:59:59Z"), None);
        let first = due_at(every_six, None, "2026-12-20T06:00:00Z");
        assert_eq!(first.as_deref(), Some("demo-20261220-0600"));
        let previous = Some("2026-12-20T06:00:00Z");
        assert_eq!(due_at(every_six, previous, "2026-12-20T11:59:00Z"), None);
        let late = due_at(every_six, previous, "2026-12-24T13:00:00Z");
        assert_eq!(late.as_deref(), Some("demo-20261224-1200"));
    }

    #[test]
    fn only_standard_cron_syntax_is_accepted() {
        for text in ["0 3 * * *", " 0 3 * * 1-5 ", "*/10 9-17 * * MON-FRI", "@daily"] {
            assert!(text.parse::<Schedule>().is_ok(), "{text}");
        }
        for text in ["", "0 3 * *", "0 0 3 * * *", "61 * * * *", "every day"] {
            assert!(text.parse::<Schedule>().is_err(), "{text}");
        }
        let never: Schedule = "0 0 30 2 *".parse().expect("five fields");
        assert_eq!(never.next_after(at("2026-12-20T00:00:00Z")), None);
    }

    #[test]
    fn backups_resume_after_a_clock_jump_is_corrected() {
        let due = |scheduled| due_at("0 */6 * * *", Some(scheduled), "2026-12-20T11:59:00Z");
        assert_eq!(due("2030-01-01T00:00:00Z").as_deref(), Some("demo-20261220-0600"));
        assert_eq!(due("2026-12-20T06:00:00Z"), None);
        assert_eq!(due("2026-12-20T12:00:00Z"), None, "a small clock skew is not a jump");
    }
}

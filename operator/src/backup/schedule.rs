//! Determines when a scheduled backup is due.

use jiff::{Timestamp, tz::TimeZone};

use crate::observe::Backups;
pub use crate::schedule::Schedule;

/// A scheduled backup that is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Due {
    /// Name of the EtcdBackup. It is deterministic, so two operators cannot create duplicates.
    pub name: String,
    /// The schedule time that the backup is for.
    pub time: Timestamp,
}

/// Returns the scheduled backup that is due, if any. One backup makes up for any number of missed schedule times.
#[must_use]
pub fn due(cluster: &str, backups: &Backups, now: Timestamp) -> Option<Due> {
    let schedule: Schedule = backups.options.schedule.as_ref()?.parse().ok()?;
    let last = backups.scheduled.or(backups.since)?;
    let time = schedule.until(now).filter(|time| *time > last)?;
    let stamp = time.to_zoned(TimeZone::UTC).strftime("%Y%m%d-%H%M");
    Some(Due { name: format!("{cluster}-{stamp}"), time })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::BackupOptions;

    fn at(text: &str) -> Timestamp {
        text.parse().expect("a time")
    }

    fn backups(schedule: &str, scheduled: Option<&str>) -> Backups {
        Backups {
            options: BackupOptions {
                schedule: Some(schedule.to_owned()),
                ..BackupOptions::default()
            },
            since: Some(at("2026-12-20T05:10:00Z")),
            scheduled: scheduled.map(at),
            ..Backups::default()
        }
    }

    fn due_at(schedule: &str, scheduled: Option<&str>, now: &str) -> Option<String> {
        due("demo", &backups(schedule, scheduled), at(now)).map(|due| due.name)
    }

    #[test]
    fn missed_times_are_made_up_for_once() {
        let every_six = "0 */6 * * *";
        assert_eq!(due_at(every_six, None, "2026-12-20T05:59:59Z"), None);
        let first = due_at(every_six, None, "2026-12-20T06:00:00Z");
        assert_eq!(first.as_deref(), Some("demo-20261220-0600"));
        let begun = Some("2026-12-20T06:00:00Z");
        assert_eq!(due_at(every_six, begun, "2026-12-20T11:59:00Z"), None);
        let late = due_at(every_six, begun, "2026-12-24T13:00:00Z");
        assert_eq!(late.as_deref(), Some("demo-20261224-1200"));
    }

    #[test]
    fn what_cron_takes_is_taken_and_six_fields_are_not() {
        for text in ["0 3 * * *", " 0 3 * * 1-5 ", "*/10 9-17 * * MON-FRI", "@daily"] {
            assert!(text.parse::<Schedule>().is_ok(), "{text}");
        }
        for text in ["", "0 3 * *", "0 0 3 * * *", "61 * * * *", "every day"] {
            assert!(text.parse::<Schedule>().is_err(), "{text}");
        }
        let never: Schedule = "0 0 30 2 *".parse().expect("five fields");
        assert_eq!(never.after(at("2026-12-20T00:00:00Z")), None);
    }
}

//! Maintenance windows, during which the operator may disrupt healthy members.
//!
//! Invariants: a window follows local wall-clock time across daylight saving changes.

use std::iter::successors;

use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp, tz::TimeZone};
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::schedule::Schedule;

/// Restricts when the operator may restart or defragment healthy members.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Maintenance {
    /// Time windows in which the operator may start to restart or defragment healthy members. If the list is empty (the
    /// default), the user must approve each such operation with an annotation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub windows: Vec<MaintenanceWindow>,
}

/// A recurring maintenance window.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MaintenanceWindow {
    /// Cron schedule on which the window opens (minute, hour, day of month, month, day of week), for example `0 2 * *
    /// 6`.
    #[schemars(length(min = 1, max = 100))]
    pub schedule: String,
    /// Length of the window, for example `4h` or `90m`.
    #[schemars(length(min = 2, max = 32))]
    pub duration: String,
    /// Time zone of the schedule, as in `Europe/Berlin`. Defaults to UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidWindow {
    #[error(
        "schedule is {0:?}: use a five-field cron expression, such as `0 2 * * 6` (Saturdays \
         at 02:00)"
    )]
    Schedule(String),
    /// `duration` is not a positive duration.
    #[error("duration is {0:?}: use a duration such as 4h or 90m")]
    Duration(String),
    /// `timeZone` is not in the IANA time zone database.
    #[error("timeZone is {0:?}: use a time zone name such as Europe/Berlin or UTC")]
    TimeZone(String),
}

/// The largest daylight saving shift of any time zone.
const MAX_DST_SHIFT: SignedDuration = SignedDuration::from_hours(2);
const ONE_SECOND: SignedDuration = SignedDuration::from_secs(1);
/// The maximum number of cron occurrences to examine when searching for the start of a maintenance window.
///
/// To allow for daylight saving changes, the search may have to skip four hours (twice `MAX_DST_SHIFT`) of occurrences.
/// The limit exceeds the 240 occurrences that a schedule that fires every minute has in that time.
const MAX_CRON_OCCURRENCES_TO_SEARCH: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MaintenanceWindowState {
    Open,
    /// The window is closed. Holds the next opening time, if there is one.
    Closed(Option<Timestamp>),
}

impl MaintenanceWindow {
    /// Returns the state of the window at `now`.
    ///
    /// # Errors
    /// Fails if the schedule, duration or time zone is invalid.
    pub(crate) fn state_at(&self, now: Timestamp) -> Result<MaintenanceWindowState, InvalidWindow> {
        let (schedule, length, zone) = self.parse_schedule_duration_and_zone()?;
        // `Schedule` has no time zone support, so evaluate it on local wall-clock time as if that were UTC.
        let wall = |time: Timestamp| {
            zone.to_datetime(time).to_zoned(TimeZone::UTC).map_or(time, |it| it.timestamp())
        };
        let instant = |time: Timestamp| {
            let wall = TimeZone::UTC.to_datetime(time);
            wall.to_zoned(zone.clone()).map(|it| it.timestamp()).ok()
        };
        // When clocks go back, a local hour repeats. A window that opened during that hour stays open.
        let (from, until) = (wall(now) - MAX_DST_SHIFT, wall(now) + MAX_DST_SHIFT);
        let previous = |time: &Timestamp| schedule.last_at_or_before(*time - ONE_SECOND);
        let earlier = successors(schedule.last_at_or_before(until), previous);
        let opened = earlier
            .take(MAX_CRON_OCCURRENCES_TO_SEARCH)
            .find(|it| instant(*it).is_some_and(|it| it <= now));
        let ends = opened.and_then(|it| instant(it.checked_add(length).ok()?));
        let later = successors(schedule.next_after(from), |it| schedule.next_after(*it));
        let opens =
            || later.take(MAX_CRON_OCCURRENCES_TO_SEARCH).filter_map(instant).find(|it| *it > now);
        Ok(match ends {
            Some(ends) if now < ends => MaintenanceWindowState::Open,
            _ => MaintenanceWindowState::Closed(opens()),
        })
    }

    pub(super) fn parse_schedule_duration_and_zone(
        &self,
    ) -> Result<(Schedule, SignedDuration, TimeZone), InvalidWindow> {
        let Self { schedule, duration, time_zone } = self;
        let read: Schedule =
            schedule.parse().map_err(|_| InvalidWindow::Schedule(schedule.clone()))?;
        let length = duration.trim().parse::<Span>().ok().filter(|it| it.is_positive());
        let length = length.and_then(|it| it.to_duration(SpanRelativeTo::days_are_24_hours()).ok());
        let length = length.ok_or_else(|| InvalidWindow::Duration(duration.clone()))?;
        let zone = match time_zone.as_deref().map(str::trim) {
            None => TimeZone::UTC,
            Some(name) => {
                TimeZone::get(name).map_err(|_| InvalidWindow::TimeZone(name.to_owned()))?
            }
        };
        Ok((read, length, zone))
    }
}

impl Maintenance {
    pub(crate) fn warnings_for_impossible_schedules(&self) -> impl Iterator<Item = String> {
        let schedules = self.windows.iter().map(|window| &window.schedule);
        let never = schedules.filter(|it| it.parse::<Schedule>().is_ok_and(|it| it.never_fires()));
        never.map(|schedule| format!(
            "spec.maintenance.windows has the schedule {schedule:?}, which never fires: choose a day that exists in that month, or remove the window"
        ))
    }

    /// Returns whether any window is open at `now` or, if not, when the next one opens. Ignores invalid windows.
    pub(crate) fn state_at(&self, now: Timestamp) -> MaintenanceWindowState {
        use MaintenanceWindowState::{Closed, Open};
        let states = self.windows.iter().filter_map(|window| window.state_at(now).ok());
        states.fold(Closed(None), |all, next| match (all, next) {
            (Open, _) | (_, Open) => Open,
            (Closed(one), Closed(other)) => Closed([one, other].into_iter().flatten().min()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(schedule: &str, duration: &str, zone: Option<&str>) -> MaintenanceWindow {
        let (schedule, duration) = (schedule.to_owned(), duration.to_owned());
        MaintenanceWindow { schedule, duration, time_zone: zone.map(str::to_owned) }
    }

    fn state(
        schedule: &str,
        duration: &str,
        zone: Option<&str>,
        now: &str,
    ) -> MaintenanceWindowState {
        window(schedule, duration, zone).state_at(now.parse().expect("a time")).expect("a window")
    }

    fn closed(until: &str) -> MaintenanceWindowState {
        MaintenanceWindowState::Closed(Some(until.parse().expect("a time")))
    }

    #[test]
    fn a_window_opens_and_closes() {
        let saturdays = |now| state("0 2 * * 6", "4h", None, now);
        assert_eq!(saturdays("2026-12-26T01:59:59Z"), closed("2026-12-26T02:00:00Z"));
        assert_eq!(saturdays("2026-12-26T02:00:00Z"), MaintenanceWindowState::Open);
        assert_eq!(saturdays("2026-12-26T05:59:59Z"), MaintenanceWindowState::Open);
        assert_eq!(saturdays("2026-12-26T06:00:00Z"), closed("2027-01-02T02:00:00Z"));
    }

    #[test]
    fn a_window_follows_local_time_across_dst() {
        let berlin = |now| state("0 2 * * *", "1h", Some("Europe/Berlin"), now);
        assert_eq!(berlin("2026-12-24T01:30:00Z"), MaintenanceWindowState::Open);
        assert_eq!(berlin("2026-07-24T00:30:00Z"), MaintenanceWindowState::Open);
        assert_eq!(berlin("2026-07-24T01:30:00Z"), closed("2026-07-25T00:00:00Z"));
        // On this day there is no 02:00: the clocks go from there to 03:00.
        assert_eq!(berlin("2026-03-29T01:30:00Z"), closed("2026-03-30T00:00:00Z"));
        let night = |now| state("0 22 * * 6", "8h", Some("Europe/Berlin"), now);
        assert_eq!(night("2026-03-29T03:59:00Z"), MaintenanceWindowState::Open);
        assert_eq!(night("2026-03-29T04:00:00Z"), closed("2026-04-04T20:00:00Z"));
        // On this day, 02:00 occurs twice.
        let early = |now| state("30 2 * * *", "4h", Some("Europe/Berlin"), now);
        assert_eq!(early("2026-10-25T00:45:00Z"), MaintenanceWindowState::Open);
        assert_eq!(early("2026-10-25T01:10:00Z"), MaintenanceWindowState::Open);
        assert_eq!(early("2026-10-25T05:30:00Z"), closed("2026-10-26T01:30:00Z"));
    }

    #[test]
    fn an_invalid_window_names_its_field() {
        let error = |schedule: &str, duration: &str, zone: &str| {
            let window = window(schedule, duration, Some(zone));
            let now = "2026-12-24T00:00:00Z".parse().expect("a time");
            window.state_at(now).expect_err("refused").to_string()
        };
        assert!(error("Sat 02:00", "4h", "UTC").starts_with("schedule is"));
        assert!(error("0 2 * * 6", "4", "UTC").starts_with("duration is"));
        assert!(error("0 2 * * 6", "4h", "Berlin").starts_with("timeZone is"));
    }

    #[test]
    fn an_impossible_window_never_opens_and_a_rare_one_does() {
        let state_of = |schedule| state(schedule, "4h", None, "2026-12-24T00:00:00Z");
        assert_eq!(state_of("0 2 31 6 *"), MaintenanceWindowState::Closed(None));
        assert_eq!(state_of("0 2 29 2 *"), closed("2028-02-29T02:00:00Z"));
    }
}

//! The retention policy for scheduled backups (`spec.backup.keep`).
//!
//! Invariants: the newest backup is always kept, even if all counts are zero.

use std::collections::BTreeSet;

use jiff::{Timestamp, civil::ISOWeekDate, tz::TimeZone};

use crate::api::Keep;

pub(crate) type RetainedBackupTimes = BTreeSet<Timestamp>;

/// Returns the times of the backups to keep:
/// - the `rule.last` newest backups (at least one),
/// - the last backup of each of the latest `rule.daily` days,
/// - the last backup of each of the latest `rule.weekly` weeks.
///
/// Days and weeks are in UTC. Those without a backup are not counted.
#[must_use]
pub(crate) fn times_of_backups_to_keep(
    times: &BTreeSet<Timestamp>,
    rule: &Keep,
) -> RetainedBackupTimes {
    let last = times.iter().rev().take(saturating_usize(rule.last).max(1));
    let utc_date = |time: Timestamp| time.to_zoned(TimeZone::UTC).date();
    let days = last_backup_time_per_period(times, rule.daily, utc_date);
    let weeks = last_backup_time_per_period(times, rule.weekly, |time| {
        let week: ISOWeekDate = utc_date(time).iso_week_date();
        (week.year(), week.week())
    });
    last.copied().chain(days).chain(weeks).collect()
}

/// Groups `times` into periods with `period_of`. Returns the last time in each of the `count` newest periods.
fn last_backup_time_per_period<T: PartialEq>(
    times: &BTreeSet<Timestamp>,
    count: u32,
    period_of: impl Fn(Timestamp) -> T,
) -> Vec<Timestamp> {
    let mut found: Vec<Timestamp> = times.iter().rev().copied().collect();
    found.dedup_by_key(|time| period_of(*time));
    found.truncate(saturating_usize(count));
    found
}

fn saturating_usize(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use jiff::ToSpan;

    use super::*;

    fn policy(last: u32, daily: u32, weekly: u32) -> Keep {
        Keep { last, daily, weekly }
    }

    /// Returns one timestamp every six hours for four weeks, ending on Monday, 21 December 2026 at noon.
    fn four_weeks_of_backups() -> BTreeSet<Timestamp> {
        let last: Timestamp = "2026-12-21T12:00:00Z".parse().expect("a time");
        (0..112).map(|n| last - (6 * n).hours()).collect()
    }

    fn retained_times(rule: &Keep) -> Vec<String> {
        let kept = times_of_backups_to_keep(&four_weeks_of_backups(), rule);
        kept.iter().map(|it| it.to_string()).collect()
    }

    #[test]
    fn keeps_the_latest_daily_and_weekly_backups() {
        let expected = [
            "2026-12-19T18:00:00Z",
            "2026-12-20T18:00:00Z",
            "2026-12-21T06:00:00Z",
            "2026-12-21T12:00:00Z",
        ];
        assert_eq!(retained_times(&policy(2, 3, 2)), expected);
        assert_eq!(retained_times(&policy(8, 7, 4)).len(), 8 + 4 + 2);
    }

    #[test]
    fn newest_backup_is_always_kept() {
        assert_eq!(retained_times(&policy(0, 0, 0)), ["2026-12-21T12:00:00Z"]);
        assert!(times_of_backups_to_keep(&BTreeSet::new(), &policy(0, 0, 0)).is_empty());
    }

    #[test]
    fn incremental_pruning_matches_pruning_once() {
        let rule = policy(3, 4, 3);
        let mut kept_so_far = BTreeSet::new();
        for time in four_weeks_of_backups() {
            kept_so_far.insert(time);
            kept_so_far = times_of_backups_to_keep(&kept_so_far, &rule);
        }
        // Pruning after each backup keeps the same backups as pruning once at the end.
        assert_eq!(kept_so_far, times_of_backups_to_keep(&four_weeks_of_backups(), &rule));
    }
}

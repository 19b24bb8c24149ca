//! The retention policy for scheduled backups (`spec.backup.keep`).
//!
//! Invariants: the newest backup is always kept, even if all counts are zero.

use std::collections::BTreeSet;

use jiff::{Timestamp, civil::ISOWeekDate, tz::TimeZone};

use crate::api::Keep;

/// The timestamps of the backups that the retention policy keeps.
pub type Kept = BTreeSet<Timestamp>;

/// Applies the retention policy to backups taken at `times`. Keeps the most recent ones, plus the last one of each
/// recent day and week (UTC) that has a backup.
#[must_use]
pub fn keep(times: &BTreeSet<Timestamp>, rule: &Keep) -> Kept {
    let last = times.iter().rev().take(count(rule.last).max(1));
    let days = last_of_each(times, rule.daily, |time| civil(time).date());
    let weeks = last_of_each(times, rule.weekly, |time| {
        let week: ISOWeekDate = civil(time).date().iso_week_date();
        (week.year(), week.week())
    });
    last.copied().chain(days).chain(weeks).collect()
}

/// Returns the last timestamp of each of the `spans` most recent periods. `span` maps a timestamp to its period.
fn last_of_each<T: PartialEq>(
    times: &BTreeSet<Timestamp>,
    spans: u32,
    span: impl Fn(Timestamp) -> T,
) -> Vec<Timestamp> {
    let mut found: Vec<Timestamp> = Vec::new();
    for time in times.iter().rev() {
        let is_new = found.last().is_none_or(|it| span(*it) != span(*time));
        if is_new && found.len() == count(spans) {
            break;
        }
        if is_new {
            found.push(*time);
        }
    }
    found
}

fn civil(time: Timestamp) -> jiff::civil::DateTime {
    time.to_zoned(TimeZone::UTC).datetime()
}

fn count(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use jiff::ToSpan;

    use super::*;

    fn rule(last: u32, daily: u32, weekly: u32) -> Keep {
        Keep { last, daily, weekly }
    }

    /// Returns one timestamp every six hours for four weeks, ending on Monday, 21 December 2026 at noon.
    fn four_weeks() -> BTreeSet<Timestamp> {
        let last: Timestamp = "2026-12-21T12:00:00Z".parse().expect("a time");
        (0..112).map(|n| last - (6 * n).hours()).collect()
    }

    fn kept(rule: &Keep) -> Vec<String> {
        let kept = keep(&four_weeks(), rule);
        kept.iter().map(|it| it.to_string()).collect()
    }

    #[test]
    fn the_last_ones_stay_and_the_last_of_each_day_and_week() {
        assert_eq!(
            kept(&rule(2, 3, 2)),
            [
                "2026-12-19T18:00:00Z",
                "2026-12-20T18:00:00Z",
                "2026-12-21T06:00:00Z",
                "2026-12-21T12:00:00Z",
            ]
        );
        assert_eq!(kept(&rule(8, 7, 4)).len(), 8 + 4 + 2);
    }

    #[test]
    fn the_newest_stays_whatever_the_numbers_say() {
        assert_eq!(kept(&rule(0, 0, 0)), ["2026-12-21T12:00:00Z"]);
        assert!(keep(&BTreeSet::new(), &rule(0, 0, 0)).is_empty());
    }

    #[test]
    fn what_was_kept_once_is_kept_until_newer_ones_take_its_place() {
        let rule = rule(3, 4, 3);
        let mut there = BTreeSet::new();
        for time in four_weeks() {
            there.insert(time);
            there = keep(&there, &rule);
        }
        // Pruning after each backup keeps the same backups as pruning once at the end.
        assert_eq!(there, keep(&four_weeks(), &rule));
    }
}

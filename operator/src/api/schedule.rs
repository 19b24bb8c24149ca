//! Five-field cron schedules. They are evaluated in UTC, so that daylight saving time never repeats or skips an hour.
//!
//! Invariants: finding the next or previous occurrence scans at most 40 years, because every year's calendar recurs
//! within that time. Schedules that never fire are detected during parsing. Otherwise the `croner` crate would scan up
//! to the year 5000.

use std::str::FromStr;

use chrono::{DateTime, Utc};
use croner::{
    Cron, CronPattern, Weekday,
    errors::CronError,
    parser::{CronParser, Seconds, Year},
    time::days_in_month,
};
use jiff::{SignedDuration, Timestamp};

const MAX_SCHEDULE_CHARS: usize = 255;

const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_hours(1);

/// Whether `recorded` is so far after `now` that the clock must have jumped.
pub(crate) fn is_from_clock_jump(recorded: Timestamp, now: Timestamp) -> bool {
    recorded.duration_since(now) > MAX_CLOCK_SKEW
}

/// A parsed five-field cron schedule.
#[derive(Clone, Debug)]
pub struct Schedule {
    cron: Cron,
    ever_fires: bool,
}

impl FromStr for Schedule {
    type Err = CronError;

    /// Parses a five-field cron expression. A sixth field is rejected, because it could mean either seconds or years.
    fn from_str(text: &str) -> Result<Self, CronError> {
        if text.chars().count() > MAX_SCHEDULE_CHARS {
            let why = format!(
                "the cron schedule is too long: use at most {MAX_SCHEDULE_CHARS} characters"
            );
            return Err(CronError::InvalidPattern(why));
        }
        let parser =
            CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed).build();
        let cron = parser.parse(text.trim())?;
        Ok(Self { ever_fires: ever_fires(&cron.pattern), cron })
    }
}

/// Whether the cron `pattern` matches any real date and time. For example, `0 0 30 2 *` (30 February) does not.
fn ever_fires(pattern: &CronPattern) -> bool {
    const LEAP_YEAR: i32 = 2024;
    const NON_LEAP_YEAR: i32 = 2025;
    // Every date falls on every weekday in some year, and only February varies in length. So it is enough to try each
    // date with each weekday, and February with both lengths.
    let has_matching_day = |(year, month): (i32, u32)| {
        (0..7).map(Weekday::from_days_from_sunday).any(|weekday| {
            let mut days = 1..=days_in_month(year, month);
            days.any(|day| pattern.day_match(year, month, day, weekday) == Ok(true))
        })
    };
    let months = (1..=12).map(|month| (LEAP_YEAR, month)).chain([(NON_LEAP_YEAR, 2)]);
    (0..60).any(|minute| pattern.minute_match(minute) == Ok(true))
        && (0..24).any(|hour| pattern.hour_match(hour) == Ok(true))
        && months.filter(|(_, month)| pattern.month_match(*month) == Ok(true)).any(has_matching_day)
}

impl Schedule {
    /// Returns the first occurrence after `time`, or `None` if there is none, as for 30 February.
    #[must_use]
    pub fn next_after(&self, time: Timestamp) -> Option<Timestamp> {
        let found =
            self.cron_if_it_ever_fires()?.find_next_occurrence(&to_chrono(time)?, false).ok()?;
        Timestamp::from_second(found.timestamp()).ok()
    }

    /// Whether the schedule names only dates that do not exist, such as 31 June.
    pub(crate) fn never_fires(&self) -> bool {
        !self.ever_fires
    }

    #[must_use]
    pub(crate) fn last_at_or_before(&self, time: Timestamp) -> Option<Timestamp> {
        let found =
            self.cron_if_it_ever_fires()?.find_previous_occurrence(&to_chrono(time)?, true).ok()?;
        Timestamp::from_second(found.timestamp()).ok()
    }

    fn cron_if_it_ever_fires(&self) -> Option<&Cron> {
        self.ever_fires.then_some(&self.cron)
    }
}

/// The name and valid range of each cron field, in order.
const CRON_FIELDS: [(&str, &str); 5] = [
    ("minute", "0-59"),
    ("hour", "0-23"),
    ("day of month", "1-31"),
    ("month", "1-12"),
    ("day of week", "0-7"),
];

/// Returns advice on how to fix the invalid cron expression `text`. Unlike the cron parser's errors, the advice says
/// which of the five fields is wrong.
pub(crate) fn describe_cron_error(text: &str) -> String {
    if text.chars().count() > MAX_SCHEDULE_CHARS {
        return format!("shorten it to at most {MAX_SCHEDULE_CHARS} characters");
    }
    let written: Vec<&str> = text.split_whitespace().collect();
    if written.len() == CRON_FIELDS.len() {
        for (at, (name, range)) in CRON_FIELDS.into_iter().enumerate() {
            let value = written[at];
            let mut alone = ["*"; 5];
            alone[at] = value;
            if alone.join(" ").parse::<Schedule>().is_err() {
                let step = if value.contains('/') { ". Write a step as */N or A-B/N" } else { "" };
                return format!("correct the {name} field {value:?} (allowed: {range}){step}");
            }
        }
    }
    "write five fields (minute, hour, day of month, month, day of week), such as `0 */6 * * *`"
        .to_owned()
}

fn to_chrono(time: Timestamp) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(time.as_second(), 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cron_error_names_the_invalid_field() {
        let too_long = format!("{}0 * * * *", "0,".repeat(MAX_SCHEDULE_CHARS));
        for (text, expected) in [
            ("61 * * * *", "minute field \"61\" (allowed: 0-59)"),
            ("0 25 * * MON", "hour field \"25\""),
            ("0 2 * * someday", "day of week field"),
            ("0 0 3 * * *", "write five fields"),
            ("", "write five fields"),
            (too_long.as_str(), "at most 255 characters"),
        ] {
            let message = describe_cron_error(text);
            assert!(message.contains(expected), "{text}: {message}");
        }
    }

    #[test]
    fn an_impossible_schedule_is_not_searched() {
        let now: Timestamp = "2026-12-24T00:00:00Z".parse().unwrap();
        for text in ["0 2 31 6 *", "* * 30 2 *", "0 2 31W 4 *", "0 2 1 * +1#2"] {
            let schedule: Schedule = text.parse().unwrap();
            assert!(schedule.never_fires() && schedule.cron_if_it_ever_fires().is_none(), "{text}");
            assert_eq!((schedule.next_after(now), schedule.last_at_or_before(now)), (None, None));
        }
    }

    #[test]
    fn a_rare_schedule_fires() {
        let now: Timestamp = "2026-12-24T00:00:00Z".parse().unwrap();
        for (text, last, next) in [
            ("0 0 29 2 *", "2024-02-29", "2028-02-29"),
            ("0 0 L 2 *", "2026-02-28", "2027-02-28"),
            ("0 0 1W 5 *", "2026-05-01", "2027-05-03"),
            ("0 0 * 2 1#5", "2016-02-29", "2044-02-29"),
            ("0 0 31 6 1", "2026-06-29", "2027-06-07"),
            // Only in a common year is 22 February the last day with its weekday.
            ("0 0 22 2 +1#L", "2021-02-22", "2027-02-22"),
        ] {
            let schedule: Schedule = text.parse().unwrap();
            let midnight = |date: &str| format!("{date}T00:00:00Z").parse::<Timestamp>().ok();
            assert_eq!(schedule.last_at_or_before(now), midnight(last), "{text}");
            assert_eq!(schedule.next_after(now), midnight(next), "{text}");
        }
    }

    #[test]
    fn the_length_of_a_schedule_is_limited() {
        let parses = |length: usize| format!("{:length$}", "0 2 * * *").parse::<Schedule>().is_ok();
        assert!(parses(MAX_SCHEDULE_CHARS) && !parses(MAX_SCHEDULE_CHARS + 1));
    }
}

//! Five-field cron schedules. They are evaluated in UTC, so that daylight saving time never repeats or skips an hour.

use std::str::FromStr;

use chrono::{DateTime, Utc};
use croner::{
    Cron,
    errors::CronError,
    parser::{CronParser, Seconds, Year},
};
use jiff::Timestamp;

/// A parsed five-field cron schedule.
#[derive(Clone, Debug)]
pub struct Schedule(Cron);

impl FromStr for Schedule {
    type Err = CronError;

    /// Parses a five-field cron expression. Rejects six fields, whose meaning would be ambiguous.
    fn from_str(text: &str) -> Result<Self, CronError> {
        let parser =
            CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed).build();
        parser.parse(text.trim()).map(Self)
    }
}

impl Schedule {
    /// Returns the first occurrence after `time`, or `None` if there is none, as for 30 February.
    #[must_use]
    pub fn next_after(&self, time: Timestamp) -> Option<Timestamp> {
        let found = self.0.find_next_occurrence(&to_chrono(time)?, false).ok()?;
        Timestamp::from_second(found.timestamp()).ok()
    }

    /// Whether the schedule names only dates that do not exist, such as 31 June.
    pub(crate) fn never_fires(&self) -> bool {
        self.next_after(Timestamp::UNIX_EPOCH).is_none()
    }

    #[must_use]
    pub fn last_at_or_before(&self, time: Timestamp) -> Option<Timestamp> {
        let found = self.0.find_previous_occurrence(&to_chrono(time)?, true).ok()?;
        Timestamp::from_second(found.timestamp()).ok()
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

/// Says what is wrong with `text`, which does not parse as a [`Schedule`]. The parser's own errors name no field.
pub(crate) fn describe_cron_error(text: &str) -> String {
    let written: Vec<&str> = text.split_whitespace().collect();
    if written.len() == CRON_FIELDS.len() {
        for (at, (name, range)) in CRON_FIELDS.into_iter().enumerate() {
            let value = written[at];
            let mut alone = ["*"; 5];
            alone[at] = value;
            if alone.join(" ").parse::<Schedule>().is_err() {
                let step = if value.contains('/') { "; write a step as */N or A-B/N" } else { "" };
                return format!("correct the {name} field, {value:?} (its range is {range}{step})");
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
        for (text, expected) in [
            ("61 * * * *", "minute field, \"61\" (its range is 0-59)"),
            ("0 25 * * MON", "hour field, \"25\""),
            ("0 2 * * someday", "day of week field"),
            ("0 0 3 * * *", "write five fields"),
            ("", "write five fields"),
        ] {
            let message = describe_cron_error(text);
            assert!(message.contains(expected), "{text}: {message}");
        }
    }
}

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

fn to_chrono(time: Timestamp) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(time.as_second(), 0)
}

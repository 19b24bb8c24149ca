//! Times that come again.
//!
//! Owns: what the five fields of a schedule mean.
//! Always holds: times are in UTC, so that no day has an hour twice or not at all.
//! Deliberately does not know: what happens at them.

use std::str::FromStr;

use chrono::{DateTime, Utc};
use croner::{
    Cron,
    errors::CronError,
    parser::{CronParser, Seconds, Year},
};
use jiff::Timestamp;

/// A schedule that was understood.
#[derive(Clone, Debug)]
pub struct Schedule(Cron);

impl FromStr for Schedule {
    type Err = CronError;

    /// With six fields, an hour would be read as a minute.
    fn from_str(text: &str) -> Result<Self, CronError> {
        let parser =
            CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed).build();
        parser.parse(text.trim()).map(Self)
    }
}

impl Schedule {
    /// The first time after this one. None when there is none, as for the 30th of February.
    #[must_use]
    pub fn after(&self, time: Timestamp) -> Option<Timestamp> {
        let found = self.0.find_next_occurrence(&of(time)?, false).ok()?;
        Timestamp::from_second(found.timestamp()).ok()
    }

    /// Whether the schedule names only dates that do not exist, such as 31 June.
    pub(crate) fn never_fires(&self) -> bool {
        self.after(Timestamp::UNIX_EPOCH).is_none()
    }

    /// The last time up to this one.
    #[must_use]
    pub fn until(&self, time: Timestamp) -> Option<Timestamp> {
        let found = self.0.find_previous_occurrence(&of(time)?, true).ok()?;
        Timestamp::from_second(found.timestamp()).ok()
    }
}

fn of(time: Timestamp) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(time.as_second(), 0)
}

//! The wall clock of a simulated world, which advances exactly as tokio's clock (virtual or real) does.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

/// Wall-clock time derived from tokio's clock.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    epoch: Timestamp,
    start: Instant,
}

impl Clock {
    /// Creates a clock whose current time is `epoch`. Call it inside the tokio runtime that it should follow.
    #[must_use]
    pub fn starting_at(epoch: Timestamp) -> Self {
        Self { epoch, start: Instant::now() }
    }

    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.epoch + SignedDuration::try_from(self.elapsed()).unwrap_or(SignedDuration::MAX)
    }

    /// Returns the time since the clock was created.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    /// Converts `at` to a tokio `Instant`. Times before the clock's start map to the start.
    #[must_use]
    pub fn instant_of(&self, at: Timestamp) -> Instant {
        let since = at.duration_since(self.epoch);
        self.start + Duration::try_from(since).unwrap_or(Duration::ZERO)
    }
}

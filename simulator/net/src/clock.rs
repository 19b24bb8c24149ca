//! A wall clock for simulations and tests. It advances with tokio's clock, whether that clock is virtual or real.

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
    /// Creates a clock that starts at `epoch` and advances with tokio's clock. Call this function inside the tokio
    /// runtime whose time the clock should follow.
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

    /// Converts `time` to a tokio `Instant`. Times before the clock's start map to the start.
    #[must_use]
    pub fn instant_of(&self, time: Timestamp) -> Instant {
        let since = time.duration_since(self.epoch);
        self.start + Duration::try_from(since).unwrap_or(Duration::ZERO)
    }
}

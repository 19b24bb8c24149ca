//! Exponential back-off for container restarts and image pulls.
//!
//! The first failure is retried immediately. The delay then starts at 10 seconds, doubles up to five minutes, and
//! resets after ten minutes without a failure.

use jiff::{SignedDuration, Timestamp};

const INITIAL_BACKOFF_DELAY: SignedDuration = SignedDuration::from_secs(10);
const MAX_BACKOFF_DELAY: SignedDuration = SignedDuration::from_secs(300);
const BACKOFF_RESET_PERIOD: SignedDuration = SignedDuration::from_secs(600);

/// The exponential back-off state for restarting one container or pulling one image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Backoff {
    entry: Option<BackoffEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct BackoffEntry {
    pause: SignedDuration,
    updated: Timestamp,
}

impl Backoff {
    /// Checks whether a retry must still wait after the failure at `failed_at`. If so, returns the full length of the
    /// back-off (not the time remaining). Returns `None` if the retry may start.
    #[must_use]
    pub(crate) fn full_delay_if_backing_off(
        &self,
        failed_at: Timestamp,
        now: Timestamp,
    ) -> Option<SignedDuration> {
        let entry = self.unexpired_entry(failed_at)?;
        (now.duration_since(failed_at) < entry.pause).then_some(entry.pause)
    }

    /// Records a retry, which lengthens the next back-off delay. `failed_at` is the time of the preceding failure.
    pub(crate) fn record_retry(&mut self, failed_at: Timestamp, now: Timestamp) {
        let doubled = |entry: &BackoffEntry| (entry.pause * 2).min(MAX_BACKOFF_DELAY);
        let pause = self.unexpired_entry(failed_at).map_or(INITIAL_BACKOFF_DELAY, doubled);
        self.entry = Some(BackoffEntry { pause, updated: now });
    }

    fn unexpired_entry(&self, failed_at: Timestamp) -> Option<&BackoffEntry> {
        let entry = self.entry.as_ref()?;
        (failed_at.duration_since(entry.updated) <= BACKOFF_RESET_PERIOD).then_some(entry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timestamp_at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn first_restart_is_immediate_and_later_delays_double() {
        let mut backoff = Backoff::default();
        let mut now = timestamp_at(0);
        let mut pauses = Vec::new();
        for _ in 0..8 {
            let pause = backoff.full_delay_if_backing_off(now, now).unwrap_or(SignedDuration::ZERO);
            pauses.push(pause.as_secs());
            let failed = now;
            now += pause;
            assert_eq!(backoff.full_delay_if_backing_off(failed, now), None);
            backoff.record_retry(failed, now);
        }
        assert_eq!(pauses, [0, 10, 20, 40, 80, 160, 300, 300]);
    }

    #[test]
    fn backoff_resets_after_ten_minutes_without_failure() {
        let mut backoff = Backoff::default();
        backoff.record_retry(timestamp_at(0), timestamp_at(0));
        assert!(backoff.full_delay_if_backing_off(timestamp_at(600), timestamp_at(600)).is_some());
        assert!(backoff.full_delay_if_backing_off(timestamp_at(601), timestamp_at(601)).is_none());
        backoff.record_retry(timestamp_at(601), timestamp_at(601));
        let delay = backoff.full_delay_if_backing_off(timestamp_at(602), timestamp_at(602));
        assert_eq!(delay, Some(INITIAL_BACKOFF_DELAY));
    }
}

//! Finds the end of the last interruption: a period to which a restore is rejected, because the change log does not say
//! when the writes in it happened.
//!
//! Invariants: the start of the archiver ends an interruption, because it cannot know how its predecessor ended.

use jiff::Timestamp;

use crate::agent::revision_at_time::{MAX_CHANGE_LOG_TIMESTAMP_GAP, MAX_UNDATED_PERIOD};

#[derive(Default)]
pub(super) struct InterruptionTracker {
    last_timestamp: Option<Timestamp>,
    /// Whether the log has undated writes after `last_timestamp`.
    has_undated_writes: bool,
    pub(super) uninterrupted_since: Option<Timestamp>,
}

impl InterruptionTracker {
    pub(super) fn record_undated_write(&mut self) {
        self.has_undated_writes = true;
    }

    pub(super) fn record_timestamp(&mut self, time: Timestamp) {
        let allowed = match std::mem::take(&mut self.has_undated_writes) {
            true => MAX_UNDATED_PERIOD,
            false => MAX_CHANGE_LOG_TIMESTAMP_GAP,
        };
        if self.last_timestamp.is_none_or(|last| time.duration_since(last) > allowed) {
            self.uninterrupted_since = Some(time);
        }
        self.last_timestamp = self.last_timestamp.max(Some(time));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_period_that_a_restore_rejects_is_an_interruption() {
        // A number is a timestamp, and `w` is an undated write.
        for (log, expected) in
            [("w 7 17 w 22", 7), ("7 w 13 20", 13), ("7 w 8 300", 7), ("7 400 410", 400)]
        {
            let mut tracker = InterruptionTracker::default();
            for line in log.split(' ') {
                match line.parse() {
                    Ok(second) => tracker.record_timestamp(Timestamp::constant(second, 0)),
                    Err(_) => tracker.record_undated_write(),
                }
            }
            assert_eq!(
                tracker.uninterrupted_since,
                Some(Timestamp::constant(expected, 0)),
                "{log}"
            );
        }
    }
}

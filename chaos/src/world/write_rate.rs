//! Counts the operator's writes to each object, to detect a hot loop.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use crate::observation::ForbiddenBehavior;

pub(super) const MAX_WRITES_TO_OBJECT_PER_WINDOW: usize = 20;

/// The length of the sliding window in which writes are counted.
const WRITE_RATE_WINDOW: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct WriteRateTracker {
    writes: BTreeMap<String, VecDeque<Duration>>,
}

impl WriteRateTracker {
    /// Records a write to `object` at time `at`. If the object now has more than [`MAX_WRITES_TO_OBJECT_PER_WINDOW`] writes
    /// within [`WRITE_RATE_WINDOW`], returns a violation and restarts the object's count from zero.
    pub(super) fn record_write_and_detect_storm(
        &mut self,
        object: &str,
        at: Duration,
    ) -> Option<ForbiddenBehavior> {
        let old = |written: &Duration| *written + WRITE_RATE_WINDOW <= at;
        if !self.writes.contains_key(object) {
            self.writes.retain(|_, times| times.back().is_some_and(|it| !old(it)));
            self.writes.insert(object.to_owned(), VecDeque::new());
        }
        let times = self.writes.get_mut(object)?;
        while times.front().is_some_and(old) {
            times.pop_front();
        }
        times.push_back(at);
        if times.len() <= MAX_WRITES_TO_OBJECT_PER_WINDOW {
            return None;
        }
        times.clear();
        let seconds = WRITE_RATE_WINDOW.as_secs();
        Some(ForbiddenBehavior::WriteStorm(format!(
            "{object} was written more than {MAX_WRITES_TO_OBJECT_PER_WINDOW} times in {seconds} s"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_is_a_storm_and_steady_work_is_not() {
        let is_storm = |every_ms, times: u64| {
            let mut tracker = WriteRateTracker::default();
            let mut times = (0..times).map(|time| Duration::from_millis(every_ms * time));
            times.any(|at| tracker.record_write_and_detect_storm("pods/demo-0", at).is_some())
        };
        assert!(is_storm(4, 30));
        assert!(!is_storm(100, 600));
    }
}

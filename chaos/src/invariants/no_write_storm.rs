//! Invariant: the operator writes any single object at most [`MAX_WRITES_TO_OBJECT_PER_WINDOW`] times per [`WRITE_RATE_WINDOW`].
//!
//! A controller with a stale cache does not see its own write, so it repeats the write in a hot loop. Sending the
//! cached `resourceVersion` as a precondition prevents this: the version is outdated, so the API server rejects the
//! repeat.
//!
//! Source: such a loop slows down all other API clients (Kubernetes documentation, "API Priority and Fairness").

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use super::Invariant;
use crate::{Observation, observation::ForbiddenBehavior, world::Ability};

pub const MAX_WRITES_TO_OBJECT_PER_WINDOW: usize = 20;
/// The length of the sliding window in which writes are counted.
pub const WRITE_RATE_WINDOW: Duration = Duration::from_secs(1);

pub struct NoWriteStorm;

impl Invariant for NoWriteStorm {
    fn name(&self) -> &'static str {
        "no object is written over and over"
    }

    fn source(&self) -> &'static str {
        "the page \"API Priority and Fairness\" in the Kubernetes documentation"
    }

    fn needs(&self) -> &'static [Ability] {
        &[Ability::InterceptOperator]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        observed.forbidden_acts.iter().find_map(|act| match act {
            ForbiddenBehavior::WriteStorm(what) => Some(what.clone()),
            _ => None,
        })
    }
}

#[derive(Debug, Default)]
pub struct WriteRateTracker {
    writes: BTreeMap<String, VecDeque<Duration>>,
}

impl WriteRateTracker {
    /// Records a write to `object` at time `at`. If the object now has more than [`MAX_WRITES_TO_OBJECT_PER_WINDOW`] writes
    /// within [`WRITE_RATE_WINDOW`], returns a violation and restarts the object's count from zero.
    pub fn record_write_and_detect_storm(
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

    fn observe_repeated_writes(every: Duration, times: u32) -> Observation {
        let mut tracker = WriteRateTracker::default();
        let forbidden_acts = (0..times)
            .filter_map(|time| tracker.record_write_and_detect_storm("pods/demo-0", every * time));
        Observation { forbidden_acts: forbidden_acts.collect(), ..Observation::default() }
    }

    #[test]
    fn a_loop_is_a_violation_and_steady_work_is_not() {
        let often = observe_repeated_writes(Duration::from_millis(4), 30);
        let evidence = NoWriteStorm.judge(&often).unwrap_or_default();
        assert!(evidence.starts_with("pods/demo-0 was written"), "{evidence}");
        let steady = observe_repeated_writes(Duration::from_millis(100), 600);
        assert_eq!(NoWriteStorm.judge(&steady), None);
    }
}

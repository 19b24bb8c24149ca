//! The clients' requests in each second of a run, for the timeline chart.

use std::{collections::BTreeMap, time::Duration};

use chaos::history::History;

/// The seconds in which a request ended, counted from the start of the run.
#[derive(Clone, Debug, Default)]
pub struct ClientSeconds(pub(crate) BTreeMap<u64, RequestsInSecond>);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RequestsInSecond {
    pub(crate) has_acknowledged_write: bool,
    pub(crate) has_failure: bool,
    pub(crate) slowest: Duration,
}

impl ClientSeconds {
    pub(crate) fn add_history(&mut self, history: &History) {
        for put in &history.puts {
            let second = self.add_request(put.ended, put.ended.saturating_sub(put.began));
            second.has_acknowledged_write |= put.acknowledged.is_some();
            second.has_failure |= put.acknowledged.is_none();
        }
        for read in &history.reads {
            self.add_request(read.ended, read.ended.saturating_sub(read.began));
        }
        for &(_, ended, took) in &history.unrecorded_failures {
            self.add_request(ended, took).has_failure = true;
        }
    }

    fn add_request(&mut self, ended: Duration, took: Duration) -> &mut RequestsInSecond {
        let second = self.0.entry(ended.as_secs()).or_default();
        second.slowest = second.slowest.max(took);
        second
    }
}

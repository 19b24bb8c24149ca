//! Records the requests of clients and etcd's responses, and runs the consistency checks on them.
//!
//! Invariants: no two writes use the same value, so a value identifies its write. A write that gets no response may
//! still have taken effect, so its outcome is recorded as unknown, never as failed.

pub mod export;
mod findings;
pub mod latency;
pub mod linearizable;
pub(crate) mod lost_write;
mod operation;
mod rate;
pub mod read_back;
pub(crate) mod real_time;
pub(crate) mod revision_continuity;
pub(crate) mod value_origin;
pub mod watch_delivery;
pub(crate) mod watch_order;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::linearizable::SearchBudget;
pub use self::{
    findings::{HistoryCheckFindings, InconclusiveHistoryCheck},
    operation::{Operation, OperationOutcome, Request},
};
use crate::Violation;

/// A put that a test client sent to a key that no other client writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedPut {
    pub key: String,
    /// The value, unique in the whole history.
    pub value: String,
    pub began: Duration,
    /// The time at which the client received the response or gave up.
    pub ended: Duration,
    /// The revision that etcd acknowledged; `None` if the outcome is unknown.
    pub acknowledged: Option<i64>,
}

/// A recorded linearizable read that received a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedRead {
    pub key: String,
    pub began: Duration,
    pub ended: Duration,
    /// The revision in the response header.
    pub revision: i64,
    /// The value and its `mod_revision`, if the key existed.
    pub found: Option<(String, i64)>,
}

/// All operations that clients performed on one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Writes to the single-writer keys, in the order in which they ended.
    pub puts: Vec<RecordedPut>,
    /// Successful reads of the single-writer keys, in the order in which they ended.
    pub reads: Vec<RecordedRead>,
    /// Operations on the keys that several clients write, in the order in which they ended.
    pub shared: Vec<Operation>,
    /// The number of reads without a response. The checks ignore them.
    pub failed_reads: u64,
    /// The time of each failed read or connection attempt. Does not include failures of the clients that write to
    /// shared keys (keys with several writers).
    pub read_and_connect_failures: Vec<Duration>,
    /// The failures that `puts` and `reads` lack, which are failed reads and connection attempts. Each has its time, and
    /// how long it kept the client from sending.
    pub unrecorded_failures: Vec<(latency::RequestKind, Duration, Duration)>,
    /// The time between two writes of one client, and between two reads.
    pub request_intervals: [Duration; 2],
    /// The highest revision that clients saw before this history began (for example, before a restore), or 0.
    pub after: i64,
    /// The time at which the clients started.
    pub began: Duration,
}

/// Operation counts and the longest write stall of a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistorySummary {
    pub acknowledged: u64,
    /// Writes with an unknown outcome.
    pub unknown: u64,
    /// Reads that received a response.
    pub reads: u64,
    pub failed_reads: u64,
    /// The longest gap between acknowledged writes, including the gap from the last one to the end of client traffic.
    /// If no write was acknowledged, this is the whole duration of the traffic.
    pub longest_stall_ms: u64,
    /// The number of answered operations on shared keys (keys that several clients write). These operations are not
    /// counted in `acknowledged` or `reads`.
    #[serde(default)]
    pub shared: u64,
    #[serde(default)]
    pub shared_unknown: u64,
}

impl HistorySummary {
    /// Combines two summaries: adds the counts and keeps the longer stall.
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        Self {
            acknowledged: self.acknowledged + other.acknowledged,
            unknown: self.unknown + other.unknown,
            reads: self.reads + other.reads,
            failed_reads: self.failed_reads + other.failed_reads,
            longest_stall_ms: self.longest_stall_ms.max(other.longest_stall_ms),
            shared: self.shared + other.shared,
            shared_unknown: self.shared_unknown + other.shared_unknown,
        }
    }
}

impl History {
    pub(crate) fn record_read_or_connect_failure(
        &mut self,
        kind: latency::RequestKind,
        at: Duration,
        lost_time: Duration,
    ) {
        self.read_and_connect_failures.push(at);
        self.unrecorded_failures.push((kind, at, lost_time));
    }

    /// Returns the acknowledged puts to single-writer keys, each with its revision. Puts to keys with several writers
    /// are recorded separately, in `shared`.
    pub fn acknowledged_puts(&self) -> impl Iterator<Item = (&RecordedPut, i64)> {
        self.puts.iter().filter_map(|put| put.acknowledged.map(|revision| (put, revision)))
    }

    /// Returns the operations on all keys, both single-writer and shared.
    #[must_use]
    pub(crate) fn operations(&self) -> Vec<Operation> {
        let puts = self.puts.iter().map(Operation::from);
        let reads = self.reads.iter().map(Operation::from);
        puts.chain(reads).chain(self.shared.iter().cloned()).collect()
    }

    #[must_use]
    pub fn highest_revision(&self) -> i64 {
        let puts = self.acknowledged_puts().map(|(_, revision)| revision);
        let reads = self.reads.iter().map(|read| read.revision);
        let shared = self.shared.iter().filter_map(|it| it.response.revision());
        puts.chain(reads).chain(shared).max().unwrap_or(0).max(self.after)
    }

    /// Returns the operation counts and the longest gap between acknowledged writes.
    #[must_use]
    pub fn summary(&self, traffic_end: Duration) -> HistorySummary {
        let mut acknowledged: Vec<Duration> =
            self.acknowledged_puts().map(|(put, _)| put.ended).collect();
        acknowledged.sort_unstable();
        let count = acknowledged.len();
        let until = acknowledged.iter().skip(1).copied().chain([traffic_end]);
        let stalls = acknowledged.iter().zip(until).map(|(from, to)| to.saturating_sub(*from));
        let longest_stall = stalls.max().unwrap_or(traffic_end.saturating_sub(self.began));
        let shared_unknown =
            self.shared.iter().filter(|it| it.response == OperationOutcome::Unknown).count();
        HistorySummary {
            acknowledged: count as u64,
            unknown: (self.puts.len() - count) as u64,
            reads: self.reads.len() as u64,
            failed_reads: self.failed_reads,
            longest_stall_ms: longest_stall.as_millis() as u64,
            shared: (self.shared.len() - shared_unknown) as u64,
            shared_unknown: shared_unknown as u64,
        }
    }

    /// Counts the writes, reads and connection attempts that failed at or after `from`. Only clients that write their
    /// own keys are counted, not those that share keys.
    #[must_use]
    pub fn count_failed_requests_since(&self, from: Duration) -> usize {
        let puts = self.puts.iter().filter(|put| put.acknowledged.is_none()).map(|put| &put.ended);
        puts.chain(&self.read_and_connect_failures).filter(|at| **at >= from).count()
    }

    /// Returns the longest time without an acknowledged write between `from` and `to`.
    #[must_use]
    pub fn longest_stall(&self, from: Duration, to: Duration) -> Duration {
        let within = |at: &Duration| (from..=to).contains(at);
        let ended = self.acknowledged_puts().map(|(put, _)| put.ended);
        let mut times: Vec<Duration> = ended.filter(within).collect();
        times.extend([from, to]);
        times.sort_unstable();
        let gaps = times.windows(2).map(|pair| pair[1].saturating_sub(pair[0]));
        gaps.max().unwrap_or_default()
    }

    /// Runs every check on the history and returns the violations. A check that reaches no decision also counts as a
    /// violation. To get undecided checks separately, use [`History::check_with_search_budget`].
    #[must_use]
    pub fn check(&self) -> Vec<Violation> {
        self.check_with_search_budget(SearchBudget::default()).into_violations()
    }

    #[must_use]
    pub fn check_with_search_budget(&self, budget: SearchBudget) -> HistoryCheckFindings {
        let searched = linearizable::check_operations_with_budget(&self.operations(), budget);
        let mut violations = value_origin::check(self);
        violations.extend(real_time::check(self));
        violations.extend(lost_write::check(self));
        violations.extend(searched.violations);
        violations.extend(revision_continuity::check(self));
        HistoryCheckFindings { violations, undecided: searched.undecided }
    }
}

#[cfg(test)]
pub(crate) mod example {
    //! Test helpers that build histories. Times are in milliseconds.

    use super::*;

    pub(crate) fn recorded_put(
        key: &str,
        value: &str,
        times: (u64, u64),
        acknowledged: Option<i64>,
    ) -> RecordedPut {
        let (began, ended) = (Duration::from_millis(times.0), Duration::from_millis(times.1));
        RecordedPut { key: key.to_owned(), value: value.to_owned(), began, ended, acknowledged }
    }

    pub(crate) fn recorded_read(
        key: &str,
        times: (u64, u64),
        revision: i64,
        found: Option<(&str, i64)>,
    ) -> RecordedRead {
        let (began, ended) = (Duration::from_millis(times.0), Duration::from_millis(times.1));
        let found = found.map(|(value, at)| (value.to_owned(), at));
        RecordedRead { key: key.to_owned(), began, ended, revision, found }
    }

    pub(crate) fn shared_operation(
        times: (u64, u64),
        request: Request,
        response: OperationOutcome,
    ) -> Operation {
        let (began, ended) = (Duration::from_millis(times.0), Duration::from_millis(times.1));
        Operation { key: "s".to_owned(), began, ended, request, response }
    }

    pub(crate) fn compare_and_swap_request(expected: Option<&str>, value: &str) -> Request {
        Request::CompareAndSwap { expected: expected.map(str::to_owned), value: value.to_owned() }
    }

    pub(crate) fn history_of(puts: Vec<RecordedPut>, reads: Vec<RecordedRead>) -> History {
        History { puts, reads, ..History::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::{example::*, *};

    #[test]
    fn stall_is_measured_only_within_the_given_interval() {
        let puts = vec![
            recorded_put("a", "1", (0, 10), Some(2)),
            recorded_put("a", "2", (20, 500), Some(3)),
            recorded_put("a", "3", (510, 600), None),
        ];
        let history = history_of(puts, vec![]);
        let stall = |from, to| {
            let (from, to) = (Duration::from_millis(from), Duration::from_millis(to));
            history.longest_stall(from, to).as_millis()
        };
        assert_eq!(stall(0, 500), 490);
        assert_eq!(stall(450, 900), 400);
        assert_eq!(stall(600, 700), 100);
    }

    #[test]
    fn the_longest_stall_counts_up_to_the_end_of_traffic() {
        let first = recorded_put("a", "1", (0, 10), Some(2));
        let puts = vec![first, recorded_put("a", "2", (20, 60), Some(3))];
        let history = history_of(puts, vec![]);
        assert_eq!(history.summary(Duration::from_millis(80)).longest_stall_ms, 50);
        assert_eq!(history.summary(Duration::from_millis(500)).longest_stall_ms, 440);
    }

    #[test]
    fn without_an_acknowledged_write_the_whole_traffic_is_a_stall() {
        let puts = vec![recorded_put("a", "1", (100, 110), None)];
        let history = History { puts, began: Duration::from_millis(100), ..History::default() };
        assert_eq!(history.summary(Duration::from_millis(900)).longest_stall_ms, 800);
    }

    #[test]
    fn write_without_a_response_is_counted_as_unknown() {
        let history = history_of(vec![recorded_put("a", "1", (0, 10), None)], vec![]);
        let summary = history.summary(Duration::from_millis(20));
        assert_eq!((summary.acknowledged, summary.unknown), (0, 1));
    }
}

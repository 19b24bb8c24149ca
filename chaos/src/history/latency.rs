//! The latency percentiles of the clients' requests.
//!
//! Invariants: a failed request counts as slower than every answered one. Memory does not grow with the request count.
//! A client sends nothing while it waits, so a slow request also counts for each request that was due meanwhile.

use std::{collections::BTreeMap, fmt, time::Duration};

use serde::{Serialize, Serializer, ser::SerializeMap};

use super::History;

/// The percentiles that reports show.
const REPORTED: [Percentile; 3] = [Percentile(50_000), Percentile(90_000), Percentile(99_000)];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestKind {
    Write,
    Read,
}

/// A percentile above 0 and up to 100, in thousandths of a percent. It is written as in `p99.9`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Percentile(u32);

/// The number of answered requests by latency, and of failed ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Latencies {
    /// The keys are microseconds, cut to three significant digits.
    answered: BTreeMap<u64, u64>,
    failed: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ClientLatencies {
    pub writes: Latencies,
    pub reads: Latencies,
}

impl ClientLatencies {
    /// Adds the requests of `history` that ended at or after `from`. Leaves out those that began before the first
    /// answer, because the clients start before the cluster does.
    pub fn add_requests(&mut self, history: &History, from: Duration) {
        let first_put = history.acknowledged_puts().next().map(|(put, _)| put.ended);
        let first_answer = first_put.into_iter().chain(history.reads.first().map(|it| it.ended));
        let started = first_answer.min().unwrap_or_default();
        let puts = history.puts.iter().map(|it| {
            (
                RequestKind::Write,
                it.ended,
                it.ended.saturating_sub(it.began),
                it.acknowledged.is_some(),
            )
        });
        let reads = history.reads.iter();
        let reads =
            reads.map(|it| (RequestKind::Read, it.ended, it.ended.saturating_sub(it.began), true));
        let failures =
            history.unrecorded_failures.iter().map(|&(kind, at, took)| (kind, at, took, false));
        for (kind, ended, took, is_answered) in puts.chain(reads).chain(failures) {
            let (latencies, interval) = match kind {
                RequestKind::Write => (&mut self.writes, history.request_intervals[0]),
                RequestKind::Read => (&mut self.reads, history.request_intervals[1]),
            };
            if ended >= from && ended.saturating_sub(took) >= started {
                let due = took.as_micros().checked_div(interval.as_micros()).unwrap_or(1).max(1);
                latencies.record(is_answered.then_some(took), u64::try_from(due).unwrap_or(1));
            }
        }
    }

    #[must_use]
    pub fn of(&self, kind: RequestKind) -> &Latencies {
        match kind {
            RequestKind::Write => &self.writes,
            RequestKind::Read => &self.reads,
        }
    }
}

impl Latencies {
    fn record(&mut self, latency: Option<Duration>, count: u64) {
        let Some(latency) = latency else { return self.failed += count };
        let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        let unit = 10_u64.pow(micros.max(1).ilog10().saturating_sub(2));
        *self.answered.entry(micros / unit * unit).or_default() += count;
    }

    #[must_use]
    pub fn count(&self) -> u64 {
        self.answered.values().sum::<u64>() + self.failed
    }

    #[must_use]
    pub fn failed(&self) -> u64 {
        self.failed
    }

    /// Returns the latency at `percentile`, by nearest rank. `None` if that request failed, or if there is none.
    #[must_use]
    pub fn at(&self, percentile: Percentile) -> Option<Duration> {
        self.at_rank_among(self.count(), percentile)
    }

    fn at_rank_among(&self, count: u64, percentile: Percentile) -> Option<Duration> {
        let mut rank = (count * u64::from(percentile.0)).div_ceil(100_000);
        let (micros, _) = self.answered.iter().find(|(_, count)| {
            rank = rank.saturating_sub(**count);
            rank == 0
        })?;
        Some(Duration::from_micros(*micros))
    }
}

fn as_millis(latency: Duration) -> f64 {
    latency.as_micros() as f64 / 1000.0
}

/// Formats the percentiles of the answered requests, as in `p50 3 ms, p90 4.2 ms, p99 9 ms`. A report counts the others
/// in its own line.
impl fmt::Display for Latencies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let describe = |percentile| {
            let latency = self.at_rank_among(self.count() - self.failed, percentile)?;
            Some(format!("{percentile} {} ms", as_millis(latency)))
        };
        match REPORTED.into_iter().map(describe).collect::<Option<Vec<_>>>() {
            Some(parts) => f.write_str(&parts.join(", ")),
            None if self.failed == 0 => f.write_str("none sent"),
            None => f.write_str("none answered"),
        }
    }
}

impl fmt::Display for ClientLatencies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "latency of the answered requests: writes {}; reads {}", self.writes, self.reads)
    }
}

/// A percentile that falls on a failed request is `null`.
impl Serialize for Latencies {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("requests", &self.count())?;
        map.serialize_entry("failed", &self.failed)?;
        for percentile in REPORTED {
            map.serialize_entry(&format!("{percentile}_ms"), &self.at(percentile).map(as_millis))?;
        }
        map.end()
    }
}

impl Percentile {
    /// Parses a text such as `p99` or `p99.9`, with at most three decimals.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let number = text.strip_prefix(['p', 'P'])?;
        let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
        let digits = format!("{whole}{decimals:0<3}");
        let is_plain = decimals.len() <= 3 && digits.bytes().all(|it| it.is_ascii_digit());
        digits.parse().ok().filter(|it| is_plain && (1..=100_000).contains(it)).map(Self)
    }
}

impl fmt::Display for Percentile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "p{}", f64::from(self.0) / 1000.0)
    }
}

impl fmt::Display for RequestKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Write => "write",
            Self::Read => "read",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::example::{history_of, recorded_put};

    #[test]
    fn a_percentile_is_the_nearest_rank_and_failures_rank_last() {
        let mut puts =
            vec![recorded_put("a", "", (0, 1), None), recorded_put("a", "", (1, 2), Some(1))];
        puts.extend((1..=98).map(|ms| recorded_put("a", "", (2, 2 + ms), Some(1))));
        puts.push(recorded_put("a", "", (2, 3), None));
        let mut history = history_of(puts, Vec::new());
        let failure = (RequestKind::Write, Duration::from_millis(3), Duration::ZERO);
        history.unrecorded_failures.push(failure);
        let mut latencies = ClientLatencies::default();
        latencies.add_requests(&history, Duration::ZERO);
        let expected = "latency of the answered requests: writes p50 49 ms, p90 89 ms, p99 98 ms; \
            reads none sent";
        assert_eq!(latencies.to_string(), expected);
        let mut late = ClientLatencies::default();
        late.add_requests(&history, Duration::from_millis(100));
        assert_eq!(late.writes.to_string(), "p50 98 ms, p90 98 ms, p99 98 ms");
    }

    #[test]
    fn a_slow_request_counts_for_those_that_it_held_up() {
        let fast = (0..10).map(|it| recorded_put("a", "", (it * 10, it * 10 + 1), Some(1)));
        let slow = recorded_put("a", "", (100, 300), Some(1));
        let mut history = history_of(fast.chain([slow]).collect(), Vec::new());
        history.request_intervals[0] = Duration::from_millis(10);
        let mut latencies = ClientLatencies::default();
        latencies.add_requests(&history, Duration::ZERO);
        assert_eq!(latencies.writes.to_string(), "p50 200 ms, p90 200 ms, p99 200 ms");
    }

    #[test]
    fn a_percentile_prints_as_it_was_written() {
        for text in ["p50", "p99.9", "p99.999", "p100", "p0.1"] {
            assert_eq!(Percentile::parse(text).unwrap().to_string(), text);
        }
        for text in ["p0", "p101", "p999", "99", "p", "p9.9999", "p+9", "p1e1"] {
            assert_eq!(Percentile::parse(text), None, "{text}");
        }
    }
}

//! The request rate that the clients really reached.

use std::{collections::BTreeMap, time::Duration};

use super::{History, latency::RequestKind};

impl History {
    /// Returns the most requests of this kind that began in one second and were answered. Returns `None` if the answers
    /// cover no whole second. An outage lowers the average rate, but not this one.
    #[must_use]
    pub fn peak_rate(&self, kind: RequestKind) -> Option<u64> {
        let began: Vec<Duration> = match kind {
            RequestKind::Write => self.acknowledged_puts().map(|(it, _)| it.began).collect(),
            RequestKind::Read => self.reads.iter().map(|it| it.began).collect(),
        };
        let mut per_second = BTreeMap::<u64, u64>::new();
        for at in began {
            *per_second.entry(at.as_secs()).or_default() += 1;
        }
        // The first and the last second are incomplete.
        let has_whole_second = per_second.len() > 2;
        per_second.into_values().max().filter(|_| has_whole_second)
    }
}

//! The request rate that the clients really reached.

use std::{collections::BTreeMap, time::Duration};

use super::{History, latency::RequestKind};

const MIN_MEASURED_SPAN: Duration = Duration::from_millis(200);

impl History {
    /// Returns the most requests of this kind that began in one second and were answered. An outage lowers the average
    /// rate, but not this one. Answers that may cover no whole second give their average rate.
    #[must_use]
    pub fn peak_rate(&self, kind: RequestKind) -> Option<u64> {
        let began: Vec<Duration> = match kind {
            RequestKind::Write => self.acknowledged_puts().map(|(it, _)| it.began).collect(),
            RequestKind::Read => self.reads.iter().map(|it| it.began).collect(),
        };
        let span = began.iter().max()?.saturating_sub(*began.iter().min()?);
        if span < Duration::from_secs(2) {
            let intervals = (began.len() - 1) as f64;
            return (span >= MIN_MEASURED_SPAN).then(|| (intervals / span.as_secs_f64()) as u64);
        }
        let mut per_second = BTreeMap::<u64, u64>::new();
        for at in began {
            *per_second.entry(at.as_secs()).or_default() += 1;
        }
        per_second.into_values().max()
    }
}

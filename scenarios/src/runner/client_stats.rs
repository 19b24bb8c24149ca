//! Adds up the test clients' finished histories: request counts, latencies and outages.

use std::time::Duration;

use chaos::history::{
    History, HistorySummary,
    latency::{ClientLatencies, RequestKind},
};

use super::impact::OutageMeter;
use crate::report::ClientSeconds;

#[derive(Default)]
pub(super) struct ClientStatistics {
    pub(super) summary: HistorySummary,
    pub(super) latencies: ClientLatencies,
    /// The part of `latencies` that belongs to the current step. `None` after `finally`.
    step_latencies: Option<ClientLatencies>,
    pub(super) step_began: Duration,
    peak_write_rate: Option<u64>,
    peak_read_rate: Option<u64>,
    pub(super) outages: OutageMeter,
    /// `None` in a soak run, whose memory must not grow.
    pub(super) seconds: Option<ClientSeconds>,
    /// Longest gap between acknowledged writes since the last soak report.
    pub(super) longest_stall_ms: u64,
}

impl ClientStatistics {
    pub(super) fn new(is_soak: bool) -> Self {
        Self { seconds: (!is_soak).then(ClientSeconds::default), ..Self::default() }
    }

    pub(super) fn begin_step(&mut self, now: Duration) {
        (self.step_began, self.step_latencies) = (now, Some(ClientLatencies::default()));
    }

    pub(super) fn end_steps(&mut self) {
        self.step_latencies = None;
    }

    pub(super) fn add_history(&mut self, history: &History, now: Duration) {
        self.latencies.add_requests(history, Duration::ZERO);
        self.step_latencies.iter_mut().for_each(|it| it.add_requests(history, self.step_began));
        self.outages.add_history(history);
        self.seconds.iter_mut().for_each(|it| it.add_history(history));
        self.peak_write_rate = self.peak_rate_with(history, RequestKind::Write);
        self.peak_read_rate = self.peak_rate_with(history, RequestKind::Read);
        let summary = history.summary(now);
        self.longest_stall_ms = self.longest_stall_ms.max(summary.longest_stall_ms);
        self.summary = self.summary.merge(summary);
    }

    /// Returns the most requests of this kind in one second of the run, including those in `running`.
    pub(super) fn peak_rate_with(&self, running: &History, kind: RequestKind) -> Option<u64> {
        let is_write = kind == RequestKind::Write;
        running.peak_rate(kind).max(if is_write {
            self.peak_write_rate
        } else {
            self.peak_read_rate
        })
    }

    /// Returns the latencies of the current step, or of the whole run after the last step, including those in `running`.
    pub(super) fn latencies_with(&self, running: &History) -> ClientLatencies {
        let (mut all, from) = match &self.step_latencies {
            Some(of_step) => (of_step.clone(), self.step_began),
            None => (self.latencies.clone(), Duration::ZERO),
        };
        all.add_requests(running, from);
        all
    }
}

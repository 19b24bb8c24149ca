//! Checks client histories (logs of etcd requests and results) with [`chaos::history`], and keeps the results.

use std::time::Duration;

use chaos::{
    Violation,
    history::{
        History, HistoryCheckFindings, InconclusiveHistoryCheck, linearizable::SearchBudget,
        watch_delivery,
    },
    traffic::Watcher,
};

pub(crate) struct ClientHistoryChecks {
    /// The violations in the finished histories, and the lost writes.
    pub(crate) violations: Vec<Violation>,
    budget: SearchBudget,
    /// The first inconclusive check, such as a linearizability search that reached its work limit.
    undecided: Option<InconclusiveHistoryCheck>,
}

impl ClientHistoryChecks {
    pub(crate) fn new(budget: SearchBudget) -> Self {
        Self { violations: Vec::new(), budget, undecided: None }
    }

    /// Runs every check on a log of client requests, including that the watch client saw the logged writes.
    pub(crate) fn check_history(
        &self,
        history: &History,
        watcher: Option<&Watcher>,
        now: impl Fn() -> Duration,
    ) -> HistoryCheckFindings {
        let mut findings = history.check_with_search_budget(self.budget);
        if let Some(watcher) = watcher {
            let now = now();
            let watched =
                watch_delivery::check_watch_delivery(history, &watcher.received_writes(), now);
            findings.violations.extend(watched.violations);
            findings.undecided.extend(watched.undecided);
        }
        findings
    }

    /// Keeps the findings about a history whose clients have stopped.
    pub(crate) fn record(&mut self, findings: HistoryCheckFindings) {
        self.violations.extend(findings.violations);
        self.undecided = self.undecided.take().or(findings.undecided.into_iter().next());
    }

    pub(crate) fn why_undecided(&self) -> Option<String> {
        self.undecided.as_ref().map(ToString::to_string)
    }
}

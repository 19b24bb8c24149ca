//! Checks each client history (a log of etcd requests and results) once its clients stop, and keeps the results.

use chaos::{
    history::{
        History, HistoryCheckFindings, HistorySummary, InconclusiveHistoryCheck,
        linearizable::SearchBudget, watch_delivery,
    },
    traffic::{AllowedKeyRemovalMethods, MEMBER_WATCH_RULE},
};

use super::{OBSERVE_INTERVAL, RunFailure, ScenarioRun, StepResult};
use crate::{
    report::{Verdict, run::RunRequest},
    scenario::{Expectation, Instruction, actions::data::RECORD_RESTORE_TARGET},
};

/// The results of checking finished client histories (logs of etcd requests), and the settings for those checks.
pub(super) struct ClientHistoryChecks {
    /// Whether clients may delete keys and attach leases to them in this run.
    pub(super) removals: AllowedKeyRemovalMethods,
    /// The finished client request logs. `None` unless `RunRequest::keep_histories` is set.
    pub(super) kept: Option<Vec<History>>,
    budget: SearchBudget,
    /// The first inconclusive check, such as a linearizability search that reached its work limit.
    undecided: Option<InconclusiveHistoryCheck>,
}

impl ClientHistoryChecks {
    pub(super) fn new(request: &RunRequest) -> Self {
        Self {
            removals: allowed_key_removals(request),
            kept: request.keep_histories.then(Vec::new),
            budget: request.check_budget,
            undecided: None,
        }
    }

    pub(super) fn fail_if_any_check_undecided(&self) -> StepResult {
        let Some(check) = &self.undecided else { return Ok(()) };
        Err(RunFailure::new(Verdict::Undecided, check.to_string()))
    }
}

/// Decides whether the test clients may delete keys or attach leases to them. Both are restricted in runs that test
/// point-in-time restores, because the checks would mistake a deleted or expired key for data loss.
fn allowed_key_removals(request: &RunRequest) -> AllowedKeyRemovalMethods {
    let scenario = &request.scenario;
    let has = |instruction: Instruction| {
        scenario.steps.iter().any(|it| it.instructions.contains(&instruction))
    };
    // This expectation would treat a deleted key as data loss.
    let compares_later = has(Instruction::Expect(Expectation::MomentReadable))
        || scenario.finally.contains(&Expectation::MomentReadable);
    // If the run restores to a point in time, leased keys could expire soon after the restore.
    let may_note = request.soak.is_some() || has(RECORD_RESTORE_TARGET.to_instruction());
    AllowedKeyRemovalMethods { deletes: !compares_later, leases: !may_note }
}

impl ScenarioRun<'_> {
    /// Runs every check on a log of client requests, including that the watch client saw the logged writes.
    pub(super) fn check_history(&self, history: &History) -> HistoryCheckFindings {
        let mut findings = history.check_with_search_budget(self.ended_histories.budget);
        if let Some(watcher) = &self.watcher {
            let now = self.user.elapsed();
            let watched =
                watch_delivery::check_watch_delivery(history, &watcher.received_writes(), now);
            findings.violations.extend(watched.violations);
            findings.undecided.extend(watched.undecided);
        }
        findings
    }

    pub(super) fn check_finished_history(&mut self, history: &History) {
        let HistoryCheckFindings { violations, undecided } = self.check_history(history);
        self.history_violations.extend(violations);
        let ended = &mut self.ended_histories;
        ended.undecided = ended.undecided.take().or(undecided.into_iter().next());
        if let Some(kept) = &mut ended.kept {
            kept.push(history.clone());
        }
    }

    /// Waits until the watch client has received all writes so far, or the delivery timeout passes. Without this wait,
    /// the delivery of the run's last writes would not be checked.
    pub(super) async fn wait_for_watch_delivery(&self) {
        let (Some(traffic), Some(watcher)) = (&self.traffic, &self.watcher) else { return };
        let until = self.user.elapsed();
        let is_behind = || {
            watch_delivery::is_watcher_behind(&traffic.history(), &watcher.received_writes(), until)
        };
        while is_behind() && self.user.elapsed() < until + watch_delivery::WATCH_DELIVERY_TIMEOUT {
            self.user.sleep_for(OBSERVE_INTERVAL).await;
        }
    }

    /// Names the check of the members' watches if there were writes, but no watcher received one.
    pub(super) fn inactive_client_checks(&self) -> Vec<String> {
        let is_inactive =
            self.summary.acknowledged > 0 && self.user.member_connections.has_watched_nothing();
        is_inactive.then(|| MEMBER_WATCH_RULE.to_owned()).into_iter().collect()
    }

    /// Returns the client statistics for the whole run, or `None` if the run has no client traffic. If no write was
    /// ever acknowledged, `longest_stall_ms` is set to the run's full duration.
    pub(super) fn traffic_summary(&self) -> Option<HistorySummary> {
        let mut summary = self.summary;
        if summary.acknowledged == 0 {
            summary.longest_stall_ms = self.user.elapsed().as_millis() as u64;
        }
        self.scenario.traffic.map(|_| summary)
    }
}

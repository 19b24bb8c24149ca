//! Recognizes known bugs, so that they do not fail a fuzzing campaign.
//!
//! A saved scenario that is marked `known to fail` defines a known bug. Each campaign reruns that scenario and records
//! why it fails. Other failures with the same cause count as that bug. If the scenario now passes, nothing is recorded,
//! so an outdated mark cannot hide a new failure.

use super::{
    error::{CampaignError, CampaignResult},
    state::FuzzCampaign,
};
use crate::{
    fuzz::{
        FailureSymptom, FuzzRunResult, cause::FailureCause, group::KnownFailureCause,
        worker::WorkerTaskResult,
    },
    report::Verdict,
    scenario::run_options::unexpected_pass_message,
    stop_signal,
};

impl FuzzCampaign<'_> {
    /// Reruns every scenario file marked `known to fail`, and records the cause of each failure as a known bug.
    ///
    /// Returns the runs in which the expected failure did not occur, so that the caller can report them.
    pub(super) fn rerun_known_failures(&mut self) -> CampaignResult<Vec<WorkerTaskResult>> {
        let tasks = self.saved_failures.known.iter().map(|file| file.task.clone());
        let mut results = Vec::new();
        let collect = |result| {
            results.push(result);
            true
        };
        let is_stopped = || stop_signal::received_stop_signal().is_some();
        self.worker_pool().run(tasks, is_stopped, collect).map_err(CampaignError::StartWorker)?;
        results.sort_by_key(|result| result.tag);
        let (shard, mut failures) = (self.options.shard, Vec::new());
        for result in results {
            let saved = &self.saved_failures.known[result.tag];
            let (file, note) = (saved.path.display().to_string(), saved.note.clone());
            // Only a definite failure may suppress other runs with the same cause.
            let verdict = result.attempt.verdict();
            if Verdict::FAILED.contains(&verdict) {
                self.reporter.note(&format!("{file} fails as expected: {note}"));
                let cause = result.attempt.cause;
                let known = KnownFailureCause { cause, file, note, seeds: vec![] };
                self.add_known_failure_cause(known);
                continue;
            }
            let outcome = if result.attempt.passed() {
                "it passed. If the bug is fixed, remove the `known to fail` line"
            } else {
                "the run was undecided: a check could not reach a decision. Keep the `known to \
                 fail` line, because the bug may still exist"
            };
            self.reporter.note(&format!("{file} is marked `known to fail`, but {outcome}"));
            // Every shard reruns every file, but only one shard reports each result.
            // `ci` runs a renamed file with the other scenarios, and reports it there.
            if !saved.is_renamed && result.tag as u64 % shard.of == shard.index {
                let attempt = match result.attempt.passed() {
                    true => fail_unexpected_pass(result.attempt, &file, &note),
                    false => result.attempt,
                };
                failures.push(WorkerTaskResult { attempt, ..result });
            }
        }
        Ok(failures)
    }

    pub(super) fn add_known_failure_cause(&mut self, new: KnownFailureCause) {
        match self.known.iter_mut().find(|known| known.cause == new.cause) {
            Some(known) => new.seeds.into_iter().for_each(|seed| known.add_seed(seed)),
            None => self.known.push(new),
        }
    }

    pub(super) fn record_if_known_failure(&mut self, failed: &FuzzRunResult) -> bool {
        let Some(known) = self.known.iter_mut().find(|known| known.cause == failed.cause) else {
            return false;
        };
        if known.seeds.is_empty() {
            self.reporter.note(&format!(
                "seed {}: failed with the same cause as scenario {}, which is known to fail",
                failed.seed, known.file
            ));
        }
        known.add_seed(failed.seed);
        self.tally.known += 1;
        true
    }
}

/// Converts a passing run into a failure, for a scenario `file` that is marked `known to fail`. The failure's cause
/// includes the file name, so that reports do not group it with other failures.
fn fail_unexpected_pass(attempt: FuzzRunResult, file: &str, note: &str) -> FuzzRunResult {
    let (verdict, reason) = (Verdict::Liveness.to_string(), unexpected_pass_message(note));
    let what = format!(
        "{file} passed, but its `known to fail` line requires it to fail. If the \
                        bug is fixed, remove that line"
    );
    let cause = FailureCause { verdict: verdict.clone(), what, rule: None, call: None };
    let symptom = FailureSymptom { verdict, what: reason.clone() };
    FuzzRunResult { symptom, cause, reason: Some(reason), ..attempt }
}

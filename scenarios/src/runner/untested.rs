//! Tracks the faults that a run did not test, so that a passing run can report them. A fault is untested if it never
//! started, found no member to hit, was ended immediately, or was not followed by an expectation.

use chaos::faults::Fault;

use super::{OBSERVE_INTERVAL, ScenarioRun, StepResult};
use crate::{
    report::{
        ScoreCardFailureCategory::{self, Data, GetsThere, Manners},
        UntestedFault,
        UntestedFaultReason::{
            self, CalledOff, HitNobody, LastedNoTime, NothingExpected, RunWasOver, Skipped,
        },
        Verdict,
    },
    scenario::Expectation,
};

impl ScenarioRun<'_> {
    /// Checks `expectation`. If it passes, marks the faults injected so far as tested. `Expectation::NoViolation` marks
    /// no faults, because it can pass before a fault has taken effect.
    pub(super) async fn check_expectation(&mut self, expectation: &Expectation) -> StepResult {
        if let Err(mut stopped) = self.dispatch_expectation(expectation).await {
            if [Verdict::Safety, Verdict::Liveness].contains(&stopped.verdict) {
                stopped.category = self.failure_category(expectation, stopped.verdict);
            }
            for fault in self.faults.describe_pending_faults() {
                self.add_timeline_note(format!(
                    "the expectation failed while the fault `{fault}` was still waiting for its trigger"
                ));
            }
            return Err(stopped);
        }
        if *expectation != Expectation::NoViolation {
            self.unchecked_faults.clear();
        }
        Ok(())
    }

    fn failure_category(
        &self,
        failed: &Expectation,
        verdict: Verdict,
    ) -> Option<ScoreCardFailureCategory> {
        Some(match failed {
            Expectation::NoViolation => {
                ScoreCardFailureCategory::from_invariant(self.violations().first()?.invariant)
            }
            Expectation::NothingLeft { .. }
            | Expectation::OnlyVolumesLeft { .. }
            | Expectation::OwnUntouched => Manners,
            Expectation::WritesReadable | Expectation::SameData if verdict == Verdict::Safety => {
                Data
            }
            _ => GetsThere,
        })
    }

    /// Called on `heal everything`. Marks faults as untested if they have not started yet, or have only just started.
    pub(super) fn record_cancelled_faults_as_untested(&mut self) {
        let young = self.faults.describe_faults_younger_than(OBSERVE_INTERVAL, self.user.elapsed());
        self.unchecked_faults.retain(|fault| !young.contains(fault));
        self.record_untested_faults(self.faults.describe_pending_faults(), CalledOff);
        self.record_untested_faults(young, LastedNoTime);
    }

    /// Records that `fault` was not tested because it found no target. Does nothing in a soak run, to limit memory use.
    pub(super) fn record_fault_without_target(&mut self, fault: &Fault) {
        if !self.skips_unsupported {
            self.record_untested_faults(vec![fault.to_string()], HitNobody);
        }
    }

    pub(super) fn record_skipped_line(&mut self, line: &impl ToString, reason: &str) {
        self.add_timeline_note(format!("skipped `{}`: {reason}", line.to_string()));
        self.record_untested_faults(vec![line.to_string()], Skipped);
    }

    /// Returns the faults that never triggered or were never checked. Call at the end of a passing run.
    pub(super) fn take_untested_faults(&mut self) -> Vec<UntestedFault> {
        self.record_untested_faults(self.faults.describe_pending_faults(), RunWasOver);
        let unchecked_faults = std::mem::take(&mut self.unchecked_faults);
        self.record_untested_faults(unchecked_faults, NothingExpected);
        std::mem::take(&mut self.untested)
    }

    fn record_untested_faults(&mut self, faults: Vec<String>, reason: UntestedFaultReason) {
        for untested in faults.into_iter().map(|fault| UntestedFault { fault, why: reason }) {
            if !self.untested.contains(&untested) {
                self.untested.push(untested);
            }
        }
    }
}

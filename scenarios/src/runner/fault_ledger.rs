//! Tracks which faults a run has injected and tested, so that a passing run can report the others. A fault is untested if
//! it never started, had no effect, ended early, or was not followed by an expectation.

use std::{collections::BTreeMap, time::Duration};

use chaos::{Observation, faults::Fault, targeting::ClusterStateAtFault};

use super::{OBSERVE_INTERVAL, schedule::FaultSchedule};
use crate::report::{
    UntestedFault,
    UntestedFaultReason::{self, CalledOff, LastedNoTime, NothingExpected, RunWasOver, Skipped},
};

#[derive(Default)]
pub(super) struct FaultLedger {
    /// Faults so far that never triggered or whose effect was never checked.
    untested: Vec<UntestedFault>,
    /// The injected faults that no expectation or wait has followed yet.
    unchecked_faults: Vec<String>,
    /// The number of injections by fault kind and cluster state, for the fuzzer's coverage.
    pub(super) situations: BTreeMap<String, u64>,
}

impl FaultLedger {
    pub(super) fn record_injection(&mut self, fault: &Fault, observed: Option<&Observation>) {
        let state = ClusterStateAtFault::from_observation(observed);
        let situation = format!("{} {}", fault.kind_name(), state.label());
        *self.situations.entry(situation).or_default() += 1;
        self.unchecked_faults.push(fault.to_string());
    }

    pub(super) fn mark_all_as_checked(&mut self) {
        self.unchecked_faults.clear();
    }

    pub(super) fn record_skipped_line(&mut self, line: String) {
        self.record_untested_faults(vec![line], Skipped);
    }

    /// Called on `heal everything`. Marks faults as untested if they have not started yet, or have only just started.
    pub(super) fn record_cancelled_faults(&mut self, faults: &FaultSchedule, now: Duration) {
        let young = faults.describe_faults_younger_than(OBSERVE_INTERVAL, now);
        self.unchecked_faults.retain(|fault| !young.contains(fault));
        self.record_untested_faults(faults.describe_pending_faults(), CalledOff);
        self.record_untested_faults(young, LastedNoTime);
    }

    pub(super) fn record_untested_fault(&mut self, fault: &Fault, reason: UntestedFaultReason) {
        self.record_untested_faults(vec![fault.to_string()], reason);
    }

    /// Returns the faults that never triggered or were never checked. Call at the end of a passing run.
    pub(super) fn take_untested_faults(&mut self, faults: &FaultSchedule) -> Vec<UntestedFault> {
        self.record_untested_faults(faults.describe_pending_faults(), RunWasOver);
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

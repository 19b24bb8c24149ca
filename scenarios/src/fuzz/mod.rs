//! Scenario fuzzing: generates scenarios from seeds, runs them in the simulator, and shrinks the failures.
//!
//! Invariant: within one build, a seed always gives the same scenario and the same outcome.
//!
//! This file runs one scenario and summarizes its result. The main submodules, in reading order:
//! - [`generate`] builds a scenario, and [`shrink`] minimizes a failing one.
//! - [`soak`] generates long-running tests.
//! - [`worker`] runs scenarios in child processes.
//! - [`situations`] and [`coverage`] track which faults and planner rules were tested.
//! - [`cause`] decides which failures are the same bug.
//! - [`shard`] stores partial results for `scenarios merge`.

mod campaign_id;
pub mod cause;
pub mod coverage;
pub(crate) mod cpu;
pub(crate) mod failure;
pub(crate) mod fairness;
pub mod fault_counts;
pub mod generate;
pub(crate) mod generator;
pub(crate) mod given_cluster;
pub(crate) mod group;
mod neighbours;
pub(crate) mod object_churn;
pub(crate) mod shard;
pub mod shrink;
mod side_activity;
pub(crate) mod situations;
pub(crate) mod soak;
pub(crate) mod stats;
pub(crate) mod swarm;
mod theme;
pub(crate) mod timed_shrink;
pub mod truncate;
pub(crate) mod unscripted;
pub(crate) mod worker;
pub(crate) mod worker_pool;

use std::{collections::BTreeMap, time::Duration};

use chaos::{mutants::PlantedBug, world::ApiAndEtcdCallCounts};
use fault_counts::{FaultCounts, FaultInjectionTracker};
use serde::{Deserialize, Serialize};
use simulator::kubernetes::api::CreateDeleteCounts;

pub(crate) use self::campaign_id::BUILD_VERSION;
pub use self::campaign_id::Shard;
use self::{
    cause::{FailureCause, OperatorActivityLog},
    coverage::PlannerCoverage,
};
use crate::{
    report::{
        Verdict, explain_failure,
        panic::{PANIC_PREFIX, catch_panic},
        run::{EventSink, RunEvent, RunOutcome, RunOutcomeWithTrace, RunRequest},
    },
    scenario::Scenario,
    worlds::PreparedWorld,
};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FuzzRunResult {
    pub seed: u64,
    pub symptom: FailureSymptom,
    pub reason: Option<String>,
    /// Details of the failure: the violated invariant and the cluster's status messages.
    pub explanation: Vec<String>,
    /// How many faults were injected in each situation. A situation is a fault kind plus the cluster state or operator
    /// API call during which the fault hit.
    pub situations: BTreeMap<String, u64>,
    /// Whether the run skipped a final expectation, or had no acknowledged write to check.
    #[serde(default)]
    pub has_skipped_check: bool,
    /// The number of write requests that the operator sent during the run.
    pub writes: u64,
    /// The simulated duration of the run, in milliseconds.
    pub world_ms: u64,
    /// How often each object was created and deleted.
    #[serde(skip)]
    pub object_counts: BTreeMap<String, CreateDeleteCounts>,
    /// Whether the run hung or killed its worker process instead of finishing.
    pub lost: bool,
    /// The position in the scenario of the first invariant violation.
    pub broken: Option<truncate::ScenarioPosition>,
    /// A classification of the failure, if the run failed. Fuzzing reports group failures with the same cause.
    pub cause: FailureCause,
    #[serde(default, skip_serializing_if = "PlannerCoverage::is_empty")]
    pub coverage: PlannerCoverage,
    /// How many of the scenario's faults were injected, were missed, or were not yet due.
    pub landings: FaultCounts,
}

/// A normalized description of a failure. Shrinking treats failures with equal symptoms as the same.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FailureSymptom {
    pub verdict: String,
    /// The violated invariant or the unmet expectation, with numbers removed.
    pub what: String,
}

impl FuzzRunResult {
    fn from_outcome(seed: u64, outcome: &RunOutcome, writes: u64) -> Self {
        let broken = outcome.violations.first().map(|it| it.invariant.to_owned());
        let reason = outcome.reason.clone();
        let detail = outcome.unmet.as_deref().or(reason.as_deref()).unwrap_or_default();
        let what = broken.unwrap_or_else(|| mask_numbers_in_failure_message(detail));
        Self {
            seed,
            symptom: FailureSymptom { verdict: outcome.verdict.to_string(), what },
            reason,
            explanation: explain_failure(&outcome.violations, &outcome.said),
            situations: outcome.situations.clone(),
            has_skipped_check: outcome.has_skipped_check
                || outcome.traffic.is_some_and(|it| it.acknowledged == 0),
            writes,
            world_ms: u64::try_from(outcome.took.as_millis()).unwrap_or(u64::MAX),
            object_counts: outcome.object_counts.clone(),
            ..Self::default()
        }
    }

    /// Builds the result of a failed run from its message alone.
    fn from_message(seed: u64, verdict: Verdict, reason: &str) -> Self {
        let symptom = FailureSymptom { verdict: verdict.to_string(), what: reason.to_owned() };
        let cause = FailureCause::from_message(verdict, reason);
        Self { seed, symptom, reason: Some(reason.to_owned()), cause, ..Self::default() }
    }

    #[must_use]
    pub(crate) fn passed(&self) -> bool {
        self.verdict() == Verdict::Pass
    }

    #[must_use]
    pub(crate) fn verdict(&self) -> Verdict {
        serde_json::from_value(self.symptom.verdict.as_str().into()).unwrap_or(Verdict::Crash)
    }
}

/// Runs a scenario in the simulator, stopping at the first invariant violation.
#[must_use]
pub fn run_fuzz_scenario(scenario: &Scenario, seed: u64) -> FuzzRunResult {
    run_with_planted_bug(scenario, seed, None)
}

#[must_use]
pub(crate) fn run_with_planted_bug(
    scenario: &Scenario,
    seed: u64,
    planted: Option<&'static PlantedBug>,
) -> FuzzRunResult {
    run_scenario_with_event_sink(scenario, seed, planted, &mut drop).0
}

/// Like [`run_with_planted_bug`], but passes every event to `on_event` and also returns the full run result.
#[must_use]
pub(crate) fn run_scenario_with_event_sink(
    scenario: &Scenario,
    seed: u64,
    planted: Option<&'static PlantedBug>,
    on_event: EventSink<'_>,
) -> (FuzzRunResult, RunOutcomeWithTrace) {
    run_scenario_in(&PreparedWorld::Sim, scenario, seed, planted, on_event)
}

pub(crate) fn run_scenario_in(
    world: &PreparedWorld,
    scenario: &Scenario,
    seed: u64,
    planted: Option<&'static PlantedBug>,
    on_event: EventSink<'_>,
) -> (FuzzRunResult, RunOutcomeWithTrace) {
    let request = RunRequest {
        planted,
        ends_when_broken: true,
        allow_untested: true,
        ..RunRequest::new(scenario.clone(), seed)
    };
    let (mut writes, mut steps) = (0, Vec::new());
    let mut context = OperatorActivityLog::for_cluster(&scenario.cluster.name);
    let (mut coverage, mut faults) =
        (PlannerCoverage::default(), FaultInjectionTracker::new(scenario));
    let mut record = |event| {
        context.record_run_event(&event);
        faults.record_run_event(&event);
        if let RunEvent::Looked(snapshot) = &event {
            snapshot.plans.new.iter().for_each(|plan| coverage.record_plan(plan));
        }
        if let RunEvent::Ended(step) = &event {
            writes += step.calls.as_ref().map_or(0, ApiAndEtcdCallCounts::total_write_count);
            steps.push(step.began);
        }
        on_event(event);
    };
    let ran = match catch_panic(|| world.run(&request, &mut record)) {
        Ok(Ok(ran)) => ran,
        Ok(Err(cannot)) => RunOutcomeWithTrace::from_crash(cannot.to_string(), Duration::ZERO),
        Err(panic) => RunOutcomeWithTrace::from_crash(panic, Duration::ZERO),
    };
    let outcome = &ran.outcome;
    let violation = outcome.violations.first();
    let attempt = FuzzRunResult {
        broken: violation
            .and_then(|it| truncate::ScenarioPosition::from_elapsed_time(it.at, &steps)),
        cause: FailureCause::from_outcome(outcome, &context),
        coverage,
        landings: faults.count_injected_and_missed_faults(&outcome.situations),
        ..FuzzRunResult::from_outcome(seed, outcome, writes)
    };
    (attempt, ran)
}

/// Normalizes a failure message by masking numbers and IDs, which differ between runs of the same failure.
fn mask_numbers_in_failure_message(text: &str) -> String {
    let text = text.strip_prefix(PANIC_PREFIX).unwrap_or(text);
    let words = text
        .split_whitespace()
        .map(|word| if word.contains(|c: char| c.is_ascii_digit()) { "#" } else { word });
    words.take(24).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_that_differ_only_in_numbers_are_equal() {
        for (line, missing) in [
            ("expect 3 members within 5m", "demo-2 does not answer"),
            ("expect 5 members within 1m", "demo-4 does not answer"),
        ] {
            let reason = format!("`{line}` did not come true: {missing}");
            let mut outcome = RunOutcomeWithTrace::from_crash(reason, Duration::ZERO).outcome;
            (outcome.verdict, outcome.unmet) = (Verdict::Liveness, Some(missing.to_owned()));
            let result = FuzzRunResult::from_outcome(1, &outcome, 0);
            assert_eq!(result.symptom.what, "# does not answer");
        }
    }
}

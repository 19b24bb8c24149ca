//! Truncates a scenario shortly after its invariant violation.
//!
//! This is the first step in shrinking such a scenario, because it removes the slowest part of the run. After the
//! violation, the damaged cluster keeps the operator busy until every expectation has timed out.
//!
//! Invariant: no timeout is shortened, so a correct operator passes the truncated scenario.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    report::RUN_TIME_AFTER_VIOLATION,
    scenario::{Action, Instruction, Scenario, Span},
};

/// A point in a scenario run: a step and the time since that step began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScenarioPosition {
    /// The zero-based index of the step.
    pub step: usize,
    /// Whole seconds since the step began.
    pub after_s: u64,
}

impl ScenarioPosition {
    /// Returns which step was running at `elapsed`, and for how long. All times are measured from the start of the run.
    pub(super) fn from_elapsed_time(
        elapsed: Duration,
        step_start_times: &[Duration],
    ) -> Option<Self> {
        let step = step_start_times.iter().rposition(|began| *began <= elapsed)?;
        Some(Self { step, after_s: (elapsed - step_start_times[step]).as_secs() })
    }
}

/// Returns shortened copies of `scenario`, shortest first. `violation` says when the original violated an invariant.
///
/// Each copy is cut off at a different `wait` or `expect` line of the failing step. That line and everything after it
/// are replaced with one wait, which lasts until shortly after the time of the violation.
pub(super) fn truncated_scenarios(
    scenario: &Scenario,
    violation: ScenarioPosition,
) -> Vec<Scenario> {
    let mut left = Duration::from_secs(violation.after_s) + RUN_TIME_AFTER_VIOLATION;
    let mut endings = Vec::new();
    let lines = scenario.steps.get(violation.step).into_iter().flat_map(|step| &step.instructions);
    let count = lines.clone().count();
    for (index, line) in lines.enumerate() {
        let waited = match line {
            Instruction::Do(Action::Wait(span)) => span.duration(),
            Instruction::Expect(_) => Duration::ZERO,
            Instruction::Do(_) => continue,
        };
        let Some(rest) = Span::from_millis(left.as_secs() * 1000) else { break };
        let mut steps = scenario.steps[..=violation.step].to_vec();
        steps[violation.step].instructions.truncate(index);
        steps[violation.step].instructions.push(Instruction::Do(Action::Wait(rest)));
        // A longer wait in place of the last line is no simplification.
        let is_last = violation.step + 1 == scenario.steps.len() && index + 1 == count;
        if !is_last || waited.is_zero() || rest.duration() < waited {
            endings.push(Scenario { steps, finally: Vec::new(), ..scenario.clone() });
        }
        left = left.saturating_sub(waited);
    }
    endings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::parse;

    #[test]
    fn truncation_replaces_the_rest_with_a_wait() {
        let scenario = |rest: &str| {
            let heading = "cluster demo: size 3, version 3.5.21\nstep \"a\"\ncreate the cluster";
            parse(&format!("{heading}\n{rest}")).expect("a scenario")
        };
        let whole = scenario("wait 10s\nkill leader\nexpect 3 members\nstep \"b\"\nwait 1m");
        let steps = [0, 310].map(Duration::from_secs);
        let at = ScenarioPosition::from_elapsed_time(Duration::from_secs(14), &steps);
        let expected = [scenario("wait 17s"), scenario("wait 10s\nkill leader\nwait 7s")];
        assert_eq!(truncated_scenarios(&whole, at.expect("in a step")), expected);
    }
}

//! Selects the scenarios for a score card, which compares operators, and relaxes their expectations.
//!
//! The original scenarios expect the speed and status messages of this project's operator, so they would be unfair to
//! other operators. Every operator, including this project's, is therefore scored on the relaxed scenarios.

use std::time::Duration;

use chaos::faults::RUN_OTHER_OPERATOR_VERSION;

use super::offered::{first_line_needing_our_operator, wait_instead_of};
use crate::scenario::{
    Action, Expectation, Instruction, Scenario, Span, actions::manual_changes::DELETE_PVCS,
};

/// The time added to every timeout when operators are scored against each other. It is more than twice the time that
/// the slowest known operator needs to add two members.
const EXTRA_TIMEOUT_FOR_SCORING: Duration = Duration::from_secs(120);

/// The time that a score card adds to each timeout if the scenario destroys data. Repairs can be slow: an operator may
/// wait for five container restarts (150 s) before it repairs a member.
const EXTRA_TIME_FOR_DATA_REPAIR: Duration = Duration::from_secs(240);

/// Limit on the sum of a scored scenario's fixed waits. Longer scenarios are too slow where a card needs real time.
const MAX_TOTAL_WAIT_IN_SCORED_SCENARIO: Duration = Duration::from_secs(240);

/// Whether score cards include `scenario` by default. Scenarios are excluded if they test behaviour specific to this
/// project's operator, such as its status messages or its handling of deleted PVCs.
#[must_use]
pub(crate) fn is_on_score_card_by_default(scenario: &Scenario) -> bool {
    let waits = scenario.instructions().map(|instruction| match instruction {
        Instruction::Do(Action::Wait(span))
        | Instruction::Expect(Expectation::Stays { lasting: span, .. }) => span.duration(),
        Instruction::Expect(it)
            if it.max_check_duration() > MAX_TOTAL_WAIT_IN_SCORED_SCENARIO * 2 =>
        {
            it.max_check_duration()
        }
        _ => Duration::ZERO,
    });
    let is_special = |instruction: &Instruction| match instruction {
        Instruction::Do(Action::InjectFault(it)) => {
            *it.fault.definition() == RUN_OTHER_OPERATOR_VERSION
        }
        Instruction::Do(Action::User(it)) => it.row.syntax == DELETE_PVCS.syntax,
        other => matches!(other, Instruction::Expect(Expectation::StatusNames { .. })),
    };
    first_line_needing_our_operator(scenario).is_none()
        && !scenario.instructions().any(is_special)
        && waits.sum::<Duration>() <= MAX_TOTAL_WAIT_IN_SCORED_SCENARIO
}

/// Returns `scenario` with the relaxed timeouts and expectations of a score card.
#[must_use]
pub(crate) fn relax_timeouts_and_expectations(mut scenario: Scenario) -> Scenario {
    let destroys = |it: &Instruction| matches!(it, Instruction::Do(Action::InjectFault(it)) if it.fault.definition().destroys_data);
    let needs_repair = scenario.instructions().any(destroys);
    let more = if needs_repair { EXTRA_TIME_FOR_DATA_REPAIR } else { EXTRA_TIMEOUT_FOR_SCORING };
    for step in &mut scenario.steps {
        let instructions = step.instructions.drain(..);
        step.instructions = instructions.flat_map(|it| relax_expectation(it, more)).collect();
    }
    scenario
}

fn relax_expectation(instruction: Instruction, extra_time: Duration) -> Vec<Instruction> {
    let Instruction::Expect(mut expectation) = instruction else { return vec![instruction] };
    let mut eased = Vec::new();
    match &mut expectation {
        // The score card reports both instead: the longest gap in writes, and whether `Available` was true.
        Expectation::NoStall { .. }
        | Expectation::FailedRequests { .. }
        | Expectation::Condition { .. } => {
            return wait_instead_of(&expectation).into_iter().collect();
        }
        Expectation::Members { within, .. }
        | Expectation::NothingLeft { within }
        | Expectation::OnlyVolumesLeft { within } => {
            *within = span_from_duration(within.duration() + extra_time).unwrap_or(*within);
        }
        // A probe-based status may only reflect a fault after it is over, and then needs time to converge again.
        Expectation::Stays { count, .. } => {
            if let Some(within) = span_from_duration(extra_time) {
                let settles = Expectation::Members { count: *count, within };
                eased.extend(wait_instead_of(&settles));
                eased.push(Instruction::Expect(settles));
            }
        }
        _ => {}
    }
    eased.push(Instruction::Expect(expectation));
    eased
}

fn span_from_duration(duration: Duration) -> Option<Span> {
    Span::from_millis(u64::try_from(duration.as_millis()).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::parse;

    #[test]
    fn scenarios_with_operator_specific_steps_are_not_scored() {
        let is_scored = |line: &str| {
            let text = format!(
                "cluster demo: size 3, version 3.5.21\nstep \"a\"\n  create the cluster\n  \
                 expect 3 members within 60s\n  {line}\n"
            );
            is_on_score_card_by_default(&parse(&text).expect("a valid scenario"))
        };
        assert!(is_scored("run two operators for 10s"));
        assert!(!is_scored("run a second operator of another version for 10s"));
        assert!(!is_scored("delete all PVCs"));
    }
}

//! Selects the scenarios for a score card, which compares operators, and relaxes their expectations.
//!
//! The original scenarios expect the speed and status messages of this project's operator, so they would be unfair to
//! other operators. Every operator, including this project's, is therefore scored on the relaxed scenarios.

use std::time::Duration;

use super::offered::{first_operator_specific_line, wait_instead_of_expectation};
use crate::scenario::{
    Action, Expectation, Instruction, Scenario, Span, actions::manual_changes::DELETE_PVCS,
};

/// The time added to every timeout when operators are scored against each other. It is more than twice the time that
/// the slowest known operator needs to add two members.
const TIMEOUT_EXTENSION: Duration = Duration::from_secs(120);

/// The time that a score card adds to each timeout if the scenario destroys data. Repairs can be slow: an operator may
/// wait for five container restarts (150 s) before it repairs a member.
const REPAIR_TIMEOUT_EXTENSION: Duration = Duration::from_secs(240);

/// Limit on the sum of a scored scenario's fixed waits. Longer scenarios are too slow to run in real time.
const MAX_TOTAL_WAIT: Duration = Duration::from_secs(240);

/// Whether score cards include `scenario` by default. Scenarios are excluded if they test behaviour specific to this
/// project's operator, such as its status messages or its handling of deleted PVCs.
#[must_use]
pub fn is_scored_by_default(scenario: &Scenario) -> bool {
    let waits = scenario.instructions().map(|instruction| match instruction {
        Instruction::Do(Action::Wait(span))
        | Instruction::Expect(Expectation::Stays { lasting: span, .. }) => span.duration(),
        Instruction::Expect(it) if it.max_duration() > MAX_TOTAL_WAIT * 2 => it.max_duration(),
        _ => Duration::ZERO,
    });
    let is_special = |instruction: &Instruction| match instruction {
        Instruction::Do(Action::Strike(it)) => {
            it.fault.definition().words.contains("another version")
        }
        Instruction::Do(Action::User(it)) => it.row.words == DELETE_PVCS.words,
        other => matches!(other, Instruction::Expect(Expectation::StatusNames { .. })),
    };
    first_operator_specific_line(scenario).is_none()
        && !scenario.instructions().any(is_special)
        && waits.sum::<Duration>() <= MAX_TOTAL_WAIT
}

/// Returns `scenario` with the relaxed timeouts and expectations of a score card.
#[must_use]
pub fn relax_scenario(mut scenario: Scenario) -> Scenario {
    let destroys = |it: &Instruction| matches!(it, Instruction::Do(Action::Strike(it)) if it.fault.definition().destroys_data);
    let needs_repair = scenario.instructions().any(destroys);
    let more = if needs_repair { REPAIR_TIMEOUT_EXTENSION } else { TIMEOUT_EXTENSION };
    for step in &mut scenario.steps {
        step.instructions =
            step.instructions.drain(..).flat_map(|it| relax_instruction(it, more)).collect();
    }
    scenario
}

fn relax_instruction(instruction: Instruction, extra_time: Duration) -> Vec<Instruction> {
    let Instruction::Expect(mut expectation) = instruction else { return vec![instruction] };
    let mut eased = Vec::new();
    match &mut expectation {
        // The score card reports both instead: the longest gap in writes, and whether `Available` was true.
        Expectation::NoStall { .. }
        | Expectation::FailedRequests { .. }
        | Expectation::Condition { .. } => {
            return wait_instead_of_expectation(&expectation).into_iter().collect();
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
                eased.extend(wait_instead_of_expectation(&settles));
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
            is_scored_by_default(&parse(&text).expect("a valid scenario"))
        };
        assert!(is_scored("run two operators for 10s"));
        assert!(!is_scored("run a second operator of another version for 10s"));
        assert!(!is_scored("delete all PVCs"));
    }
}

//! The stories and limits of a score card.
//!
//! Owns: what is taken out of our own stories that only our own pace and words could meet.
//! Always holds: it is the same for every operator, ours included.

use std::time::Duration;

use super::offered::{instructions, ours_alone, pause_for};
use crate::scenario::{Action, Expectation, Instruction, Scenario, Span};

/// Added to every limit: more than twice what the slowest known operator needs for two more members on a calm day.
const MORE_TIME: Duration = Duration::from_secs(120);

/// In its place where data is lost: five restarts of a member, which an operator may wait for, take 150 s.
const TIME_TO_REPAIR: Duration = Duration::from_secs(240);

/// Stories that wait longer by themselves are for virtual time.
const LONGEST_WAIT: Duration = Duration::from_secs(240);

/// Whether a card has the story by default. Words in the status, and moving off claims that are being deleted, are
/// promises of ours.
#[must_use]
pub fn is_on_cards(scenario: &Scenario) -> bool {
    let waits = instructions(scenario).map(|instruction| match instruction {
        Instruction::Do(Action::Wait(span))
        | Instruction::Expect(Expectation::Stays { lasting: span, .. }) => span.duration(),
        Instruction::Expect(it) if it.longest() > LONGEST_WAIT * 2 => it.longest(),
        _ => Duration::ZERO,
    });
    let is_special = |instruction: &Instruction| match instruction {
        Instruction::Do(Action::Strike(it)) => it.fault.row().words.contains("another build"),
        Instruction::Do(Action::User(it)) => it.row.words == "delete all volume claims",
        other => matches!(other, Instruction::Expect(Expectation::StatusNames { .. })),
    };
    ours_alone(scenario).is_none()
        && !instructions(scenario).any(is_special)
        && waits.sum::<Duration>() <= LONGEST_WAIT
}

/// The story with the limits of a card.
#[must_use]
pub fn fair(mut scenario: Scenario) -> Scenario {
    let destroys = |it: &Instruction| matches!(it, Instruction::Do(Action::Strike(it)) if it.fault.row().destroys_data);
    let more = if instructions(&scenario).any(destroys) { TIME_TO_REPAIR } else { MORE_TIME };
    for step in &mut scenario.steps {
        step.instructions = step.instructions.drain(..).flat_map(|it| eased(it, more)).collect();
    }
    scenario
}

fn eased(instruction: Instruction, more: Duration) -> Vec<Instruction> {
    let Instruction::Expect(mut expectation) = instruction else {
        return vec![instruction];
    };
    let mut eased = Vec::new();
    match &mut expectation {
        // The card tells both: the longest gap, and whether `Available` was true.
        Expectation::NoStall { .. } | Expectation::Condition { .. } => {
            return pause_for(&expectation).into_iter().collect();
        }
        Expectation::Members { within, .. }
        | Expectation::NothingLeft { within }
        | Expectation::OnlyVolumesLeft { within } => {
            *within = span(within.duration() + more).unwrap_or(*within);
        }
        // A status that follows probes hears of a fault when it is over, and then has to settle again.
        Expectation::Stays { count, .. } => {
            if let Some(within) = span(more) {
                let settles = Expectation::Members { count: *count, within };
                eased.extend(pause_for(&settles).into_iter().chain([Instruction::Expect(settles)]));
            }
        }
        _ => {}
    }
    eased.push(Instruction::Expect(expectation));
    eased
}

fn span(limit: Duration) -> Option<Span> {
    Span::from_millis(u64::try_from(limit.as_millis()).ok()?)
}

//! A story that ends where its rule was broken.
//!
//! Owns: the first thing to try with a failure of safety. What follows it is the slowest part of a run: a cluster that
//! is damaged keeps its operator busy until every expectation has run out of time.
//! Always holds: no expectation gets less time, so a right operator passes what is left.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    report::AFTERWARDS,
    scenario::{Action, Instruction, Scenario, Span},
};

/// A moment of a story.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The step, from 0.
    pub step: usize,
    /// Whole seconds since it began.
    pub after_s: u64,
}

impl Position {
    /// Where a time is among steps that began at these.
    pub(super) fn of(at: Duration, steps: &[Duration]) -> Option<Self> {
        let step = steps.iter().rposition(|began| *began <= at)?;
        Some(Self { step, after_s: (at - steps[step]).as_secs() })
    }
}

/// The scenario up to each line of the step that takes time, and a wait for the moment in its place; the shortest first.
pub(super) fn endings(scenario: &Scenario, at: Position) -> Vec<Scenario> {
    let mut left = Duration::from_secs(at.after_s) + AFTERWARDS;
    let mut endings = Vec::new();
    let lines = scenario.steps.get(at.step).into_iter().flat_map(|step| &step.instructions);
    for (index, line) in lines.enumerate() {
        let waited = match line {
            Instruction::Do(Action::Wait(span)) => span.duration(),
            Instruction::Expect(_) => Duration::ZERO,
            Instruction::Do(_) => continue,
        };
        let Some(rest) = Span::from_millis(left.as_secs() * 1000) else { break };
        let mut steps = scenario.steps[..=at.step].to_vec();
        steps[at.step].instructions.truncate(index);
        steps[at.step].instructions.push(Instruction::Do(Action::Wait(rest)));
        endings.push(Scenario { steps, finally: Vec::new(), ..scenario.clone() });
        left = left.saturating_sub(waited);
    }
    endings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::parse;

    #[test]
    fn a_wait_for_the_moment_takes_the_place_of_all_that_follows() {
        let story = |rest: &str| {
            let heading = "cluster demo: size 3, version 3.5.21\nstep \"a\"\ncreate the cluster";
            parse(&format!("{heading}\n{rest}")).expect("a scenario")
        };
        let whole = story("wait 10s\nkill leader\nexpect 3 members\nstep \"b\"\nwait 1m");
        let at = Position::of(Duration::from_secs(14), &[0, 310].map(Duration::from_secs));
        let expected = [story("wait 17s"), story("wait 10s\nkill leader\nwait 7s")];
        assert_eq!(endings(&whole, at.expect("in a step")), expected);
    }
}

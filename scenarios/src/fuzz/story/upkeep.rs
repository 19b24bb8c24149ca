//! Generates maintenance steps: a pause, edits that wait for an approval or the PodDisruptionBudget, and a CA rotation.
//!
//! Invariant: after a pause or hold, the step lets in-flight work finish before it gives the operator anything new to
//! do.

use std::time::Duration;

use chaos::invariants::hands_are_off::UNDER_WAY;
use rand::Rng;

use super::{
    Story, heal,
    mishaps::{expect, named},
    wait,
};
use crate::scenario::{
    Expectation, Instruction, Step,
    actions::{
        cluster::LIMIT_MEMORY,
        meddling::DELETE_AUTHORITY,
        upkeep::{APPROVE, HOLD, PAUSE, RESUME},
    },
    slot::Value,
};

/// Milliseconds from the start of a CA rotation until shortly before members restart with certificates from the new CA.
const SIGNS_SOON: u64 = 280_000;

/// Milliseconds from the restart for the new CA until shortly before members restart again to stop trusting the old CA.
const FORGETS_SOON: u64 = 580_000;

/// The probability that a CA rotation step runs until the old CA is removed, which costs as much as two other
/// scenarios.
const FORGETS: f64 = 0.25;

/// Milliseconds until Kubernetes marks the pods of an unresponsive kubelet as not ready.
const NOT_READY: u64 = 60_000;

impl Story {
    /// Generates a step that pauses the cluster, injects faults, changes `spec.size`, and then resumes.
    pub(in crate::fuzz) fn stay_paused(&mut self) -> Step {
        let mut instructions = vec![PAUSE.once()];
        instructions.extend(until_it_counts());
        instructions.extend(self.strikes(2, Duration::from_secs(10), true, false));
        self.scale(&mut instructions);
        instructions.extend(self.for_a_while());
        instructions.push(RESUME.once());
        self.settle(&mut instructions, true);
        Step { title: "paused".to_owned(), instructions }
    }

    /// Generates a step in which an edit waits for the user's approval, and faults hit the rollout that follows.
    pub(in crate::fuzz) fn await_approval(&mut self) -> Step {
        let mut instructions = vec![HOLD.once()];
        instructions.extend(until_it_counts());
        // No other edit uses this value, so it always changes the spec.
        instructions.push(LIMIT_MEMORY.with([Value::Number(768)]));
        instructions.extend(self.for_a_while());
        instructions.push(APPROVE.once());
        instructions.extend(self.strikes(2, Duration::from_secs(10), true, false));
        self.settle(&mut instructions, true);
        Step { title: "restarts wait".to_owned(), instructions }
    }

    /// Generates a step in which the PodDisruptionBudget blocks a rollout, because the kubelet of member 0 is stopped.
    /// The next step heals the fault.
    ///
    /// Member 0 never restarts first. The operator attempts an eviction because it checks container readiness, while
    /// the budget counts ready pods.
    pub(in crate::fuzz) fn spend_the_budget(&mut self) -> Option<Step> {
        let mut instructions = vec![self.until_healed("stop the kubelet of", 0)?];
        instructions.extend(wait(NOT_READY));
        self.act(&mut instructions, LIMIT_MEMORY.with([Value::Number(768)]));
        // The status must keep reporting this, not only at first.
        instructions.extend(wait(20_000));
        instructions.extend(named("DisruptionBudgetSpent"));
        Some(Step { title: "no eviction now".to_owned(), instructions })
    }

    /// Generates a step that rotates the CA under faults, as after a key leak. Members keep restarting afterwards, so
    /// only the final step may follow.
    pub(in crate::fuzz) fn change_authority(&mut self) -> Step {
        let mut instructions = self.strikes(2, Duration::from_secs(20), true, false);
        self.act(&mut instructions, DELETE_AUTHORITY.once());
        instructions.extend(self.for_a_while());
        heal(&mut instructions);
        let forgets = self.random.random_bool(FORGETS).then_some(FORGETS_SOON);
        for soon in [SIGNS_SOON].into_iter().chain(forgets) {
            instructions.extend(wait(soon));
            instructions.extend(self.strikes(2, Duration::from_secs(40), true, false));
            instructions.extend(wait(40_000));
            heal(&mut instructions);
        }
        let count = self.size();
        instructions.extend(expect(|within| Expectation::Members { count, within }));
        Step { title: "another authority".to_owned(), instructions }
    }

    fn for_a_while(&mut self) -> Option<Instruction> {
        wait(self.random.random_range(3..=20) * 1_000)
    }
}

fn until_it_counts() -> Option<Instruction> {
    wait((UNDER_WAY.as_secs() + 1) * 1_000)
}

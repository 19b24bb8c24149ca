//! What a user does on a day on which he looks after his cluster.
//!
//! Owns: a pause, edits that wait for an approval or the PodDisruptionBudget, and a CA rotation.
//! Always holds: a wish to be left alone has stood for longer than what was begun may take, before there is anything to do.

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

/// Milliseconds until shortly before members are restarted for a new authority.
const SIGNS_SOON: u64 = 280_000;

/// Milliseconds from after that until shortly before they are restarted once more, to forget the old one.
const FORGETS_SOON: u64 = 580_000;

/// How often a story goes on until then: that costs as much as two others.
const FORGETS: f64 = 0.25;

/// Milliseconds until Kubernetes takes the pods of a silent kubelet for not ready.
const NOT_READY: u64 = 60_000;

impl Story {
    /// The cluster is paused while things go wrong, and another size is asked for.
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

    /// An edit waits for the user's approval, and faults hit the rollout that follows.
    pub(in crate::fuzz) fn await_approval(&mut self) -> Step {
        let mut instructions = vec![HOLD.once()];
        instructions.extend(until_it_counts());
        // No other edit has this limit.
        instructions.push(LIMIT_MEMORY.with([Value::Number(768)]));
        instructions.extend(self.for_a_while());
        instructions.push(APPROVE.once());
        instructions.extend(self.strikes(2, Duration::from_secs(10), true, false));
        self.settle(&mut instructions, true);
        Step { title: "restarts wait".to_owned(), instructions }
    }

    /// An edit waits, since a member that is never the first to be restarted has a silent kubelet; the next step heals that.
    /// The operator tries to evict, for it goes by containers, which still are ready, and the budget by pods.
    pub(in crate::fuzz) fn spend_the_budget(&mut self) -> Option<Step> {
        let mut instructions = vec![self.until_healed("stop the kubelet of", 0)?];
        instructions.extend(wait(NOT_READY));
        self.act(&mut instructions, LIMIT_MEMORY.with([Value::Number(768)]));
        // It has to say so still, and not only at first.
        instructions.extend(wait(20_000));
        instructions.extend(named("DisruptionBudgetSpent"));
        Some(Step { title: "no eviction now".to_owned(), instructions })
    }

    /// The key of the authority may be known. Members go on restarting for a while, so nothing is to follow but the end.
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

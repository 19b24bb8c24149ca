//! Generates steps that migrate from or to etcd members that the operator does not manage.
//!
//! Invariant: client traffic continues throughout, and every acknowledged write must be readable at the end.

use std::time::Duration;

use rand::Rng;

use super::{Story, heal, mishaps::named, wait};
use crate::scenario::{
    Expectation, Instruction, Step,
    actions::{
        cluster::SCALE,
        others::{ADD_ELSEWHERE, JOIN_ELSEWHERE, LEAVE_ELSEWHERE, RUN_ELSEWHERE},
    },
    slot::Value,
};

impl Story {
    /// Generates a step in which the cluster joins an external etcd cluster under faults and then replaces its members.
    pub(in crate::fuzz) fn join(&mut self) -> Step {
        let hosts = if self.random.random_bool(0.3) { 1 } else { 3 };
        let mut instructions = vec![RUN_ELSEWHERE.with([Value::Number(hosts)])];
        instructions.extend(self.strikes(2, Duration::from_secs(15), false, false));
        instructions.push(JOIN_ELSEWHERE.once());
        self.take_over(&mut instructions);
        Step { title: "join".to_owned(), instructions }
    }

    /// Generates a step that migrates to external members under faults, by scaling to zero, and then migrates back.
    pub(in crate::fuzz) fn move_out(&mut self) -> Step {
        let size = self.size();
        let mut instructions = vec![ADD_ELSEWHERE.with([Value::Number(size)])];
        instructions.extend(self.strikes(2, Duration::from_secs(10), true, false));
        self.act(&mut instructions, SCALE.with([Value::Number(0)]));
        instructions.extend(wait(self.random.random_range(3..=25) * 1_000));
        heal(&mut instructions);
        instructions.extend(named("MovedOut"));
        instructions.push(Instruction::Expect(Expectation::WritesReadable));
        instructions.extend(self.strikes(2, Duration::from_secs(15), false, false));
        self.act(&mut instructions, SCALE.with([Value::Number(size)]));
        self.take_over(&mut instructions);
        Step { title: "out and in again".to_owned(), instructions }
    }

    /// Appends instructions that wait for the join to finish, remove the external members, and check that no write was
    /// lost.
    fn take_over(&mut self, instructions: &mut Vec<Instruction>) {
        self.has_moved = true;
        instructions.extend(wait(self.random.random_range(3..=25) * 1_000));
        heal(instructions);
        instructions.extend(named("OthersStay"));
        instructions.push(LEAVE_ELSEWHERE.once());
        instructions.extend(self.strikes(1, Duration::from_secs(5), true, false));
        self.settle(instructions, true);
        instructions.push(Instruction::Expect(Expectation::WritesReadable));
    }
}

//! Generates steps that migrate from or to etcd members that the operator does not manage.
//!
//! Invariant: client traffic continues throughout, and every acknowledged write must be readable at the end.

use std::time::Duration;

use rand::Rng;

use super::{
    ScenarioGenerator, disasters::expect_status_contains, push_heal_all_faults, wait_instruction,
};
use crate::scenario::{
    Expectation, Instruction, Step,
    actions::{
        cluster::SCALE,
        external::{
            ADD_EXTERNAL_MEMBERS, APPROVE_EXTERNAL_REMOVAL, JOIN_EXTERNAL_CLUSTER,
            RUN_EXTERNAL_CLUSTER,
        },
    },
    slot::SlotValue,
};

impl ScenarioGenerator {
    /// Generates a step in which the cluster joins an external etcd cluster under faults and then replaces its members.
    pub(in crate::fuzz) fn join_external_cluster_step(&mut self) -> Step {
        let hosts = if self.random.random_bool(0.3) { 1 } else { 3 };
        let mut instructions = vec![RUN_EXTERNAL_CLUSTER.with_args([SlotValue::Number(hosts)])];
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(15), false, false));
        instructions.push(JOIN_EXTERNAL_CLUSTER.to_instruction());
        self.push_external_member_removal(&mut instructions);
        Step { title: "join an external cluster".to_owned(), instructions }
    }

    /// Generates a step that adds external members, scales the EtcdCluster to 0, and then moves back, all under faults.
    pub(in crate::fuzz) fn migrate_out_and_back_step(&mut self) -> Step {
        let size = self.desired_size();
        let mut instructions = vec![ADD_EXTERNAL_MEMBERS.with_args([SlotValue::Number(size)])];
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(10), true, false));
        self.push_action(&mut instructions, SCALE.with_args([SlotValue::Number(0)]));
        instructions.extend(wait_instruction(self.random.random_range(3..=25) * 1_000));
        push_heal_all_faults(&mut instructions);
        instructions.extend(expect_status_contains("MovedOut"));
        instructions.push(Instruction::Expect(Expectation::WritesReadable));
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(15), false, false));
        self.push_action(&mut instructions, SCALE.with_args([SlotValue::Number(size)]));
        self.push_external_member_removal(&mut instructions);
        Step { title: "migrate out and back".to_owned(), instructions }
    }

    /// Appends the instructions that finish a migration. They wait until the operator's members have joined the
    /// external etcd cluster, remove that cluster's original members, and check that no write was lost.
    fn push_external_member_removal(&mut self, instructions: &mut Vec<Instruction>) {
        self.has_moved = true;
        instructions.extend(wait_instruction(self.random.random_range(3..=25) * 1_000));
        push_heal_all_faults(instructions);
        instructions.extend(expect_status_contains("OthersStay"));
        instructions.push(APPROVE_EXTERNAL_REMOVAL.to_instruction());
        instructions.extend(self.pick_random_faults(1, Duration::from_secs(5), true, false));
        self.push_convergence_checks(instructions, true);
        instructions.push(Instruction::Expect(Expectation::WritesReadable));
    }
}

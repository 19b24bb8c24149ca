//! Generates steps that migrate from or to etcd members that the operator does not manage.
//!
//! Invariant: client traffic continues throughout, and every acknowledged write must be readable at the end.

use std::time::Duration;

use rand::{RngExt, rngs::SmallRng};

use super::{
    ScenarioGenerator, disasters::expect_status_contains, push_heal,
    remove_stable_size_expectations, wait_instruction,
};
use crate::scenario::{
    Expectation, Instruction, Step,
    actions::{
        ActionDefinition,
        cluster::SCALE,
        external::{
            ADD_EXTERNAL_MEMBERS, APPROVE_EXTERNAL_MEMBER_REMOVAL, JOIN_EXTERNAL_CLUSTER,
            START_EXTERNAL_CLUSTER,
        },
        secure_join::{
            CONFIGURE_BACKUP_STORE, DELETE_JOIN_SETTINGS, ENABLE_PASSWORD_ON_EXTERNAL_CLUSTER,
            MAKE_EXTERNAL_MEMBERS_TRUST_PEER_CA, REMOVE_EXTERNAL_PEER_CA_KEY,
            RUN_EXTERNAL_TLS_CLUSTER,
        },
    },
};

impl ScenarioGenerator {
    /// Generates a step in which the cluster joins an external etcd cluster under faults and then replaces its members.
    pub(in crate::fuzz) fn step_to_join_external_cluster(&mut self) -> Step {
        let hosts = if self.random.random_bool(0.3) { 1 } else { 3 };
        let mut instructions = vec![START_EXTERNAL_CLUSTER.with_number(hosts)];
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(15), false, false));
        instructions.push(JOIN_EXTERNAL_CLUSTER.to_instruction());
        self.push_external_member_removal(&mut instructions);
        Step { title: "join an external cluster".to_owned(), instructions }
    }

    /// Generates a step that migrates the cluster to external members and back, while faults are active. The step adds
    /// external members, scales the EtcdCluster to 0, scales it up again, and removes the external members.
    pub(in crate::fuzz) fn migrate_to_external_etcd_and_back_step(&mut self) -> Step {
        let size = self.desired_size();
        let mut instructions = vec![ADD_EXTERNAL_MEMBERS.with_number(size)];
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(10), true, false));
        self.push_action(&mut instructions, SCALE.with_number(0));
        instructions.extend(wait_instruction(self.random.random_range(3..=25) * 1_000));
        push_heal(&mut instructions);
        instructions.extend(expect_status_contains("MovedOut"));
        instructions.push(Instruction::Expect(Expectation::WritesReadable));
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(15), false, false));
        self.push_action(&mut instructions, SCALE.with_number(size));
        self.push_external_member_removal(&mut instructions);
        Step { title: "migrate out and back".to_owned(), instructions }
    }

    /// Appends the instructions that finish a migration. They wait until the operator's members have joined the
    /// external etcd cluster, remove that cluster's original members, and check that no write was lost.
    fn push_external_member_removal(&mut self, instructions: &mut Vec<Instruction>) {
        self.has_moved = true;
        instructions.extend(wait_instruction(self.random.random_range(3..=25) * 1_000));
        push_heal(instructions);
        instructions.extend(expect_status_contains("OthersStay"));
        instructions.push(APPROVE_EXTERNAL_MEMBER_REMOVAL.to_instruction());
        instructions.extend(self.pick_random_faults(1, Duration::from_secs(5), true, false));
        self.push_convergence_checks(instructions, true);
        instructions.push(Instruction::Expect(Expectation::WritesReadable));
    }
}

/// If the first of `steps` joins an external etcd cluster, adds random variations to that step:
/// - The external cluster may use TLS or a password.
/// - Before the external members are removed, the user may configure a backup store or delete the join settings.
///
/// Returns whether the join now needs a Secret with credentials. If so, the scenario must not change the TLS mode.
pub(in crate::fuzz) fn randomize_join_settings(steps: &mut [Step], random: &mut SmallRng) -> bool {
    let Some(lines) = steps.first_mut().map(|it| &mut it.instructions) else { return false };
    let Some((start, size)) = find_action(lines, &START_EXTERNAL_CLUSTER) else { return false };
    let Some((approval, _)) = find_action(lines, &APPROVE_EXTERNAL_MEMBER_REMOVAL) else {
        return false;
    };
    let (has_tls, has_password) = (random.random_bool(0.5), random.random_bool(0.35));
    let has_key = random.random_bool(0.5);
    // Lines are inserted from the end, so that the positions stay valid.
    for action in [&CONFIGURE_BACKUP_STORE, &DELETE_JOIN_SETTINGS] {
        if random.random_bool(0.4) {
            lines.insert(approval, action.to_instruction());
        }
    }
    if has_tls && !has_key {
        // The line before the approval expects that the members have joined.
        let refusal = expect_status_contains("peer.crt").into_iter();
        let at = approval - 1;
        lines.splice(at..at, refusal.chain([MAKE_EXTERNAL_MEMBERS_TRUST_PEER_CA.to_instruction()]));
        lines.insert(start + 1, REMOVE_EXTERNAL_PEER_CA_KEY.to_instruction());
    }
    if has_password {
        lines.insert(start + 1, ENABLE_PASSWORD_ON_EXTERNAL_CLUSTER.to_instruction());
    }
    if has_tls {
        lines[start] = RUN_EXTERNAL_TLS_CLUSTER.with_number(size);
        // The members restart some minutes after the join, when they stop trusting the external cluster's peer CA.
        remove_stable_size_expectations(steps);
    }
    has_tls || has_password
}

/// Returns the index and the numeric argument of the first action of this kind.
fn find_action(lines: &[Instruction], kind: &ActionDefinition) -> Option<(usize, u32)> {
    lines.iter().enumerate().find_map(|(at, line)| Some((at, line.action_of(kind)?.number_arg())))
}

//! Generates scenario steps that test maintenance: pausing reconciliation, approving restarts, evictions blocked by the
//! PodDisruptionBudget, and CA rotation.
//!
//! A pause or an approval requirement does not stop work that is already in progress. So a step that sets either one
//! waits for that work to finish before it edits the spec.

use std::time::Duration;

use rand::RngExt;

use super::{
    ScenarioGenerator, disasters::expect_status_contains, expect_in_time, push_heal,
    wait_instruction,
};
use crate::{
    checks::invariants::pause_is_respected::PAUSE_GRACE_PERIOD,
    scenario::{
        Expectation, Instruction, Step,
        actions::{
            cluster::LIMIT_MEMORY,
            maintenance::{APPROVE_RESTARTS, PAUSE, REQUIRE_RESTART_APPROVAL, RESUME},
            manual_changes::DELETE_CA_SECRET,
        },
    },
};

/// Milliseconds that a scenario waits during a CA rotation before it injects faults. The delay makes the faults hit
/// while members restart with their new certificates.
const CA_ROTATION_FAULT_DELAY_MS: u64 = 280_000;

/// Milliseconds to wait for the last phase of a CA rotation, in which members restart to stop trusting the old CA. The
/// scenario injects faults during those restarts.
const OLD_CA_REMOVAL_DELAY_MS: u64 = 580_000;

/// The probability that a CA rotation step also waits until the old CA is removed. It is low because simulating that
/// wait takes as long as running two whole scenarios.
const WAIT_FOR_OLD_CA_REMOVAL_PROBABILITY: f64 = 0.25;

/// Milliseconds until Kubernetes marks the pods of an unresponsive kubelet as not ready.
const POD_NOT_READY_DELAY_MS: u64 = 60_000;

impl ScenarioGenerator {
    /// Generates a step that pauses the cluster, injects faults, changes `spec.size`, and then resumes.
    pub(in crate::fuzz) fn generate_pause_and_resume_step(&mut self) -> Step {
        let mut instructions = vec![PAUSE.to_instruction()];
        instructions.extend(instruction_to_wait_for_pause());
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(10), true, false));
        self.push_random_size_change(&mut instructions);
        instructions.extend(self.random_wait_instruction());
        instructions.push(RESUME.to_instruction());
        self.push_convergence_checks(&mut instructions, true);
        Step { title: "pause and resume".to_owned(), instructions }
    }

    /// Generates a step that tests manual approval of restarts. The user edits the spec and later approves the rolling
    /// restart, which then runs under faults.
    pub(in crate::fuzz) fn step_testing_restart_approval(&mut self) -> Step {
        let mut instructions = vec![REQUIRE_RESTART_APPROVAL.to_instruction()];
        instructions.extend(instruction_to_wait_for_pause());
        // No other edit uses this value, so it always changes the spec.
        instructions.push(LIMIT_MEMORY.with_number(768));
        instructions.extend(self.random_wait_instruction());
        instructions.push(APPROVE_RESTARTS.to_instruction());
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(10), true, false));
        self.push_convergence_checks(&mut instructions, true);
        Step { title: "restarts need approval".to_owned(), instructions }
    }

    /// Generates a step in which the PodDisruptionBudget (PDB) blocks a rollout.
    ///
    /// 1. The step stops the kubelet of pod 0, so Kubernetes marks that pod unready.
    /// 2. The operator does not notice, because it reads the container status, which stays ready.
    /// 3. A spec edit makes the operator evict another pod. (Pod 0 never restarts first.)
    /// 4. The PDB denies the eviction, because pod 0 is already unavailable.
    ///
    /// The kubelet stays stopped, so the next step must heal that fault.
    pub(in crate::fuzz) fn step_with_eviction_blocked_by_pdb(&mut self) -> Option<Step> {
        let mut instructions = vec![self.lasting_member_fault("stop the kubelet of", 0)?];
        instructions.extend(wait_instruction(POD_NOT_READY_DELAY_MS));
        self.push_action(&mut instructions, LIMIT_MEMORY.with_number(768));
        // The status must keep reporting this, not only at first.
        instructions.extend(wait_instruction(20_000));
        instructions.extend(expect_status_contains("DisruptionBudgetSpent"));
        Some(Step { title: "the PDB blocks an eviction".to_owned(), instructions })
    }

    /// Generates a step in which the user rotates the CA, as after a key leak, while faults are active.
    ///
    /// Only the scenario's final step may follow this one, because members may still be restarting.
    pub(in crate::fuzz) fn ca_rotation_step(&mut self) -> Step {
        let mut instructions = self.pick_random_faults(2, Duration::from_secs(20), true, false);
        self.push_action(&mut instructions, DELETE_CA_SECRET.to_instruction());
        instructions.extend(self.random_wait_instruction());
        push_heal(&mut instructions);
        let waits_for_removal = self.random.random_bool(WAIT_FOR_OLD_CA_REMOVAL_PROBABILITY);
        let forgets = waits_for_removal.then_some(OLD_CA_REMOVAL_DELAY_MS);
        for soon in [CA_ROTATION_FAULT_DELAY_MS].into_iter().chain(forgets) {
            instructions.extend(wait_instruction(soon));
            instructions.extend(self.pick_random_faults(2, Duration::from_secs(40), true, false));
            instructions.extend(wait_instruction(40_000));
            push_heal(&mut instructions);
        }
        let count = self.desired_size();
        instructions.extend(expect_in_time(|within| Expectation::Members { count, within }));
        Step { title: "CA rotation".to_owned(), instructions }
    }

    fn random_wait_instruction(&mut self) -> Option<Instruction> {
        wait_instruction(self.random.random_range(3..=20) * 1_000)
    }
}

fn instruction_to_wait_for_pause() -> Option<Instruction> {
    wait_instruction((PAUSE_GRACE_PERIOD.as_secs() + 1) * 1_000)
}

//! Generates the end of an unscripted scenario: one of three [`Ending`]s, and then the final checks.

use chaos::targeting::{FaultDamageKind, FaultTarget};
use rand::{RngExt, rngs::SmallRng};

use super::{UnscriptedGenerator, span_from_secs};
use crate::{
    inputs::INPUT_TABLE,
    scenario::{
        Action, Expectation, Instruction, Oracle, Span,
        actions::{
            generic::{
                FOLLOW_ALL_STATUS_ADVICE, FOLLOW_URGENT_STATUS_ADVICE, RETURN_TO_READY_SPEC,
            },
            manual_changes::REMOVE_POD_QUOTA,
        },
    },
};

/// The timeout for a recovery or a rollout. It must cover three delays of five minutes each: a pod eviction, the
/// kubelet's crash back-off and the operator's learner timeout.
const CONVERGE_TIMEOUT_SECS: u64 = 20 * 60;

/// Seconds allowed for a backup, or for a new cluster to start.
const BACKUP_OR_STARTUP_TIMEOUT_SECS: u64 = 6 * 60;

/// The timeout for a recovery beside a dead node. An operator may wait half an hour for a node to return.
const REPLACEMENT_TIMEOUT_SECS: u64 = 45 * 60;

const NODE_FAULT_NAME: &str = "switch off the node of";
const LONGEST_FAULT_SECS: u64 = 24 * 3600;

/// The conditions under which the final checks run. In each, the user adds a node only if there is no room without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// Every fault is healed.
    Healed,
    /// A node whose failure the cluster tolerates is dead for good, and its Node object stays.
    DeadNode,
    /// The user returns to the last spec that was Ready, which has fitted the nodes.
    Undone,
}

impl Ending {
    pub(super) fn draw(random: &mut SmallRng) -> Self {
        match random.random_range(0..10) {
            0..6 => Self::Healed,
            6..8 => Self::DeadNode,
            _ => Self::Undone,
        }
    }
}

impl UnscriptedGenerator {
    /// Appends instructions that heal all faults, remove blocking annotations and quotas, and expect the cluster to
    /// recover.
    pub(super) fn push_recovery_phase(&mut self) {
        self.push_if_valid(Instruction::Do(Action::Heal));
        if self.ending == Ending::DeadNode && !self.try_push_dead_node() {
            self.ending = Ending::Healed;
        }
        // The user does not approve maintenance here: the operator must make repairs without that approval.
        self.push_if_valid(FOLLOW_URGENT_STATUS_ADVICE.with_duration(Span::SECOND));
        self.push_if_valid(REMOVE_POD_QUOTA.to_instruction());
        let patch = self.spec.patch_to_let_cluster_converge();
        self.try_push_patch(patch);
        // An older CRD may have pruned fields.
        if self.damages.contains(&FaultDamageKind::Schema) {
            self.try_push_patch(Some(self.spec.patch_rewriting_whole_spec()));
        }
        let is_blocking = |key: &&&str| INPUT_TABLE.annotations[**key].may_block_progress;
        let blocking: Vec<&str> = self.annotations.iter().filter(is_blocking).copied().collect();
        if !blocking.is_empty() {
            // Give a pending request time to take effect before its annotation is removed.
            let millis = self.random.random_range(0..=12) * 10_000;
            self.push_wait_instruction(millis);
        }
        for key in blocking {
            self.try_push_annotation_removal(key);
        }
        if self.ending == Ending::Undone {
            self.push_if_valid(RETURN_TO_READY_SPEC.to_instruction());
        }
        self.push_recovery_expectation();
    }

    fn try_push_dead_node(&mut self) -> bool {
        let kind = self.swarm.find_allowed_fault_kind(NODE_FAULT_NAME);
        let Some(kind) = kind.filter(|_| self.spec.cluster_size() >= 3) else { return false };
        let millis = self.random.random_range(5..=60) * 1_000;
        self.push_wait_instruction(millis);
        let fault = kind.with_target(FaultTarget::Expendable);
        self.try_push_fault(fault.with_duration(span_from_secs(LONGEST_FAULT_SECS)))
    }

    /// A node dies only once a member is expendable, which may be as late as the recovery.
    fn ending_timeout_secs(&self) -> u64 {
        match self.ending {
            Ending::DeadNode => REPLACEMENT_TIMEOUT_SECS,
            Ending::Healed | Ending::Undone => CONVERGE_TIMEOUT_SECS,
        }
    }

    pub(super) fn push_recovery_expectation(&mut self) {
        self.push_oracle_expectation(Oracle::Recovers, self.ending_timeout_secs());
    }

    pub(super) fn push_convergence_expectation(&mut self) {
        self.push_if_valid(FOLLOW_ALL_STATUS_ADVICE.with_duration(Span::SECOND));
        self.push_oracle_expectation(Oracle::Converges, self.ending_timeout_secs());
    }

    pub(super) fn append_convergence_steps(&mut self) {
        self.push_convergence_expectation();
        // After an undo, the generator does not know the spec. A dead node may have held the backup volume.
        if self.ending != Ending::Healed {
            return;
        }
        if INPUT_TABLE.has_simulated_backup_store(self.spec.valid_spec()) {
            // A cluster runs one backup at a time, and all requested backups may still be queued.
            let queue_secs = self.requested_backups * self.snapshot_transfer_secs;
            let timeout_secs = BACKUP_OR_STARTUP_TIMEOUT_SECS + queue_secs;
            self.push_oracle_expectation(Oracle::BackupSucceeds, timeout_secs);
        }
        // Each of the last two checks costs as much as a short scenario, so a seed gets at most one of them.
        match self.random.random_range(0..3) {
            0 => self.push_edit_and_expect_its_effect(),
            // A cluster that has joined another one keeps etcd's defaults, which a new cluster does not have.
            1 if !self.spec.has_field("bootstrap.join") => {
                self.push_oracle_expectation(Oracle::SameAsNew, BACKUP_OR_STARTUP_TIMEOUT_SECS)
            }
            _ => {}
        }
    }

    fn push_edit_and_expect_its_effect(&mut self) {
        let patch = match self.random.random_bool(0.4) {
            true => self.spec.set_random_field_to_invalid_value(&mut self.random),
            false => self.spec.make_edit_with_immediate_effect(&mut self.random),
        };
        self.create_objects_referenced_by_spec();
        if let Some(patch) = patch {
            let oracle = Oracle::EditHasEffect(patch);
            self.push_oracle_expectation(oracle, BACKUP_OR_STARTUP_TIMEOUT_SECS);
        }
    }

    fn push_oracle_expectation(&mut self, oracle: Oracle, timeout_secs: u64) {
        let within = span_from_secs(timeout_secs + 120 * (self.slowdown - 1));
        self.push_if_valid(Instruction::Expect(Expectation::Oracle { oracle, within }));
    }
}

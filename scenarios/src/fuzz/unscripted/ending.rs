//! Generates the end of an unscripted scenario: remove whatever blocks the operator, then run the final checks.

use chaos::targeting::FaultDamageKind;
use rand::Rng;

use super::{UnscriptedGenerator, span_from_secs};
use crate::{
    inputs::INPUT_TABLE,
    scenario::{
        Action, Expectation, Instruction, Oracle, Span,
        actions::{
            generic::{FOLLOW_ALL_STATUS_ADVICE, FOLLOW_URGENT_STATUS_ADVICE},
            manual_changes::REMOVE_POD_QUOTA,
        },
    },
};

/// The timeout for a recovery or a rollout. It must cover three delays of five minutes each: a pod eviction, the
/// kubelet's crash back-off and the operator's learner timeout.
const CONVERGE_TIMEOUT_SECS: u64 = 20 * 60;

/// Seconds allowed for a backup, or for a new cluster to start.
const BACKUP_OR_STARTUP_TIMEOUT_SECS: u64 = 6 * 60;

impl UnscriptedGenerator {
    /// Appends instructions that heal all faults, remove blocking annotations and quotas, and expect the cluster to
    /// recover.
    pub(super) fn push_recovery_phase(&mut self) {
        self.push_if_valid(Instruction::Do(Action::Heal));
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
        if self.is_safety_only {
            self.push_wait_instruction(150_000);
        } else {
            self.push_recovery_expectation();
        }
    }

    pub(super) fn push_recovery_expectation(&mut self) {
        self.push_oracle_expectation(Oracle::Recovers, CONVERGE_TIMEOUT_SECS);
    }

    pub(super) fn push_convergence_expectation(&mut self) {
        self.push_if_valid(FOLLOW_ALL_STATUS_ADVICE.with_duration(Span::SECOND));
        self.push_oracle_expectation(Oracle::Converges, CONVERGE_TIMEOUT_SECS);
    }

    pub(super) fn append_convergence_steps(&mut self) {
        self.push_convergence_expectation();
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

//! Generates disaster steps: user errors, cluster deletion, restores, permanent quorum loss and a full database.
//!
//! Invariant: after each disaster, the scenario expects the cluster state that the user last asked for.

use std::time::Duration;

use chaos::{
    Span,
    faults::{Fault, ScheduledFault},
    targeting::{FaultTarget, FaultTrigger},
};
use rand::RngExt;

use super::{
    ScenarioGenerator, condition_expectation, expect_in_time, push_heal, wait_instruction,
};
use crate::scenario::{
    Action, Condition, Expectation, Instruction, Step,
    actions::{
        cluster::{CREATE, DELETE, GROW_VOLUMES, RECREATE_FROM_MANIFEST, UPGRADE},
        data::{
            APPROVE_RECOVERY, BACK_UP, CREATE_CLUSTER_FROM_BACKUP, DELETE_FILLER_DATA,
            ENABLE_CONTINUOUS_BACKUP, FILL_DATABASE, RECORD_RESTORE_TARGET, RESTORE_IN_PLACE,
            RESTORE_TO_TARGET,
        },
        manual_changes::{
            DELETE_PVCS, FORCE_APPLY_INVALID_MANIFEST, FORCE_APPLY_ORIGINAL_MANIFEST,
            RECREATE_BACKUP_OBJECTS, REMOVE_POD_QUOTA, SET_POD_QUOTA,
        },
    },
    slot::SlotValue,
    state::PointInTimeRestorePreparationStage,
};

/// The timeout, in milliseconds, for continuous backup to archive the writes that a point-in-time recovery needs. It is
/// long because CrashLoopBackOff can delay the archiver pod by up to five minutes.
const LOG_ARCHIVING_TIMEOUT_MS: u64 = 900_000;

/// Milliseconds to wait for deleted pods to terminate before the user approves a quorum recovery.
///
/// Without the wait, a terminating pod could briefly restore quorum. The operator would then use up the one-time
/// approval without running the recovery.
const POD_TERMINATION_DELAY_MS: u64 = 40_000;

const REPEAT_RESTORE_PROBABILITY: f64 = 0.5;

/// The probability of partitioning one member during a backup or log archiving. The partition makes the member lag.
const LAGGING_MEMBER_PROBABILITY: f64 = 0.7;

/// The probability that a scenario recreates its EtcdBackups without their status, as a migration tool would.
const BACKUP_STATUS_LOSS_PROBABILITY: f64 = 0.2;

const QUOTA_BLOCKS_BACKUP_POD_PROBABILITY: f64 = 0.2;

impl ScenarioGenerator {
    /// Generates a step in which the user makes a mistake. If `deletes_pvcs` is true, the user deletes all PVCs while
    /// the pods run. Otherwise the user force-applies a manifest that is either invalid or the outdated original.
    pub(in crate::fuzz) fn user_mistake_step(&mut self, deletes_pvcs: bool) -> Step {
        let (version, volume) = (self.state.version, self.state.volume);
        let upgrade = UPGRADE.to_instruction_with_args([SlotValue::Version(version)]);
        let mut instructions = Vec::new();
        if deletes_pvcs {
            self.push_action(&mut instructions, DELETE_PVCS.to_instruction());
        } else if self.random.random_bool(0.5) {
            self.push_action(&mut instructions, FORCE_APPLY_INVALID_MANIFEST.to_instruction());
            instructions.extend(wait_instruction(5_000));
            self.push_action(&mut instructions, upgrade);
        } else {
            self.push_action(&mut instructions, FORCE_APPLY_ORIGINAL_MANIFEST.to_instruction());
            instructions.extend(wait_instruction(5_000));
            // Upgrades and volume expansions cannot be undone, so the user requests them again.
            if self.state.version != version {
                self.push_action(&mut instructions, upgrade);
            }
            if self.state.volume != volume {
                self.push_action(&mut instructions, GROW_VOLUMES.with_number(volume));
            }
        }
        instructions.extend(wait_instruction(20_000));
        self.push_convergence_checks(&mut instructions, false);
        Step { title: "the user makes a mistake".to_owned(), instructions }
    }

    /// Generates a step that backs up the cluster and deletes it along with its volumes. The step then recreates the
    /// cluster from the backup while faults are active.
    pub(in crate::fuzz) fn delete_and_restore_step(&mut self) -> Step {
        let mut instructions = self.instructions_for_backup_under_faults();
        self.push_action(&mut instructions, DELETE.to_instruction());
        instructions.extend(expect_in_time(|within| Expectation::NothingLeft { within }));
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(10), false, false));
        self.push_action(&mut instructions, CREATE_CLUSTER_FROM_BACKUP.to_instruction());
        self.push_convergence_checks(&mut instructions, true);
        instructions.push(Instruction::Expect(Expectation::BackupReadable));
        if self.random.random_bool(REPEAT_RESTORE_PROBABILITY) {
            // Reapplies the manifest of the first restore, as GitOps would.
            self.push_action(&mut instructions, DELETE.to_instruction());
            instructions.extend(expect_in_time(|within| Expectation::NothingLeft { within }));
            self.push_action(&mut instructions, RECREATE_FROM_MANIFEST.to_instruction());
            self.push_convergence_checks(&mut instructions, false);
            instructions.push(Instruction::Expect(Expectation::BackupReadable));
        }
        Step { title: "recreate from a backup".to_owned(), instructions }
    }

    /// Generates a step that deletes the cluster and recreates it under faults. The new cluster must refuse to
    /// bootstrap, because the retained PVCs still hold the old cluster's data.
    pub(in crate::fuzz) fn step_to_recreate_with_retained_pvcs(&mut self) -> Step {
        let mut instructions = vec![Instruction::Expect(Expectation::WritesReadable)];
        self.push_action(&mut instructions, DELETE.to_instruction());
        instructions.extend(expect_in_time(|within| Expectation::OnlyVolumesLeft { within }));
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(5), false, false));
        self.push_action(&mut instructions, CREATE.to_instruction());
        self.push_short_wait(&mut instructions);
        push_heal(&mut instructions);
        // The status must keep reporting this, not only at first.
        instructions.extend(wait_instruction(20_000));
        instructions.extend(expect_status_contains("EarlierClusterKept"));
        Step { title: "recreate with retained PVCs".to_owned(), instructions }
    }

    pub(in crate::fuzz) fn in_place_restore_step(&mut self) -> Step {
        let mut instructions = self.instructions_for_backup_under_faults();
        if self.random.random_bool(BACKUP_STATUS_LOSS_PROBABILITY) {
            self.push_action(&mut instructions, RECREATE_BACKUP_OBJECTS.to_instruction());
            instructions.extend(expect_in_time(|within| Expectation::BackedUp { within }));
        }
        let again = self.random.random_bool(REPEAT_RESTORE_PROBABILITY);
        for _ in 0..=u32::from(again) {
            instructions.extend(self.pick_random_faults(2, Duration::from_secs(15), false, false));
            self.push_action(&mut instructions, RESTORE_IN_PLACE.to_instruction());
            instructions.extend(wait_instruction(self.random.random_range(3..=9) * 5_000));
            push_heal(&mut instructions);
            instructions.extend(expect_in_time(|within| Expectation::Restored { within }));
            self.push_convergence_checks(&mut instructions, false);
            instructions.push(Instruction::Expect(Expectation::BackupReadable));
        }
        Step { title: "in-place restore".to_owned(), instructions }
    }

    /// Generates a step that deletes all keys and then performs a point-in-time recovery under faults.
    pub(in crate::fuzz) fn point_in_time_recovery_step(&mut self) -> Step {
        let mut instructions = Vec::new();
        self.push_action_to_enable_continuous_backup(&mut instructions);
        instructions.extend(wait_instruction(self.random.random_range(1..=12) * 5_000));
        instructions.extend(self.maybe_partition_member());
        self.push_action(&mut instructions, RECORD_RESTORE_TARGET.to_instruction());
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(15), true, false));
        instructions.extend(wait_instruction(self.random.random_range(3..=24) * 5_000));
        push_heal(&mut instructions);
        let stored = Span::from_millis(LOG_ARCHIVING_TIMEOUT_MS)
            .map(|within| Expectation::MomentStored { within });
        instructions.extend(stored.map(Instruction::Expect));
        instructions.extend(self.pick_random_faults(1, Duration::from_secs(15), false, false));
        self.state.moment = Some(PointInTimeRestorePreparationStage::Stored);
        self.push_action(&mut instructions, RESTORE_TO_TARGET.to_instruction());
        instructions.extend(wait_instruction(self.random.random_range(3..=9) * 5_000));
        push_heal(&mut instructions);
        instructions.extend(expect_in_time(|within| Expectation::Restored { within }));
        self.push_convergence_checks(&mut instructions, false);
        Step { title: "point-in-time recovery".to_owned(), instructions }
    }

    /// Generates steps that lose quorum, rebuild the cluster from a lagging member, and then restore to a point in
    /// time.
    ///
    /// The backup store holds writes that the lagging member never received. The rebuilt cluster reuses their revision
    /// numbers for new writes. The restore must not mix up the two histories.
    pub(in crate::fuzz) fn steps_to_restore_after_quorum_loss(&mut self) -> Vec<Step> {
        if !self.can_add_restore_step() {
            return vec![self.quorum_loss_step(), self.generate_final_step()];
        }
        let mut instructions = Vec::new();
        self.push_action_to_enable_continuous_backup(&mut instructions);
        let survivors = self.desired_size() / 2 + 1..self.desired_size();
        instructions.extend(survivors.filter_map(|it| self.lasting_member_fault("cut off", it)));
        instructions.extend(wait_instruction(3_000));
        instructions.push(FILL_DATABASE.with_number(1));
        self.push_action(&mut instructions, RECORD_RESTORE_TARGET.to_instruction());
        instructions.extend(wait_instruction(15_000));
        instructions.extend(self.faults_that_destroy_majority());
        instructions.extend(wait_instruction(POD_TERMINATION_DELAY_MS));
        push_heal(&mut instructions);
        self.push_quorum_recovery(&mut instructions);
        let recovery =
            Step { title: "recover quorum using a lagging member".to_owned(), instructions };
        vec![recovery, self.point_in_time_recovery_step(), self.generate_final_step()]
    }

    fn push_action_to_enable_continuous_backup(&mut self, instructions: &mut Vec<Instruction>) {
        if let (None, Some(span)) = (self.state.moment, Span::from_millis(10_000)) {
            self.push_action(instructions, ENABLE_CONTINUOUS_BACKUP.with_duration(span));
        }
        // Only points in time after the first full backup can be restored, and a recovery needs a new one.
        instructions.extend(expect_status_contains("Continuous"));
    }

    /// Randomly decides whether to partition one member, so that it misses the next writes. Returns the instructions
    /// for that, or an empty list. A cluster of fewer than three members is never partitioned.
    fn maybe_partition_member(&mut self) -> Vec<Instruction> {
        if self.desired_size() < 3 || !self.random.random_bool(LAGGING_MEMBER_PROBABILITY) {
            return Vec::new();
        }
        self.lasting_member_fault("cut off", 2).into_iter().chain(wait_instruction(3_000)).collect()
    }

    fn instructions_for_backup_under_faults(&mut self) -> Vec<Instruction> {
        // With a pod quota, the backup would start only after the lagging member has caught up.
        let fits = self.random.random_bool(QUOTA_BLOCKS_BACKUP_POD_PROBABILITY);
        let mut instructions = if fits { Vec::new() } else { self.maybe_partition_member() };
        // The faults are delayed until the user has read the expected backup contents, which needs a quorum.
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(10), true, false));
        if fits {
            self.push_action(&mut instructions, SET_POD_QUOTA.to_instruction());
        }
        self.push_action(&mut instructions, BACK_UP.to_instruction());
        instructions.extend(wait_instruction(12_000));
        if fits {
            self.push_action(&mut instructions, REMOVE_POD_QUOTA.to_instruction());
        }
        push_heal(&mut instructions);
        instructions.extend(expect_in_time(|within| Expectation::BackedUp { within }));
        instructions
    }

    /// Generates a step that destroys a majority of the members and their volumes. The simulated user then approves the
    /// quorum recovery that the EtcdCluster's status recommends.
    fn quorum_loss_step(&mut self) -> Step {
        let mut instructions = self.faults_that_destroy_majority();
        self.push_quorum_recovery(&mut instructions);
        Step { title: "quorum is lost".to_owned(), instructions }
    }

    fn faults_that_destroy_majority(&self) -> Vec<Instruction> {
        let lost = Fault::from_name("delete the pod and the volume of");
        let lose = |ordinal| {
            let (trigger, fault) =
                (FaultTrigger::Now, lost?.with_target(FaultTarget::Ordinal(ordinal)));
            Some(Instruction::Do(Action::InjectFault(ScheduledFault { trigger, fault })))
        };
        (0..=self.desired_size() / 2).filter_map(lose).collect()
    }

    fn push_quorum_recovery(&mut self, instructions: &mut Vec<Instruction>) {
        instructions.extend(expect_status_contains("kubectl annotate"));
        instructions.push(APPROVE_RECOVERY.to_instruction());
        self.push_convergence_checks(instructions, false);
    }

    /// Generates a step that fills the database to its quota, frees space by deleting keys or expanding volumes, and
    /// then injects faults.
    pub(in crate::fuzz) fn database_quota_exhaustion_step(&mut self) -> Step {
        let quota = (self.state.volume * 1024 - 512) / 2;
        let mut instructions = vec![FILL_DATABASE.with_number(quota)];
        instructions.extend(wait_instruction(3_000));
        if self.can_expand_volumes() && self.random.random_bool(0.5) {
            self.push_volume_expansion(&mut instructions);
        } else {
            instructions.push(DELETE_FILLER_DATA.to_instruction());
        }
        // Lets the request finish before faults start; a real client would retry it.
        instructions.extend(wait_instruction(1_000));
        instructions.extend(self.pick_random_faults(2, Duration::from_secs(15), true, false));
        self.push_convergence_checks(&mut instructions, true);
        instructions.extend(condition_expectation(Condition::Available));
        Step { title: "the database is full".to_owned(), instructions }
    }
}

pub(super) fn expect_status_contains(text: &str) -> Option<Instruction> {
    expect_in_time(|within| Expectation::StatusNames { text: text.to_owned(), within })
}

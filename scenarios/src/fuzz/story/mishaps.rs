//! Generates disaster steps: user errors, cluster deletion, restores, permanent quorum loss and a full database.
//!
//! Invariant: the expectations after each disaster match the user's latest request.

use std::time::Duration;

use chaos::{
    Span,
    fault::{Target, Trigger},
};
use rand::Rng;

use super::{CONVERGES, Story, heal, wait};
use crate::{
    faults::{Fault, ScheduledFault},
    scenario::{
        Action, Condition, Expectation, Instruction, Step,
        actions::{
            cluster::{CREATE, CREATE_AGAIN, DELETE, GROW_VOLUMES, UPGRADE},
            data::{
                APPROVE, BACK_UP, EMPTY, FILL, GO_BACK, NOTE_MOMENT, RESTORE, STORE_WRITES, UNDO,
            },
            meddling::{ALLOW_PODS, APPLY_MISTAKE, COPY_BACKUPS, DELETE_CLAIMS, FIT_PODS, REAPPLY},
        },
        slot::Value,
        story::Moment,
    },
};

/// Milliseconds allowed for a restore target to be archived. The kubelet's crash back-off can delay the log archiver
/// pod by up to five minutes.
const STORED: u64 = 900_000;

/// Milliseconds to wait for deleted pods to terminate. A pod that still ran would form a quorum with a survivor, which
/// would consume the recovery approval.
const HAVE_ENDED: u64 = 40_000;

/// The probability that a restore step is repeated right away.
const AGAIN: f64 = 0.5;

/// The probability that a member is partitioned, and so lags, during a backup or log archiving.
const BEHIND: f64 = 0.7;

/// The probability that the EtcdBackups are recreated without their status.
const COPIED: f64 = 0.2;

/// The probability that a ResourceQuota temporarily blocks the backup pod.
const FITS: f64 = 0.2;

impl Story {
    /// Generates a step with a user error. If `claims` is true, the user deletes all PVCs of running pods. Otherwise
    /// the user applies an invalid manifest or the original one.
    pub(in crate::fuzz) fn err(&mut self, claims: bool) -> Step {
        let (version, volume) = (self.told.version, self.told.volume);
        let mut instructions = Vec::new();
        if claims {
            self.act(&mut instructions, DELETE_CLAIMS.once());
        } else if self.random.random_bool(0.5) {
            self.act(&mut instructions, APPLY_MISTAKE.once());
            instructions.extend(wait(5_000));
            self.act(&mut instructions, UPGRADE.with([Value::Version(version)]));
        } else {
            self.act(&mut instructions, REAPPLY.once());
            instructions.extend(wait(5_000));
            // Upgrades and volume expansions cannot be undone, so the user requests them again.
            if self.told.version != version {
                self.act(&mut instructions, UPGRADE.with([Value::Version(version)]));
            }
            if self.told.volume != volume {
                self.act(&mut instructions, GROW_VOLUMES.with([Value::Number(volume)]));
            }
        }
        instructions.extend(wait(20_000));
        self.settle(&mut instructions, false);
        Step { title: "somebody errs".to_owned(), instructions }
    }

    /// Generates a step that backs up the cluster, deletes it with its volumes, and recreates it from the backup under
    /// faults.
    pub(in crate::fuzz) fn lose_everything(&mut self) -> Step {
        let mut instructions = self.back_up();
        self.act(&mut instructions, DELETE.once());
        instructions.extend(expect(|within| Expectation::NothingLeft { within }));
        instructions.extend(self.strikes(2, Duration::from_secs(10), false, false));
        self.act(&mut instructions, RESTORE.once());
        self.settle(&mut instructions, true);
        instructions.push(Instruction::Expect(Expectation::BackupReadable));
        if self.random.random_bool(AGAIN) {
            // Reapplies the manifest of the first restore, as GitOps would.
            self.act(&mut instructions, DELETE.once());
            instructions.extend(expect(|within| Expectation::NothingLeft { within }));
            self.act(&mut instructions, CREATE_AGAIN.once());
            self.settle(&mut instructions, false);
            instructions.push(Instruction::Expect(Expectation::BackupReadable));
        }
        Step { title: "everything is lost".to_owned(), instructions }
    }

    /// Generates a step that deletes the cluster and recreates it under faults. The new cluster must wait, because the
    /// retained PVCs still hold data.
    pub(in crate::fuzz) fn come_again(&mut self) -> Step {
        let mut instructions = vec![Instruction::Expect(Expectation::WritesReadable)];
        self.act(&mut instructions, DELETE.once());
        instructions.extend(expect(|within| Expectation::OnlyVolumesLeft { within }));
        instructions.extend(self.strikes(2, Duration::from_secs(5), false, false));
        self.act(&mut instructions, CREATE.once());
        self.pause(&mut instructions);
        heal(&mut instructions);
        // The status must keep reporting this, not only at first.
        instructions.extend(wait(20_000));
        instructions.extend(named("EarlierClusterKept"));
        Step { title: "beside its volumes".to_owned(), instructions }
    }

    /// Generates a step that backs up the cluster and restores it in place under faults.
    pub(in crate::fuzz) fn go_back(&mut self) -> Step {
        let mut instructions = self.back_up();
        if self.random.random_bool(COPIED) {
            self.act(&mut instructions, COPY_BACKUPS.once());
            instructions.extend(expect(|within| Expectation::BackedUp { within }));
        }
        let again = self.random.random_bool(AGAIN);
        for _ in 0..=u32::from(again) {
            instructions.extend(self.strikes(2, Duration::from_secs(15), false, false));
            self.act(&mut instructions, GO_BACK.once());
            instructions.extend(wait(self.random.random_range(3..=9) * 5_000));
            heal(&mut instructions);
            instructions.extend(expect(|within| Expectation::Restored { within }));
            self.settle(&mut instructions, false);
            instructions.push(Instruction::Expect(Expectation::BackupReadable));
        }
        Step { title: "back to an earlier state".to_owned(), instructions }
    }

    /// Generates a step that deletes all keys and then performs a point-in-time recovery under faults.
    pub(in crate::fuzz) fn go_back_to_a_moment(&mut self) -> Step {
        let mut instructions = Vec::new();
        self.store_writes(&mut instructions);
        instructions.extend(wait(self.random.random_range(1..=12) * 5_000));
        instructions.extend(self.fall_behind());
        self.act(&mut instructions, NOTE_MOMENT.once());
        instructions.extend(self.strikes(2, Duration::from_secs(15), true, false));
        instructions.extend(wait(self.random.random_range(3..=24) * 5_000));
        heal(&mut instructions);
        let stored = Span::from_millis(STORED).map(|within| Expectation::MomentStored { within });
        instructions.extend(stored.map(Instruction::Expect));
        instructions.extend(self.strikes(1, Duration::from_secs(15), false, false));
        self.told.moment = Some(Moment::Stored);
        self.act(&mut instructions, UNDO.once());
        instructions.extend(wait(self.random.random_range(3..=9) * 5_000));
        heal(&mut instructions);
        instructions.extend(expect(|within| Expectation::Restored { within }));
        self.settle(&mut instructions, false);
        Step { title: "back to a moment".to_owned(), instructions }
    }

    /// Generates a quorum recovery from a lagging member, then a point-in-time recovery. The backup store holds writes
    /// that the survivor never received, and etcd reuses their revisions.
    pub(in crate::fuzz) fn go_back_after_a_recovery(&mut self) -> Vec<Step> {
        if !self.may_restore() {
            return vec![self.lose_quorum(), self.end()];
        }
        let mut instructions = Vec::new();
        self.store_writes(&mut instructions);
        let survivors = self.size() / 2 + 1..self.size();
        instructions.extend(survivors.filter_map(|ordinal| self.until_healed("cut off", ordinal)));
        instructions.extend(wait(3_000));
        instructions.push(FILL.with([Value::Number(1)]));
        self.act(&mut instructions, NOTE_MOMENT.once());
        instructions.extend(wait(15_000));
        instructions.extend(self.lose_majority());
        instructions.extend(wait(HAVE_ENDED));
        heal(&mut instructions);
        self.recover(&mut instructions);
        let recovery = Step { title: "a survivor that has fallen behind".to_owned(), instructions };
        vec![recovery, self.go_back_to_a_moment(), self.end()]
    }

    fn store_writes(&mut self, instructions: &mut Vec<Instruction>) {
        if let (None, Some(span)) = (self.told.moment, Span::from_millis(10_000)) {
            self.act(instructions, STORE_WRITES.with([Value::Span(span)]));
            // Only points in time after the first full backup can be restored.
            instructions.extend(named("Continuous"));
        }
    }

    /// Usually partitions one member so that it misses the next writes. Returns nothing for clusters of fewer than
    /// three members.
    fn fall_behind(&mut self) -> Vec<Instruction> {
        if self.size() < 3 || !self.random.random_bool(BEHIND) {
            return Vec::new();
        }
        self.until_healed("cut off", 2).into_iter().chain(wait(3_000)).collect()
    }

    /// Returns instructions that take a backup under faults and expect it to complete.
    fn back_up(&mut self) -> Vec<Instruction> {
        // With a pod quota, the backup would start only after the lagging member has caught up.
        let fits = self.random.random_bool(FITS);
        let mut instructions = if fits { Vec::new() } else { self.fall_behind() };
        // The faults are delayed until the user has read the expected backup contents, which needs a quorum.
        instructions.extend(self.strikes(2, Duration::from_secs(10), true, false));
        if fits {
            self.act(&mut instructions, FIT_PODS.once());
        }
        self.act(&mut instructions, BACK_UP.once());
        instructions.extend(wait(12_000));
        if fits {
            self.act(&mut instructions, ALLOW_PODS.once());
        }
        heal(&mut instructions);
        instructions.extend(expect(|within| Expectation::BackedUp { within }));
        instructions
    }

    /// Generates a step that destroys a majority of members with their volumes, then approves the recovery that the
    /// status suggests.
    fn lose_quorum(&mut self) -> Step {
        let mut instructions = self.lose_majority();
        self.recover(&mut instructions);
        Step { title: "quorum is lost".to_owned(), instructions }
    }

    fn lose_majority(&self) -> Vec<Instruction> {
        let lost = Fault::named("delete the pod and the volume of");
        let lose = |ordinal| {
            let (trigger, fault) = (Trigger::Now, lost?.hitting(Target::Ordinal(ordinal)));
            Some(Instruction::Do(Action::Strike(ScheduledFault { trigger, fault })))
        };
        (0..=self.size() / 2).filter_map(lose).collect()
    }

    fn recover(&mut self, instructions: &mut Vec<Instruction>) {
        instructions.extend(named("kubectl annotate"));
        instructions.push(APPROVE.once());
        self.settle(instructions, false);
    }

    /// Generates a step that fills the database to its quota, frees space by deleting keys or expanding volumes, and
    /// then injects faults.
    pub(in crate::fuzz) fn fill_up(&mut self) -> Step {
        let quota = (self.told.volume * 1024 - 512) / 2;
        let mut instructions = vec![FILL.with([Value::Number(quota)])];
        instructions.extend(wait(3_000));
        if self.may_grow_volumes() && self.random.random_bool(0.5) {
            let larger = Value::Number(self.told.volume + 1);
            self.act(&mut instructions, GROW_VOLUMES.with([larger]));
        } else {
            instructions.push(EMPTY.once());
        }
        // Lets the request finish before faults start; a real client would retry it.
        instructions.extend(wait(1_000));
        instructions.extend(self.strikes(2, Duration::from_secs(15), true, false));
        self.settle(&mut instructions, true);
        let available =
            |within| Expectation::Condition { kind: Condition::Available, holds: true, within };
        instructions.extend(expect(available));
        Step { title: "the database is full".to_owned(), instructions }
    }
}

/// Builds an expectation with the standard convergence timeout.
pub(super) fn expect(make: impl FnOnce(Span) -> Expectation) -> Option<Instruction> {
    Span::from_millis(CONVERGES).map(make).map(Instruction::Expect)
}

/// Builds an expectation that `text` appears in a reason or message of the cluster's status.
pub(super) fn named(text: &str) -> Option<Instruction> {
    expect(|within| Expectation::StatusNames { text: text.to_owned(), within })
}

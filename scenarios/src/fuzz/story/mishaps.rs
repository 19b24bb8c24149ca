//! Mishaps of a made-up story, each with nothing else wrong.
//!
//! Owns: errors of people, and a quorum that is lost for good.
//! Always holds: what is expected afterwards is what the user has asked for last.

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

/// Milliseconds until a follower is there again that has failed a few times: the kubelet lets it wait for up to five minutes.
const STORED: u64 = 900_000;

/// Milliseconds until deleted pods have ended. One that still ran would make a majority with a survivor, and a word that
/// was given for the loss would be used up.
const HAVE_ENDED: u64 = 40_000;

/// How often the second accident follows the first.
const AGAIN: f64 = 0.5;

/// How often a member falls behind while the cluster is backed up, or followed.
const BEHIND: f64 = 0.7;

/// How often EtcdBackups come back without their status.
const COPIED: f64 = 0.2;

/// How often there is no room for the pod that makes a backup.
const FITS: f64 = 0.2;

impl Story {
    /// Somebody deletes all claims under living pods, applies the manifest of the first day, or one with a mistake.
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
            // What has come true cannot be taken back, so it is asked for again.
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

    /// The cluster is backed up and deleted with all that it had, and begins again with its backup, while things
    /// go wrong around it.
    pub(in crate::fuzz) fn lose_everything(&mut self) -> Step {
        let mut instructions = self.back_up();
        self.act(&mut instructions, DELETE.once());
        instructions.extend(expect(|within| Expectation::NothingLeft { within }));
        instructions.extend(self.strikes(2, Duration::from_secs(10), false, false));
        self.act(&mut instructions, RESTORE.once());
        self.settle(&mut instructions, true);
        instructions.push(Instruction::Expect(Expectation::BackupReadable));
        if self.random.random_bool(AGAIN) {
            // What the first accident has left in git is there for the second.
            self.act(&mut instructions, DELETE.once());
            instructions.extend(expect(|within| Expectation::NothingLeft { within }));
            self.act(&mut instructions, CREATE_AGAIN.once());
            self.settle(&mut instructions, false);
            instructions.push(Instruction::Expect(Expectation::BackupReadable));
        }
        Step { title: "everything is lost".to_owned(), instructions }
    }

    /// The cluster is deleted, and made again while things go wrong. Its volumes have all that it had, so it waits.
    pub(in crate::fuzz) fn come_again(&mut self) -> Step {
        let mut instructions = vec![Instruction::Expect(Expectation::WritesReadable)];
        self.act(&mut instructions, DELETE.once());
        instructions.extend(expect(|within| Expectation::OnlyVolumesLeft { within }));
        instructions.extend(self.strikes(2, Duration::from_secs(5), false, false));
        self.act(&mut instructions, CREATE.once());
        self.pause(&mut instructions);
        heal(&mut instructions);
        // It has to say so still, and not only at first.
        instructions.extend(wait(20_000));
        instructions.extend(named("EarlierClusterKept"));
        Step { title: "beside its volumes".to_owned(), instructions }
    }

    /// Somebody has spoilt the data, and the cluster goes back to its backup while things go wrong around it.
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

    /// Somebody has deleted everything, and the cluster goes back to a moment before, while things go wrong.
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

    /// The store has writes of which no survivor has heard, and etcd gives their revisions to others.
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
            // No moment before the first full backup can be had back.
            instructions.extend(named("Continuous"));
        }
    }

    /// Mostly, where the others can do without it, a member does not hear of what is written next.
    fn fall_behind(&mut self) -> Vec<Instruction> {
        if self.size() < 3 || !self.random.random_bool(BEHIND) {
            return Vec::new();
        }
        self.until_healed("cut off", 2).into_iter().chain(wait(3_000)).collect()
    }

    /// A backup that is complete, whatever went wrong meanwhile.
    fn back_up(&mut self) -> Vec<Instruction> {
        // Without room, the backup would be made only when nobody is behind any more.
        let fits = self.random.random_bool(FITS);
        let mut instructions = if fits { Vec::new() } else { self.fall_behind() };
        // They come after the user has read what the backup is to have, which takes a majority.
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

    /// A majority is gone with its volumes, and the user follows the advice.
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

    /// The database reaches its quota. Clients empty it, or the user gives it more room, and then things go wrong.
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
        // What a client was not answered it would ask again.
        instructions.extend(wait(1_000));
        instructions.extend(self.strikes(2, Duration::from_secs(15), true, false));
        self.settle(&mut instructions, true);
        let available =
            |within| Expectation::Condition { kind: Condition::Available, holds: true, within };
        instructions.extend(expect(available));
        Step { title: "the database is full".to_owned(), instructions }
    }
}

/// With the time that anything may take.
pub(super) fn expect(make: impl FnOnce(Span) -> Expectation) -> Option<Instruction> {
    Span::from_millis(CONVERGES).map(make).map(Instruction::Expect)
}

/// The status comes to have this in a reason or a message.
pub(super) fn named(text: &str) -> Option<Instruction> {
    expect(|within| Expectation::StatusNames { text: text.to_owned(), within })
}

//! Generates spec edits: scaling, memory limits, volume expansion, upgrades and a missing image.
//!
//! Invariants: the generator's desired state reflects every edit, and a bad edit is reverted in the same step.

use rand::{Rng, seq::IndexedRandom};

use super::{Story, wait};
use crate::scenario::{
    Instruction,
    actions::cluster::{GROW_VOLUMES, LIMIT_MEMORY, MISSING_IMAGE, RIGHT_IMAGE, SCALE, UPGRADE},
    slot::Value,
};

impl Story {
    pub(super) fn pause(&mut self, edits: &mut Vec<Instruction>) {
        edits.extend(wait(self.random.random_range(1..=8) * 500));
    }

    /// Appends a random spec edit other than scaling. An edit to a missing image is followed by its correction.
    pub(super) fn edit(&mut self, edits: &mut Vec<Instruction>) {
        match self.random.random_range(0..4) {
            0 => {
                let limit = Value::Number(256 << self.random.random_range(0..3));
                self.act(edits, LIMIT_MEMORY.with([limit]));
            }
            1 if self.may_grow_volumes() => self.grow_volumes(edits),
            2 if self.may_upgrade() => self.upgrade(edits),
            _ => {
                edits.push(MISSING_IMAGE.once());
                self.pause(edits);
                self.act(edits, RIGHT_IMAGE.once());
            }
        }
    }

    pub(super) fn grow_volumes(&mut self, edits: &mut Vec<Instruction>) {
        self.act(edits, GROW_VOLUMES.with([Value::Number(self.told.volume + 1)]));
    }

    fn may_upgrade(&self) -> bool {
        !self.upgrades.is_empty() && self.runs_version && self.size() > 0
    }

    /// Appends a change to the next newer etcd version or, occasionally, to the previous one.
    pub(super) fn upgrade(&mut self, edits: &mut Vec<Instruction>) {
        let version = self.told.version;
        let newer = self.upgrades.iter().find(|it| **it > version);
        let older = self.upgrades.iter().rfind(|it| **it < version);
        let next = newer.filter(|_| !self.random.random_bool(0.3)).or(older).or(newer);
        let version = next.copied().unwrap_or(version);
        self.runs_version = false;
        self.act(edits, UPGRADE.with([Value::Version(version)]));
    }

    pub(super) fn scale(&mut self, edits: &mut Vec<Instruction>) {
        let sizes = [0, 1, 1, 1, 2, 3, 3, 3, 3, 4, 5, 5, 5];
        let may_be = |it: &u32| *it != self.size() && *it >= self.fewest;
        let others: Vec<u32> = sizes.into_iter().filter(may_be).collect();
        if let Some(size) = others.choose(&mut self.random) {
            self.act(edits, SCALE.with([Value::Number(*size)]));
        }
    }
}

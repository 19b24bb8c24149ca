//! Generates spec edits: scaling, memory limits, volume expansion, upgrades and a switch to a nonexistent image.
//!
//! Invariants: the generator's own record of the spec is updated with every edit. A step that makes a bad edit, such as
//! the nonexistent image, also reverts it.

use rand::{RngExt, seq::IndexedRandom};

use super::{ScenarioGenerator, wait_instruction};
use crate::scenario::{
    Instruction,
    actions::cluster::{
        GROW_VOLUMES, LIMIT_MEMORY, SCALE, UPGRADE, USE_MISSING_IMAGE, USE_VALID_IMAGE,
    },
    slot::SlotValue,
};

impl ScenarioGenerator {
    pub(super) fn push_short_wait(&mut self, edits: &mut Vec<Instruction>) {
        edits.extend(wait_instruction(self.random.random_range(1..=8) * 500));
    }

    /// Appends a random spec edit other than scaling. If the edit selects a nonexistent image, also appends the fix.
    pub(super) fn push_random_edit(&mut self, edits: &mut Vec<Instruction>) {
        match self.random.random_range(0..4) {
            0 => {
                let limit = SlotValue::Number(256 << self.random.random_range(0..3));
                self.push_action(edits, LIMIT_MEMORY.to_instruction_with_args([limit]));
            }
            1 if self.can_expand_volumes() => self.push_volume_expansion(edits),
            2 if self.can_upgrade() => self.push_version_change(edits),
            _ => {
                edits.push(USE_MISSING_IMAGE.to_instruction());
                self.push_short_wait(edits);
                self.push_action(edits, USE_VALID_IMAGE.to_instruction());
            }
        }
    }

    pub(super) fn push_volume_expansion(&mut self, edits: &mut Vec<Instruction>) {
        self.push_action(edits, GROW_VOLUMES.with_number(self.state.volume + 1));
    }

    fn can_upgrade(&self) -> bool {
        !self.upgrades.is_empty() && self.runs_version && self.desired_size() > 0
    }

    /// Appends a change to the next newer etcd version or, occasionally, to the previous one.
    pub(super) fn push_version_change(&mut self, edits: &mut Vec<Instruction>) {
        let version = self.state.version;
        let newer = self.upgrades.iter().find(|it| **it > version);
        let older = self.upgrades.iter().rfind(|it| **it < version);
        let next = newer.filter(|_| !self.random.random_bool(0.3)).or(older).or(newer);
        let version = next.copied().unwrap_or(version);
        self.runs_version = false;
        self.push_action(edits, UPGRADE.to_instruction_with_args([SlotValue::Version(version)]));
    }

    pub(super) fn push_random_size_change(&mut self, edits: &mut Vec<Instruction>) {
        let sizes = [0, 1, 1, 1, 2, 3, 3, 3, 3, 4, 5, 5, 5];
        let may_be = |it: &u32| *it != self.desired_size() && *it >= self.fewest;
        let candidates: Vec<u32> = sizes.into_iter().filter(may_be).collect();
        if let Some(size) = candidates.choose(&mut self.random) {
            self.push_action(edits, SCALE.with_number(*size));
        }
    }
}

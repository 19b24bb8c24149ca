//! The last steps of an unscripted scenario: they remove everything that blocks the operator, then run the oracles.

use chaos::fault::Damage;
use rand::Rng;

use super::{Generator, seconds};
use crate::{
    inputs::TABLE,
    scenario::{
        Action, Expectation, Instruction, Oracle, Span,
        actions::{generic, meddling::ALLOW_PODS},
        slot::Value,
    },
};

/// Seconds allowed for a recovery or a rollout. A pod eviction, the kubelet's crash back-off and the operator's learner
/// timeout take five minutes each.
const CONVERGE_TIMEOUT: u64 = 20 * 60;

/// Seconds allowed for a backup, or for a new cluster to start.
const START_TIMEOUT: u64 = 6 * 60;

impl Generator {
    /// Heals all faults, removes blocking annotations and quotas, and expects the cluster to recover. The user approves
    /// no maintenance here, because repairs must not wait for it.
    pub(super) fn recover(&mut self) {
        self.push(Instruction::Do(Action::Heal));
        self.push(generic::FOLLOW_URGENT_ADVICE.with([Value::Span(Span::SECOND)]));
        self.push(ALLOW_PODS.once());
        let patch = self.spec.make_reachable();
        self.push_patch(patch);
        // An older CRD may have pruned fields.
        if self.damages.contains(&Damage::Schema) {
            self.push_patch(Some(self.spec.whole()));
        }
        let is_blocking = |key: &&&str| TABLE.annotations[**key].blocks;
        let blocking: Vec<&str> = self.annotations.iter().filter(is_blocking).copied().collect();
        if !blocking.is_empty() {
            // Give a pending request time to take effect before its annotation is removed.
            let millis = self.random.random_range(0..=12) * 10_000;
            self.wait(millis);
        }
        for key in blocking {
            self.remove_annotation(key);
        }
        if self.is_safety_only {
            self.wait(150_000);
        } else {
            self.expect(Oracle::Recovers, CONVERGE_TIMEOUT);
        }
    }

    pub(super) fn converge(&mut self) {
        self.push(generic::FOLLOW_ADVICE.with([Value::Span(Span::SECOND)]));
        self.expect(Oracle::Converges, CONVERGE_TIMEOUT);
        if TABLE.has_reachable_store(self.spec.valid()) {
            self.expect(Oracle::BackupSucceeds, START_TIMEOUT);
        }
        // Each of the last two checks costs as much as a short scenario, so a seed gets at most one of them.
        match self.random.random_range(0..3) {
            0 => self.expect_effect(),
            // A cluster that has joined another one keeps etcd's defaults, which a new cluster does not have.
            1 if !self.spec.has("bootstrap.join") => self.expect(Oracle::SameAsNew, START_TIMEOUT),
            _ => {}
        }
    }

    fn expect_effect(&mut self) {
        let patch = match self.random.random_bool(0.4) {
            true => self.spec.make_mistake(&mut self.random),
            false => self.spec.visible_edit(&mut self.random),
        };
        self.prepare();
        if let Some(patch) = patch {
            self.expect(Oracle::EditHasEffect(patch), START_TIMEOUT);
        }
    }

    fn expect(&mut self, oracle: Oracle, timeout: u64) {
        let within = seconds(timeout + 120 * (self.slowdown - 1));
        self.push(Instruction::Expect(Expectation::Oracle { oracle, within }));
    }
}

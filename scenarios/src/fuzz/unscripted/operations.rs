//! The operations that an unscripted scenario consists of.

use chaos::{
    faults::{Fault, FaultLocation, ScheduledFault},
    targeting::{DamageKind, FaultTarget, FaultTrigger, TargetRole},
};
use rand::{Rng, seq::IndexedRandom};

use super::{UnscriptedGenerator, choose_weighted, choose_weighted_subset, span_from_secs};
use crate::{
    inputs::{Annotation, InputTiming, TABLE, Yaml},
    scenario::{
        Action, Instruction,
        actions::{cluster::DELETE, generic},
        slot::Value,
    },
};

#[derive(Clone, Copy, Debug)]
enum Operation {
    Edit,
    /// An edit that the user reverts, often while the operator is still carrying it out.
    EditAndUndo,
    Mistake,
    Annotate(&'static str, &'static Annotation),
    /// An action from `inputs/table.yaml`: alternative scenario lines that perform it, and the spec fields it requires.
    Other(&'static [String], &'static [String]),
    Fault,
    /// A fault that destroys the data of one, most or all members at once.
    LoseData,
    /// A fault that silently corrupts stored data: a backup object, a database, a volume or the CRD.
    Damage,
    Recreate,
    ChangeReaction,
    RepeatAdvice,
}

/// The operations that are not in `inputs/table.yaml`, as `(operation, probability that a seed uses it, weight)`.
const BUILT_IN_OPERATIONS: [(Operation, f64, u32); 9] = [
    (Operation::Edit, 0.9, 6),
    (Operation::EditAndUndo, 0.4, 2),
    (Operation::Mistake, 0.2, 1),
    (Operation::Fault, 0.85, 6),
    (Operation::LoseData, 0.6, 2),
    (Operation::Damage, 0.35, 2),
    (Operation::Recreate, 0.4, 2),
    (Operation::ChangeReaction, 0.3, 1),
    (Operation::RepeatAdvice, 0.3, 1),
];

const TABLE_OPERATION_WEIGHT: u32 = 2;

impl UnscriptedGenerator {
    pub(super) fn push_creation_phase(&mut self) {
        self.create_prerequisites();
        self.push_creation();
        self.change_advice_policy();
        match self.prefix {
            Some(prefix) => self.push_prefix(prefix),
            None => {
                self.push_wait(if self.hurried > 0 { 100 } else { 10_000 * (1 + self.slowdown) })
            }
        }
    }

    pub(super) fn push_random_operations(&mut self) {
        let operations = self.choose_operations();
        let mut left = self.random.random_range(if self.is_narrow { 4..=8 } else { 5..=16 });
        // An operation that is impossible in the current state does not count.
        for _ in 0..100 {
            let chosen = choose_weighted(&mut self.random, &operations, |it| it.1.into());
            let Some((operation, _)) = chosen else { break };
            if left > 0 && self.push_operation(operation) {
                left -= 1;
                self.push_random_wait();
            }
        }
        self.push_wait(1_000);
    }

    fn choose_operations(&mut self) -> Vec<(Operation, u32)> {
        let annotations = TABLE.annotations.iter().filter(|(_, it)| it.when == InputTiming::Always);
        let annotations = annotations
            .map(|(key, it)| (Operation::Annotate(key, it), it.odds, TABLE_OPERATION_WEIGHT));
        let actions = TABLE.actions.iter();
        let actions = actions
            .map(|it| (Operation::Other(&it.lines, &it.needs), it.odds, TABLE_OPERATION_WEIGHT));
        let all = BUILT_IN_OPERATIONS.into_iter().chain(annotations).chain(actions);
        if self.is_narrow {
            return self.choose_few_operations(all.collect());
        }
        let chosen = all.filter(|(_, odds, _)| self.random.random_bool(*odds));
        chosen.map(|(operation, _, weight)| (operation, weight)).collect()
    }

    /// Returns `(operation, weight)` for spec edits and for one or two other operations that the current spec allows.
    fn choose_few_operations(
        &mut self,
        mut all: Vec<(Operation, f64, u32)>,
    ) -> Vec<(Operation, u32)> {
        all.retain(|(operation, ..)| match operation {
            Operation::Edit | Operation::EditAndUndo | Operation::Mistake => false,
            Operation::ChangeReaction | Operation::RepeatAdvice => false,
            Operation::Annotate(_, row) => self.spec_has_paths(&row.needs),
            Operation::Other(_, needs) => self.spec_has_paths(needs),
            Operation::Fault | Operation::LoseData | Operation::Damage | Operation::Recreate => {
                true
            }
        });
        let count = self.random.random_range(1..=2);
        let chosen = choose_weighted_subset(&mut self.random, all, count, |(_, odds, _)| *odds);
        let weighted = chosen.into_iter().map(|(operation, ..)| (operation, 2));
        weighted.chain([(Operation::Edit, 3)]).collect()
    }

    /// Appends the instructions for `operation`. Returns false if it is impossible in the current state.
    fn push_operation(&mut self, operation: Operation) -> bool {
        match operation {
            Operation::Edit => {
                let patch = self.spec.random_edit(&mut self.random);
                self.push_patch(patch)
            }
            Operation::EditAndUndo => {
                self.push_operation(Operation::Edit) && {
                    self.push_random_wait();
                    let patch = self.spec.undo_last_edit();
                    self.push_patch(patch);
                    true
                }
            }
            Operation::Mistake => {
                let patch = self.spec.set_invalid_value(&mut self.random);
                self.push_patch(patch)
            }
            Operation::Annotate(key, row) => self.annotate(key, row),
            Operation::Other(lines, needs) => {
                self.spec_has_paths(needs) && self.push_random_line(lines)
            }
            Operation::Fault => {
                self.swarm.draw_unscripted_fault().is_some_and(|fault| self.push_fault(fault))
            }
            Operation::LoseData => self.push_data_loss_fault(),
            Operation::Damage => self.push_corruption_fault(|_| true),
            Operation::Recreate => self.recreate_cluster(),
            Operation::ChangeReaction => self.change_advice_policy(),
            Operation::RepeatAdvice => self.push(generic::REPEAT_ADVICE.once()),
        }
    }

    fn spec_has_paths(&self, paths: &[String]) -> bool {
        paths.iter().all(|path| self.spec.has_field(path))
    }

    fn may_have_backup(&self) -> bool {
        let is_backup = |line: &Instruction| matches!(line, Instruction::Do(Action::User(action)) if action.yaml().value()["kind"] == "EtcdBackup");
        self.spec.has_field("backup.schedule") || self.lines.iter().any(is_backup)
    }

    fn push_creation(&mut self) {
        let patch = self.spec.diff_from(&self.cluster);
        self.push(generic::CREATE_WITH_SPEC.with([Value::Yaml(patch)]));
    }

    pub(super) fn push_patch(&mut self, patch: Option<Yaml>) -> bool {
        self.create_prerequisites();
        patch.is_some_and(|patch| self.push(generic::PATCH_SPEC.with([Value::Yaml(patch)])))
    }

    /// Sets the annotation `key` to a random valid value from `row`, or may remove it if it is already set.
    fn annotate(&mut self, key: &'static str, row: &Annotation) -> bool {
        if self.annotations.contains(key) && self.random.random_bool(0.6) {
            return self.remove_annotation(key);
        }
        let value = row.valid.choose(&mut self.random).filter(|_| self.spec_has_paths(&row.needs));
        let Some(value) = value else { return false };
        let mut values = vec![Value::Text(key.to_owned()), Value::Quoted(value.clone())];
        if row.pod {
            let pods = self.state.size.unwrap_or(0).max(1);
            values.push(Value::Number(self.random.random_range(0..pods)));
            return self.push(generic::ANNOTATE_POD.with(values));
        }
        if row.needs.iter().any(|path| path == "backup.store") {
            self.maybe_corrupt_backup();
        }
        self.annotations.insert(key);
        self.push(generic::ANNOTATE.with(values))
    }

    pub(super) fn remove_annotation(&mut self, key: &str) -> bool {
        self.annotations.remove(key);
        self.push(generic::REMOVE_ANNOTATION.with([Value::Text(key.to_owned())]))
    }

    pub(super) fn push_fault(&mut self, fault: Fault) -> bool {
        let damage = fault.definition().damage;
        let has_victim = match damage {
            Some(DamageKind::StoreObject) => {
                self.may_have_backup() && TABLE.has_reachable_store(self.spec.valid_spec())
            }
            Some(DamageKind::Rollback) => self.spec.size() >= 3,
            // Two simulated bit flips give the same hash, and would outvote the healthy member.
            Some(DamageKind::Database) if self.damages.contains(&DamageKind::Database) => false,
            _ => {
                let members =
                    u64::from(fault.target().is_some()) + u64::from(fault.peer().is_some());
                self.spec.size() >= members
            }
        };
        let line =
            Instruction::Do(Action::Strike(ScheduledFault { trigger: FaultTrigger::Now, fault }));
        self.damages.extend(damage.filter(|_| has_victim));
        has_victim && self.push(line)
    }

    fn push_corruption_fault(&mut self, is_wanted: fn(DamageKind) -> bool) -> bool {
        let mut kinds = self.kinds.clone();
        kinds.retain(|it| it.definition().damage.is_some_and(is_wanted));
        let kind = choose_weighted(&mut self.random, &kinds, |it| it.definition().odds.max(0.3));
        let hits_any = self.random.random_bool(0.5);
        let target =
            if hits_any { FaultTarget::Any } else { FaultTarget::OrAny(TargetRole::Leader) };
        let lasts = span_from_secs(self.random.random_range(5..=120));
        kind.is_some_and(|kind| self.push_fault(kind.hitting(target).lasting(lasts)))
    }

    /// Damages an object in the backup store, with a probability of 50%. Called only before operations that read the
    /// store, because other operations would not notice the damage.
    fn maybe_corrupt_backup(&mut self) {
        if self.random.random_bool(0.5) {
            self.push_corruption_fault(|it| it == DamageKind::StoreObject);
        }
    }

    fn push_data_loss_fault(&mut self) -> bool {
        let destroys = |it: &&Fault| {
            let row = it.definition();
            row.destroys_data && row.place == FaultLocation::Member && row.damage.is_none()
        };
        let faults: Vec<Fault> = self.kinds.iter().filter(destroys).copied().collect();
        let fault = choose_weighted(&mut self.random, &faults, |it| it.definition().odds);
        let [leader, majority] = [TargetRole::Leader, TargetRole::Majority].map(FaultTarget::OrAny);
        let targets = [leader, majority, majority, FaultTarget::All];
        let target = targets.choose(&mut self.random).copied();
        // Without a backup, nothing is left to test once all data is gone.
        let loses_all = target == Some(FaultTarget::All) || self.spec.size() < 3;
        if loses_all && !self.may_have_backup() && self.random.random_bool(0.7) {
            return false;
        }
        fault.zip(target).is_some_and(|(fault, target)| self.push_fault(fault.hitting(target)))
    }

    /// Deletes the cluster and creates one of the same name: empty, from a backup, or on the retained volumes.
    fn recreate_cluster(&mut self) -> bool {
        // Clients of a joined cluster still know the address of the external members.
        if self.spec.has_field("bootstrap.join") {
            return false;
        }
        // A second deletion usually comes before the first restore has shown its result.
        if self.lines.contains(&DELETE.once()) && self.random.random_bool(0.8) {
            return false;
        }
        self.push(DELETE.once());
        self.annotations.clear();
        let millis = *[0, 1_000, 40_000].choose(&mut self.random).unwrap_or(&0);
        self.push_wait(millis);
        // Without a backup the operator can only reject a restore, which leaves little to test.
        let restores = self.may_have_backup() || self.random.random_bool(0.1);
        self.spec.prepare_recreation(restores, &mut self.random);
        if self.spec.has_field("bootstrap.restore") {
            self.maybe_corrupt_backup();
        }
        self.create_prerequisites();
        self.push_creation();
        let annotations = TABLE.annotations.iter();
        for (key, row) in annotations.filter(|(_, it)| it.when == InputTiming::Recreation) {
            if self.annotations.is_empty() && self.random.random_bool(row.odds) {
                self.annotate(key, row);
            }
        }
        true
    }

    fn change_advice_policy(&mut self) -> bool {
        let seconds = *[1, 1, 5, 30, 120].choose(&mut self.random).unwrap_or(&1);
        let delay = [Value::Span(span_from_secs(seconds))];
        let line = match self.random.random_range(0..10) {
            0 => generic::IGNORE_ADVICE.once(),
            1 => generic::FOLLOW_ADVICE.with(delay),
            _ => generic::FOLLOW_URGENT_ADVICE.with(delay),
        };
        self.push(line)
    }
}

//! Generates the random operations of an unscripted scenario, such as spec edits, annotations and faults.

use chaos::{
    faults::{Fault, FaultLocation, ScheduledFault},
    targeting::{FaultDamageKind, FaultTarget, FaultTrigger, TargetRole},
};
use rand::{RngExt, seq::IndexedRandom};

use super::{
    UnscriptedGenerator, choose_weighted, choose_weighted_subset, requests_backup, span_from_secs,
};
use crate::{
    inputs::{AnnotationTestInputs, INPUT_TABLE, WhenInputCanBeSet, YamlFlowMapping},
    scenario::{
        Action, Instruction,
        actions::{cluster::DELETE, generic, manual_changes::RESTORE_NAMESPACE},
        slot::SlotValue,
    },
};

#[derive(Clone, Copy, Debug)]
enum Operation {
    Edit,
    /// An edit that the user reverts, often while the operator is still carrying it out.
    EditAndUndo,
    Mistake,
    Annotate(&'static str, &'static AnnotationTestInputs),
    /// A user action from `inputs/table.yaml`, as `(scenario lines, spec fields that must be set)`. The generator picks
    /// one of the lines at random.
    Other(&'static [String], &'static [String]),
    Fault,
    /// A fault that destroys the data of one, most or all members at once.
    LoseData,
    /// A fault that silently corrupts stored data: a backup object, a database, a volume or the CRD.
    Damage,
    Recreate,
    /// A restore of the namespace onto its own volumes, often just after one of them was destroyed.
    RestoreNamespace,
    ChangeReaction,
    RepeatAdvice,
}

/// The random operations that do not come from `inputs/table.yaml`, as `(operation, probability, weight)`. A scenario
/// enables each operation with its probability, then picks among the enabled ones by weight.
const BUILT_IN_OPERATIONS: [(Operation, f64, u32); 10] = [
    (Operation::Edit, 0.9, 6),
    (Operation::EditAndUndo, 0.4, 2),
    (Operation::Mistake, 0.2, 1),
    (Operation::Fault, 0.85, 6),
    (Operation::LoseData, 0.6, 2),
    (Operation::Damage, 0.35, 2),
    (Operation::Recreate, 0.4, 2),
    (Operation::RestoreNamespace, 0.12, 1),
    (Operation::ChangeReaction, 0.3, 1),
    (Operation::RepeatAdvice, 0.3, 1),
];

const WEIGHT_OF_OPERATIONS_FROM_YAML: u32 = 2;

impl UnscriptedGenerator {
    pub(super) fn push_cluster_creation_phase(&mut self) {
        self.create_objects_referenced_by_spec();
        self.push_create_cluster();
        self.try_push_reaction_to_status_advice();
        match self.prefix {
            Some(prefix) => self.push_prefix_instructions(prefix),
            None if self.short_waits_left > 0 => self.push_wait_instruction(100),
            None => self.push_wait_instruction(10_000 * (1 + self.slowdown)),
        }
    }

    pub(super) fn push_random_operations(&mut self) {
        let operations = self.choose_operation_kinds_with_weights();
        let mut left = self.random.random_range(if self.is_narrow { 4..=8 } else { 5..=16 });
        // An operation that is impossible in the current state does not count.
        for _ in 0..100 {
            let chosen = choose_weighted(&mut self.random, &operations, |it| it.1.into());
            let Some((operation, _)) = chosen else { break };
            if left > 0 && self.try_push_operation(operation) {
                left -= 1;
                self.push_random_wait();
            }
        }
        self.push_wait_instruction(1_000);
    }

    fn choose_operation_kinds_with_weights(&mut self) -> Vec<(Operation, u32)> {
        use Operation::{Annotate, Damage, LoseData, Other, Recreate, RestoreNamespace};
        let weight = WEIGHT_OF_OPERATIONS_FROM_YAML;
        let annotations =
            INPUT_TABLE.annotations.iter().filter(|(_, it)| it.when == WhenInputCanBeSet::Always);
        let annotations = annotations.map(|(key, it)| (Annotate(key, it), it.odds, weight));
        let is_episode = self.is_episode;
        let actions = INPUT_TABLE.actions.iter().filter(|it| !(is_episode && it.irreversible));
        let actions = actions.map(|it| (Other(&it.lines, &it.needs), it.odds, weight));
        let is_destructive = |it| matches!(it, LoseData | Damage | Recreate | RestoreNamespace);
        let built_in =
            BUILT_IN_OPERATIONS.into_iter().filter(|(it, ..)| !(is_episode && is_destructive(*it)));
        let all = built_in.chain(annotations).chain(actions);
        if self.is_narrow {
            return self.choose_small_operation_set(all.collect());
        }
        let chosen = all.filter(|(_, odds, _)| self.random.random_bool(*odds));
        chosen.map(|(operation, _, weight)| (operation, weight)).collect()
    }

    /// Picks a small set of operations for a scenario: spec edits, plus one or two `candidates` that the current spec
    /// allows. Returns each operation with its weight for random selection.
    fn choose_small_operation_set(
        &mut self,
        mut candidates: Vec<(Operation, f64, u32)>,
    ) -> Vec<(Operation, u32)> {
        use Operation::*;
        candidates.retain(|(operation, ..)| match operation {
            Edit | EditAndUndo | Mistake | ChangeReaction | RepeatAdvice => false,
            Annotate(_, row) => self.spec_has_all_fields(&row.needs),
            Other(_, needs) => self.spec_has_all_fields(needs),
            Fault | LoseData | Damage | Recreate | RestoreNamespace => true,
        });
        let count = self.random.random_range(1..=2);
        let chosen =
            choose_weighted_subset(&mut self.random, candidates, count, |(_, odds, _)| *odds);
        let weighted = chosen.into_iter().map(|(operation, ..)| (operation, 2));
        weighted.chain([(Edit, 3)]).collect()
    }

    /// Appends the instructions for `operation`. Returns false if it is impossible in the current state.
    fn try_push_operation(&mut self, operation: Operation) -> bool {
        use Operation::*;
        match operation {
            Edit => {
                let patch = self.spec.random_edit(&mut self.random);
                self.try_push_patch(patch)
            }
            EditAndUndo => {
                self.try_push_operation(Edit) && {
                    self.push_random_wait();
                    let patch = self.spec.undo_last_edit();
                    self.try_push_patch(patch);
                    true
                }
            }
            Mistake => {
                let patch = self.spec.set_random_field_to_invalid_value(&mut self.random);
                self.try_push_patch(patch)
            }
            Annotate(key, row) => self.try_push_annotation_instruction(key, row),
            Other(lines, needs) => {
                self.spec_has_all_fields(needs) && self.try_append_random_instruction(lines)
            }
            Fault => {
                self.swarm.draw_unscripted_fault().is_some_and(|fault| self.try_push_fault(fault))
            }
            LoseData => self.try_push_data_loss_fault(),
            Damage => self.try_push_corruption_fault(|_| true),
            Recreate => self.try_push_cluster_recreation(),
            RestoreNamespace => self.try_push_namespace_restore(),
            ChangeReaction => self.try_push_reaction_to_status_advice(),
            RepeatAdvice => {
                self.push_if_valid(generic::RERUN_LAST_ADVISED_COMMAND.to_instruction())
            }
        }
    }

    fn spec_has_all_fields(&self, paths: &[String]) -> bool {
        paths.iter().all(|path| self.spec.has_field(path))
    }

    fn may_have_backup(&self) -> bool {
        self.spec.has_field("backup.schedule") || self.lines.iter().any(requests_backup)
    }

    fn push_create_cluster(&mut self) {
        let patch = self.spec.diff_from_declared_spec(&self.cluster);
        let create = generic::CREATE_WITH_SPEC.to_instruction_with_args([SlotValue::Yaml(patch)]);
        self.push_if_valid(create);
    }

    pub(super) fn try_push_patch(&mut self, patch: Option<YamlFlowMapping>) -> bool {
        self.create_objects_referenced_by_spec();
        let Some(patch) = patch else { return false };
        self.push_if_valid(generic::PATCH_SPEC.to_instruction_with_args([SlotValue::Yaml(patch)]))
    }

    /// Appends an instruction that sets the annotation `key` to a random valid value, or that removes the annotation.
    /// Returns whether an instruction was appended.
    fn try_push_annotation_instruction(
        &mut self,
        key: &'static str,
        entry: &AnnotationTestInputs,
    ) -> bool {
        if self.annotations.contains(key) && self.random.random_bool(0.6) {
            return self.try_push_annotation_removal(key);
        }
        let value =
            entry.valid.choose(&mut self.random).filter(|_| self.spec_has_all_fields(&entry.needs));
        let Some(value) = value else { return false };
        if entry.pod {
            let pods = self.state.size.unwrap_or(0).max(1);
            let pod = SlotValue::Number(self.random.random_range(0..pods));
            let values = [SlotValue::Text(key.to_owned()), SlotValue::Quoted(value.clone()), pod];
            return self.push_if_valid(generic::ANNOTATE_POD.to_instruction_with_args(values));
        }
        if entry.needs.iter().any(|path| path == "backup.store") {
            self.maybe_corrupt_backup();
        }
        self.try_push_annotation(key, value)
    }

    pub(super) fn try_push_annotation(&mut self, key: &'static str, value: &str) -> bool {
        self.annotations.insert(key);
        let values = [SlotValue::Text(key.to_owned()), SlotValue::Quoted(value.to_owned())];
        self.push_if_valid(generic::ANNOTATE_CLUSTER.to_instruction_with_args(values))
    }

    pub(super) fn try_push_annotation_removal(&mut self, key: &str) -> bool {
        self.annotations.remove(key);
        let key = SlotValue::Text(key.to_owned());
        self.push_if_valid(generic::REMOVE_ANNOTATION.to_instruction_with_args([key]))
    }

    pub(super) fn try_push_fault(&mut self, fault: Fault) -> bool {
        let damage = fault.definition().damage;
        let has_victim = match damage {
            Some(FaultDamageKind::StoreObject) => {
                // A schedule alone may not have produced a backup yet.
                (self.spec.has_field("backup.continuous") || self.lines.iter().any(requests_backup))
                    && INPUT_TABLE.has_simulated_backup_store(self.spec.valid_spec())
            }
            Some(FaultDamageKind::Rollback) => self.spec.cluster_size() >= 3,
            // Two simulated bit flips give the same hash, and would outvote the healthy member.
            Some(kind @ FaultDamageKind::Database) if self.damages.contains(&kind) => false,
            _ => {
                let members =
                    u64::from(fault.target().is_some()) + u64::from(fault.peer().is_some());
                self.spec.cluster_size() >= members
            }
        };
        let line = Instruction::Do(Action::InjectFault(ScheduledFault {
            trigger: FaultTrigger::Now,
            fault,
        }));
        self.damages.extend(damage.filter(|_| has_victim));
        has_victim && self.push_if_valid(line)
    }

    fn try_push_corruption_fault(&mut self, is_wanted: fn(FaultDamageKind) -> bool) -> bool {
        let mut kinds = self.kinds.clone();
        kinds.retain(|it| it.definition().damage.is_some_and(is_wanted));
        let kind =
            choose_weighted(&mut self.random, &kinds, |it| it.definition().probability.max(0.3));
        let hits_any = self.random.random_bool(0.5);
        let target =
            if hits_any { FaultTarget::Any } else { FaultTarget::OrAny(TargetRole::Leader) };
        let lasts = span_from_secs(self.random.random_range(5..=120));
        kind.is_some_and(|kind| self.try_push_fault(kind.with_target(target).with_duration(lasts)))
    }

    /// Damages an object in the backup store, with a probability of 50%. Called only before operations that read the
    /// store, because other operations would not notice the damage.
    fn maybe_corrupt_backup(&mut self) {
        if self.random.random_bool(0.5) {
            self.try_push_corruption_fault(|it| it == FaultDamageKind::StoreObject);
        }
    }

    fn draw_data_loss_fault(&mut self) -> Option<Fault> {
        let destroys = |it: &&Fault| {
            let row = it.definition();
            row.destroys_data && row.place == FaultLocation::Member && row.damage.is_none()
        };
        let faults: Vec<Fault> = self.kinds.iter().filter(destroys).copied().collect();
        choose_weighted(&mut self.random, &faults, |it| it.definition().probability)
    }

    pub(super) fn try_push_namespace_restore(&mut self) -> bool {
        // A restored cluster would use its `spec.bootstrap` again, whose source may be gone.
        if self.spec.has_field("bootstrap") {
            return false;
        }
        // The deletion of the namespace's pods needs their nodes.
        self.push_if_valid(Instruction::Do(Action::Heal));
        let fault = self.draw_data_loss_fault().filter(|_| self.random.random_bool(0.6));
        if let Some(fault) = fault.filter(|_| self.spec.cluster_size() >= 3) {
            self.try_push_fault(fault.with_target(FaultTarget::Any));
        }
        self.push_if_valid(RESTORE_NAMESPACE.to_instruction())
    }

    fn try_push_data_loss_fault(&mut self) -> bool {
        let fault = self.draw_data_loss_fault();
        let [leader, majority] = [TargetRole::Leader, TargetRole::Majority].map(FaultTarget::OrAny);
        let targets = [leader, majority, majority, FaultTarget::All];
        let target = targets.choose(&mut self.random).copied();
        // Without a backup, nothing is left to test once all data is gone.
        let loses_all = target == Some(FaultTarget::All) || self.spec.cluster_size() < 3;
        if loses_all && !self.may_have_backup() && self.random.random_bool(0.7) {
            return false;
        }
        let fault = fault.zip(target).map(|(fault, target)| fault.with_target(target));
        fault.is_some_and(|fault| self.try_push_fault(fault))
    }

    /// Deletes the cluster and creates one of the same name: empty, from a backup, or on the retained volumes.
    fn try_push_cluster_recreation(&mut self) -> bool {
        // Clients of a joined cluster still know the address of the external members.
        if self.spec.has_field("bootstrap.join") {
            return false;
        }
        // A second deletion usually comes before the first restore has shown its result.
        if self.lines.contains(&DELETE.to_instruction()) && self.random.random_bool(0.8) {
            return false;
        }
        self.push_if_valid(DELETE.to_instruction());
        self.annotations.clear();
        let millis = *[0, 1_000, 40_000].choose(&mut self.random).unwrap_or(&0);
        self.push_wait_instruction(millis);
        // Without a backup the operator can only reject a restore, which leaves little to test.
        let restores = self.may_have_backup() || self.random.random_bool(0.1);
        self.spec.prepare_for_cluster_recreation(restores, &mut self.random);
        if self.spec.has_field("bootstrap.restore") {
            self.maybe_corrupt_backup();
        }
        self.create_objects_referenced_by_spec();
        self.push_create_cluster();
        let annotations = INPUT_TABLE.annotations.iter();
        for (key, row) in annotations.filter(|(_, it)| it.when == WhenInputCanBeSet::Recreation) {
            if self.annotations.is_empty() && self.random.random_bool(row.odds) {
                self.try_push_annotation_instruction(key, row);
            }
        }
        true
    }

    pub(super) fn try_push_reaction_to_status_advice(&mut self) -> bool {
        let seconds = *[1, 1, 5, 30, 120].choose(&mut self.random).unwrap_or(&1);
        let delay = [SlotValue::Span(span_from_secs(seconds))];
        let line = match self.random.random_range(0..10) {
            0 => generic::IGNORE_STATUS_ADVICE.to_instruction(),
            1 => generic::FOLLOW_ALL_STATUS_ADVICE.to_instruction_with_args(delay),
            _ => generic::FOLLOW_URGENT_STATUS_ADVICE.to_instruction_with_args(delay),
        };
        self.push_if_valid(line)
    }
}

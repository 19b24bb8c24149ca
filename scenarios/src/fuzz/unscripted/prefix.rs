//! Gives some generated scenarios a *prefix*: a fixed opening sequence of instructions, defined in `table.yaml`. A
//! prefix puts the cluster in a state that random operations rarely reach.

use chaos::faults::Fault;
use rand::{RngExt, rngs::SmallRng, seq::IndexedRandom};

use super::{UnscriptedGenerator, spec::SpecGenerator};
use crate::{
    inputs::{INPUT_TABLE, ScenarioOpeningLines, WhenInputCanBeSet},
    scenario::{Action, Instruction, actions::generic::PATCH_SPEC, parse::parse_instruction},
};

const OPENING_SEQUENCE_PROBABILITY: f64 = 0.1;

/// Randomly decides whether the scenario starts with one of the predefined instruction sequences in `table.yaml`. If
/// so, returns that sequence and sets the `spec` fields that the sequence needs.
pub(super) fn maybe_choose_scenario_prefix(
    random: &mut SmallRng,
    kinds: &[Fault],
    spec: &mut SpecGenerator,
) -> Option<&'static ScenarioOpeningLines> {
    let is_allowed = |line: Instruction| {
        let Instruction::Do(Action::InjectFault(it)) = line else { return true };
        kinds.iter().any(|kind| kind.kind_name() == it.fault.kind_name())
    };
    let prefix = INPUT_TABLE.prefixes.choose(random);
    let prefix = prefix.filter(|_| random.random_bool(OPENING_SEQUENCE_PROBABILITY))?;
    // A cluster that joins another one has no members of its own at first.
    let fits = prefix_instructions(prefix).all(is_allowed) && !spec.has_field("bootstrap.join");
    (fits && spec.apply_merge_patch_if_allowed(&prefix.spec, WhenInputCanBeSet::FirstCreation))
        .then_some(prefix)
}

fn prefix_instructions(prefix: &ScenarioOpeningLines) -> impl Iterator<Item = Instruction> {
    prefix.lines.iter().filter_map(|line| parse_instruction(line))
}

impl UnscriptedGenerator {
    pub(super) fn push_prefix_instructions(&mut self, prefix: &ScenarioOpeningLines) {
        for line in prefix_instructions(prefix) {
            match &line {
                Instruction::Do(Action::InjectFault(scheduled)) => {
                    self.try_push_fault(scheduled.fault)
                }
                Instruction::Do(Action::User(action)) if action.matches_definition(&PATCH_SPEC) => {
                    let patch = action.yaml_argument().value();
                    self.spec.apply_merge_patch_if_allowed(patch, WhenInputCanBeSet::Always)
                        && self.push_if_valid(line)
                }
                _ => self.push_if_valid(line),
            };
        }
    }
}

//! Gives some generated scenarios a *prefix*: a fixed opening sequence of instructions, defined in `table.yaml`. A
//! prefix puts the cluster in a state that random operations rarely reach.

use chaos::faults::Fault;
use rand::{Rng, rngs::SmallRng, seq::IndexedRandom};

use super::{UnscriptedScenarioGenerator, spec::SpecGenerator};
use crate::{
    inputs::{INPUT_TABLE, ScenarioPrefix, WhenSettable},
    scenario::{Action, Instruction, actions::generic::PATCH_SPEC, parse::parse_instruction},
};

const FIXED_OPENING_PROBABILITY: f64 = 0.1;

/// Randomly decides whether the scenario starts with one of the predefined instruction sequences in `table.yaml`. If
/// so, returns that sequence and sets the `spec` fields that the sequence needs.
pub(super) fn maybe_choose_opening_sequence(
    random: &mut SmallRng,
    kinds: &[Fault],
    spec: &mut SpecGenerator,
) -> Option<&'static ScenarioPrefix> {
    let is_allowed = |line: Instruction| {
        let Instruction::Do(Action::Strike(it)) = line else { return true };
        kinds.iter().any(|kind| kind.kind_name() == it.fault.kind_name())
    };
    let prefix = INPUT_TABLE.prefixes.choose(random);
    let prefix = prefix.filter(|_| random.random_bool(FIXED_OPENING_PROBABILITY))?;
    // A cluster that joins another one has no members of its own at first.
    let fits = prefix_instructions(prefix).all(is_allowed) && !spec.has_field("bootstrap.join");
    (fits && spec.merge_patch_if_valid(&prefix.spec, WhenSettable::FirstCreation)).then_some(prefix)
}

fn prefix_instructions(prefix: &ScenarioPrefix) -> impl Iterator<Item = Instruction> {
    prefix.lines.iter().filter_map(|line| parse_instruction(line))
}

impl UnscriptedScenarioGenerator {
    pub(super) fn push_opening_sequence(&mut self, prefix: &ScenarioPrefix) {
        for line in prefix_instructions(prefix) {
            match &line {
                Instruction::Do(Action::Strike(scheduled)) => self.push_fault(scheduled.fault),
                Instruction::Do(Action::User(action)) if action.is_kind(&PATCH_SPEC) => {
                    self.spec
                        .merge_patch_if_valid(action.yaml_argument().value(), WhenSettable::Always)
                        && self.push_if_valid(line)
                }
                _ => self.push_if_valid(line),
            };
        }
    }
}

//! Starts some scenarios with a *prefix*: fixed instructions from the input table that lead to a state that random
//! operations rarely reach.

use rand::{Rng, rngs::SmallRng, seq::IndexedRandom};

use super::{Generator, spec::Spec};
use crate::{
    faults::Fault,
    inputs::{Prefix, TABLE, When},
    scenario::{Action, Instruction, actions::generic::PATCH, parse::instruction},
};

/// The share of seeds that start with a prefix.
const ODDS: f64 = 0.1;

/// Chooses the prefix of a seed, if it has one, and gives `spec` the values that the prefix needs.
pub(super) fn draw(
    random: &mut SmallRng,
    kinds: &[Fault],
    spec: &mut Spec,
) -> Option<&'static Prefix> {
    let is_allowed = |line: Instruction| match line {
        Instruction::Do(Action::Strike(it)) => {
            kinds.iter().any(|kind| kind.kind() == it.fault.kind())
        }
        _ => true,
    };
    let prefix = TABLE.prefixes.choose(random).filter(|_| random.random_bool(ODDS))?;
    // A cluster that joins another one has no members of its own at first.
    let fits = lines(prefix).all(is_allowed) && !spec.has("bootstrap.join");
    (fits && spec.merge(&prefix.spec, When::FirstCreation)).then_some(prefix)
}

fn lines(prefix: &Prefix) -> impl Iterator<Item = Instruction> {
    prefix.lines.iter().filter_map(|line| instruction(line))
}

impl Generator {
    pub(super) fn push_prefix(&mut self, prefix: &Prefix) {
        for line in lines(prefix) {
            match &line {
                Instruction::Do(Action::Strike(strike)) => self.push_fault(strike.fault),
                Instruction::Do(Action::User(deed)) if deed.is(&PATCH) => {
                    self.spec.merge(deed.yaml().value(), When::Always) && self.push(line)
                }
                _ => self.push(line),
            };
        }
    }
}

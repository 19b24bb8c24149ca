//! Turns seeds into scenarios, according to the generator and fault options of `scenarios fuzz`.

use chaos::faults::Fault;
use clap::ValueEnum;
use rand::Rng;
use simulator::determinism::Seed;

use super::filter_fault_kinds;
use crate::{
    cli::{FuzzArgs, ScenarioGeneratorKind, commands::CommandResult},
    fuzz::{generate, unscripted},
    scenario::Scenario,
};

/// With `--generator mixed`, the fraction of seeds that generate random user actions instead of predefined steps.
const UNSCRIPTED_SCENARIO_FRACTION: f64 = 0.75;

/// Generates fuzzing scenarios from seeds. Used by both the main process and its worker processes.
pub(super) struct SeededScenarioFactory {
    kind: ScenarioGeneratorKind,
    /// The fault kinds that may be injected with any `--generator`.
    pub(super) kinds: Vec<Fault>,
    /// The fault kinds that may be injected with `--generator unscripted`. A superset of `kinds`.
    all_kinds: Vec<Fault>,
}

impl SeededScenarioFactory {
    pub(super) fn new(options: &FuzzArgs) -> CommandResult<Self> {
        // With unscripted scenarios, real operator bugs could be mistaken for the planted one.
        let default = options
            .planted
            .map_or(ScenarioGeneratorKind::Mixed, |_| ScenarioGeneratorKind::Scripted);
        let kind = options.generator.unwrap_or(default);
        let mut known = Fault::one_of_each_kind();
        known.retain(|it| it.definition().is_drawn || kind != ScenarioGeneratorKind::Scripted);
        let all_kinds = filter_fault_kinds(known, &options.only, &options.without)?;
        let kinds = all_kinds.iter().copied().filter(|it| it.definition().is_drawn).collect();
        Ok(Self { kind, kinds, all_kinds })
    }

    /// Returns the `scenarios fuzz` arguments that affect scenario generation, such as `--only=kill`.
    ///
    /// Worker processes are started with these arguments. `scenarios merge` checks that all shards had the same ones.
    pub(super) fn command_line_args(options: &FuzzArgs) -> Vec<String> {
        let kind = options.generator.and_then(|it| it.to_possible_value());
        let kind = kind.map(|it| format!("--generator={}", it.get_name()));
        let only = options.only.iter().map(|words| format!("--only={words}"));
        let without = options.without.iter().map(|words| format!("--without={words}"));
        kind.into_iter().chain(only).chain(without).collect()
    }

    pub(super) fn generate_scenario(&self, seed: u64) -> Scenario {
        let is_unscripted = match self.kind {
            // Choose by a hash of the seed, so that every shard gets both kinds.
            ScenarioGeneratorKind::Mixed => {
                Seed(seed).stream("generator").random_bool(UNSCRIPTED_SCENARIO_FRACTION)
            }
            kind => kind == ScenarioGeneratorKind::Unscripted,
        };
        match is_unscripted {
            true => unscripted::generate_unscripted_scenario(seed, &self.all_kinds),
            false => generate::scenario(seed, &self.kinds),
        }
    }
}

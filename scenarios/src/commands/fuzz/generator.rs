//! The options that decide which scenario a seed generates.

use clap::ValueEnum;
use rand::Rng;
use simulator::determinism::Seed;

use super::select_kinds;
use crate::{
    cli::{Fuzz, GeneratorKind},
    commands::CommandFailed,
    faults::Fault,
    fuzz::{generate, unscripted},
    scenario::Scenario,
};

/// The share of a mixed campaign's seeds that are unscripted.
const UNSCRIPTED_SHARE: f64 = 0.75;

/// Generates the scenarios of a campaign, in its own process and in its workers.
pub(super) struct Generator {
    kind: GeneratorKind,
    /// The kinds of faults that both generators draw.
    pub(super) kinds: Vec<Fault>,
    /// Those, and the kinds that only the unscripted generator draws.
    all_kinds: Vec<Fault>,
}

impl Generator {
    pub(super) fn new(options: &Fuzz) -> Result<Self, CommandFailed> {
        // The operator's real bugs would hide which failures a planted one causes.
        let default = options.planted.map_or(GeneratorKind::Mixed, |_| GeneratorKind::Scripted);
        let kind = options.generator.unwrap_or(default);
        let mut known = Fault::kinds();
        known.retain(|it| it.row().is_drawn || kind != GeneratorKind::Scripted);
        let all_kinds = select_kinds(known, &options.only, &options.without)?;
        let kinds = all_kinds.iter().copied().filter(|it| it.row().is_drawn).collect();
        Ok(Self { kind, kinds, all_kinds })
    }

    /// The options that [`Generator::new`] reads, as arguments of `scenarios fuzz`. Workers receive
    /// them, and `merge` compares them between shards.
    pub(super) fn arguments(options: &Fuzz) -> Vec<String> {
        let kind = options.generator.and_then(|it| it.to_possible_value());
        let kind = kind.map(|it| format!("--generator={}", it.get_name()));
        let only = options.only.iter().map(|words| format!("--only={words}"));
        let without = options.without.iter().map(|words| format!("--without={words}"));
        kind.into_iter().chain(only).chain(without).collect()
    }

    pub(super) fn scenario(&self, seed: u64) -> Scenario {
        let is_unscripted = match self.kind {
            // By a hash of the seed, so that every shard gets both kinds.
            GeneratorKind::Mixed => Seed(seed).stream("generator").random_bool(UNSCRIPTED_SHARE),
            kind => kind == GeneratorKind::Unscripted,
        };
        match is_unscripted {
            true => unscripted::scenario(seed, &self.all_kinds),
            false => generate::scenario(seed, &self.kinds),
        }
    }
}

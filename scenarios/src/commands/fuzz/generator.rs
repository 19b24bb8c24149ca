//! The options that decide which scenario a seed generates.

use super::kinds;
use crate::{
    cli::Fuzz, commands::CommandFailed, faults::Fault, fuzz::generate, scenario::Scenario,
};

/// Generates the scenarios of a campaign, in its own process and in its workers.
pub(super) struct Generator {
    pub(super) kinds: Vec<Fault>,
}

impl Generator {
    pub(super) fn new(options: &Fuzz) -> Result<Self, CommandFailed> {
        Ok(Self { kinds: kinds(&options.only, &options.without)? })
    }

    /// The options that [`Generator::new`] reads, as arguments of `scenarios fuzz`. Workers receive
    /// them, and `merge` compares them between shards.
    pub(super) fn arguments(options: &Fuzz) -> Vec<String> {
        let only = options.only.iter().map(|words| format!("--only={words}"));
        only.chain(options.without.iter().map(|words| format!("--without={words}"))).collect()
    }

    pub(super) fn scenario(&self, seed: u64) -> Scenario {
        generate::scenario(seed, &self.kinds)
    }
}

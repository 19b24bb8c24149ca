//! Turns seeds into scenarios, according to the generator and fault options of `scenarios fuzz`.

use std::{iter, sync::Arc};

use chaos::{faults::Fault, mutants::PlantedBug};
use rand::RngExt;
use simulator::determinism::Seed;

use super::{
    error::{CampaignError, CampaignResult},
    fault_filter::filter_fault_kinds,
    options::{CampaignOptions, ScenarioGeneratorKind},
};
use crate::{
    fuzz::{generate, given_cluster, unscripted, worker::FuzzWorkerTask},
    manifest::{Manifest, ManifestError},
    report::run::WorldKind,
    scenario::Scenario,
    worlds::{MissingAbilities, WorldAbilities},
};

/// With `--generator mixed`, the fraction of seeds that generate random user actions instead of predefined steps.
const UNSCRIPTED_SCENARIO_FRACTION: f64 = 0.75;

/// If the world can run none of this many scenarios, the campaign does not start.
const MAX_DRAWS_OF_FIRST_SEED: usize = 200;

/// Generates fuzzing scenarios from seeds. Used by both the main process and its worker processes.
pub(crate) struct SeededScenarioFactory {
    kind: ScenarioGeneratorKind,
    /// The fault kinds that may be injected with any `--generator`.
    pub(super) kinds: Vec<Fault>,
    /// The fault kinds that may be injected with `--generator unscripted`. A superset of `kinds`.
    all_kinds: Vec<Fault>,
    pub(crate) abilities: WorldAbilities,
    planted: Option<&'static PlantedBug>,
    manifest: Option<Arc<Manifest>>,
}

impl SeededScenarioFactory {
    /// Calls `load_manifest`, which may print notes, only if the other options are valid.
    pub(crate) fn new(
        options: &CampaignOptions,
        load_manifest: impl FnOnce() -> Result<Option<Arc<Manifest>>, ManifestError>,
    ) -> CampaignResult<Self> {
        // With unscripted scenarios, real operator bugs could be mistaken for the planted one.
        let default = options
            .planted
            .map_or(ScenarioGeneratorKind::Mixed, |_| ScenarioGeneratorKind::Scripted);
        let kind = options.generator.unwrap_or(default);
        let mut known = Fault::one_of_each_kind();
        known.retain(|it| it.definition().is_drawn || kind != ScenarioGeneratorKind::Scripted);
        let abilities =
            WorldAbilities::detect(options.world, options.etcd.as_deref(), &options.kube)?.0;
        let mut all_kinds = filter_fault_kinds(known, &options.only, &options.without)?;
        all_kinds.retain(|it| abilities.has_all(it.definition().needs));
        if all_kinds.is_empty() && !options.only.is_empty() && options.world != WorldKind::Sim {
            return Err(CampaignError::NoInjectableFault(options.world));
        }
        let manifest = load_manifest()?;
        all_kinds.retain(|fault| manifest.as_ref().is_none_or(|it| it.allows_fault(fault)));
        let kinds = all_kinds.iter().copied().filter(|it| it.definition().is_drawn).collect();
        let factory =
            Self { kind, kinds, all_kinds, abilities, planted: options.planted, manifest };
        if !factory.draws(options.seed).take(MAX_DRAWS_OF_FIRST_SEED).any(|it| it.is_ok()) {
            let first = factory.fit_to_world(factory.draw(options.seed));
            first.map_err(CampaignError::NothingCanRun)?;
        }
        Ok(factory)
    }

    /// Returns `scenario` with an etcd version that the world has, if the world can run it.
    pub(super) fn fit_to_world(&self, scenario: Scenario) -> Result<Scenario, MissingAbilities> {
        self.abilities.fit(scenario, self.planted)
    }

    /// Returns the first scenario for `seed` that the world can run. In `sim`, that is the first one drawn.
    pub(crate) fn generate_scenario(&self, seed: u64) -> Scenario {
        let runnable = self.draws(seed).find_map(Result::ok);
        runnable.unwrap_or_else(|| unreachable!("the sequence of draws has no end"))
    }

    /// Returns the task that runs `seed`. It carries the scenario if that needs the manifest, which workers do not read.
    pub(super) fn task_for_seed(&self, seed: u64) -> FuzzWorkerTask {
        let scenario = self.manifest.as_ref().map(|_| self.generate_scenario(seed).to_string());
        FuzzWorkerTask { scenario, ..FuzzWorkerTask::from_seed(seed) }
    }

    fn draws(&self, seed: u64) -> impl Iterator<Item = Result<Scenario, MissingAbilities>> {
        let seeds = iter::successors(Some(Seed(seed)), |it| Some(it.derive("redraw")));
        seeds.map(|it| self.fit_to_world(self.draw(it.0)))
    }

    fn draw(&self, seed: u64) -> Scenario {
        let is_unscripted = match self.kind {
            // Choose by a hash of the seed, so that every shard gets both kinds.
            ScenarioGeneratorKind::Mixed => {
                Seed(seed).stream("generator").random_bool(UNSCRIPTED_SCENARIO_FRACTION)
            }
            kind => kind == ScenarioGeneratorKind::Unscripted,
        };
        let kinds = if is_unscripted { &self.all_kinds } else { &self.kinds };
        match &self.manifest {
            Some(manifest) => given_cluster::scenario(manifest, seed, kinds, is_unscripted),
            None if is_unscripted => unscripted::generate_unscripted_scenario(seed, kinds),
            None => generate::scenario(seed, kinds),
        }
    }
}

//! Generates scenarios for the cluster of a user's manifest. They inject faults, and never edit the spec.

use chaos::faults::Fault;
use rand::RngExt;
use simulator::determinism::Seed;

use super::{generator::ScenarioGenerator, swarm::FaultGenerator, unscripted};
use crate::{
    manifest::Manifest,
    scenario::{Expectation, Scenario, Traffic},
};

pub(crate) fn scenario(
    manifest: &Manifest,
    seed: u64,
    kinds: &[Fault],
    is_unscripted: bool,
) -> Scenario {
    let seed = Seed(seed).derive("given cluster");
    let mut scenario = manifest.creation_scenario(Traffic { puts: 2, reads: 1, keys: 8 });
    scenario.unscripted = is_unscripted;
    if is_unscripted {
        scenario.steps.push(unscripted::generate_overlapping_faults(seed, kinds));
    } else {
        let swarm = FaultGenerator::new(seed, kinds);
        let mut generator = ScenarioGenerator::new(seed.stream("story"), swarm, &scenario.cluster);
        let count = seed.stream("steps").random_range(1..=3);
        scenario.steps.extend((1..=count).map(|number| generator.random_change_step(number)));
        scenario.finally.push(Expectation::WritesReadable);
    }
    scenario.finally.push(Expectation::NoViolation);
    scenario
}

//! Generates the steps (*episodes*) of a long-running soak test. Each episode changes the cluster while injecting
//! faults, heals the faults, and checks that all writes are readable.
//!
//! A seed always gives the same episodes. Each episode uses a new random subset of the fault kinds.

use chaos::faults::Fault;
use rand::RngExt;
use simulator::determinism::Seed;

use super::{generator::ScenarioGenerator, swarm::FaultGenerator, unscripted};
use crate::{
    report::run::SoakStepGenerator,
    scenario::{
        Cluster, EtcdVersion, Expectation, Instruction, Step, actions::data::DELETE_FILLER_DATA,
    },
    worlds::WorldAbilities,
};

/// Generates an endless sequence of random scenario steps (episodes) for a soak test.
#[derive(Clone, Debug)]
pub(crate) struct SoakEpisodeGenerator {
    pub seed: u64,
    pub kinds: Vec<Fault>,
    /// Whether the StorageClass allows volume expansion.
    pub volumes_grow: bool,
    /// The etcd versions that the cluster may be upgraded to, the oldest first.
    pub upgrades: Vec<EtcdVersion>,
    /// Whether the soak run includes steps that fill the etcd database up to its quota.
    pub fills_up: bool,
    /// Whether the soak test includes steps that enable continuous backup and perform a point-in-time recovery.
    pub goes_back: bool,
}

const FULL_DATABASE_PROBABILITY: f64 = 0.1;
const RESTORE_PROBABILITY: f64 = 0.2;

impl SoakStepGenerator for SoakEpisodeGenerator {
    fn of(&self, cluster: &Cluster) -> Box<dyn Iterator<Item = Step> + Send> {
        let (seed, kinds) = (Seed(self.seed).derive("soak"), self.kinds.clone());
        let swarm = FaultGenerator::new(seed, &kinds);
        let mut generator = ScenarioGenerator::new(seed.stream("story"), swarm, cluster)
            .with_upgrades_to(self.upgrades.clone());
        if !self.volumes_grow {
            generator = generator.without_volume_expansion();
        }
        (generator.fills_up, generator.goes_back) = (self.fills_up, self.goes_back);
        let (mut space, mut back) = (seed.stream("space"), seed.stream("back"));
        Box::new((1..).map(move |number| {
            let wants_to_fill = space.random_bool(FULL_DATABASE_PROBABILITY);
            let mut step = if wants_to_fill && generator.can_fill_database() {
                let mut full = generator.database_quota_exhaustion_step();
                full.instructions.push(DELETE_FILLER_DATA.to_instruction());
                full
            } else if back.random_bool(RESTORE_PROBABILITY) && generator.can_restore_in_place() {
                generator.point_in_time_recovery_step()
            } else {
                generator.random_change_step(number)
            };
            // A cluster that stayed at size 0 would test nothing until the next episode.
            while generator.desired_size() == 0 {
                step.instructions.extend(generator.random_change_step(number).instructions);
            }
            step.instructions.push(Instruction::Expect(Expectation::WritesReadable));
            generator.pick_new_subset_of_fault_kinds(&kinds);
            step
        }))
    }
}

/// Replaces some of the scripted episodes with unscripted ones.
#[derive(Debug)]
pub(crate) struct MixedSoakEpisodes {
    pub(crate) scripted: SoakEpisodeGenerator,
    pub(crate) unscripted_probability: f64,
    pub(crate) abilities: WorldAbilities,
}

/// Few episodes need something that a world lacks, so this limit is reached only if it can run none.
const MAX_DRAWS_PER_EPISODE: usize = 20;

impl SoakStepGenerator for MixedSoakEpisodes {
    fn of(&self, cluster: &Cluster) -> Box<dyn Iterator<Item = Step> + Send> {
        self.scripted.of(cluster)
    }

    fn unscripted_episode(&self, number: u32, cluster: &Cluster) -> Option<Step> {
        let seed = Seed(self.scripted.seed).derive(&format!("unscripted episode {number}"));
        let first = seed.stream("kind").random_bool(self.unscripted_probability).then_some(seed);
        let seeds = std::iter::successors(first, |it| Some(it.derive("redraw")));
        let mut steps = seeds
            .take(MAX_DRAWS_PER_EPISODE)
            .map(|it| unscripted::generate_episode(it, &self.scripted.kinds, cluster));
        steps.find(|step| self.abilities.has_all(&step.needs_if_unscripted()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{actions::cluster::SCALE, parse};

    #[test]
    fn no_episode_leaves_the_cluster_at_size_zero() {
        let text = "cluster demo: size 3, version 3.5.21\nstep \"a\"\n  wait 1s\n";
        let cluster = parse(text).expect("a scenario").cluster;
        let (kinds, upgrades) = (Fault::one_of_each_kind(), Vec::new());
        let episodes = SoakEpisodeGenerator {
            seed: 1,
            kinds,
            volumes_grow: true,
            upgrades,
            fills_up: false,
            goes_back: false,
        };
        let size = |line: &Instruction| Some(line.action_of(&SCALE)?.number_arg());
        let sizes = |step: Step| step.instructions.iter().filter_map(size).collect();
        let sizes: Vec<Vec<u32>> = episodes.of(&cluster).take(200).map(sizes).collect();
        assert!(sizes.iter().any(|it| it.contains(&0)));
        assert!(sizes.iter().all(|it| it.last() != Some(&0)));
    }
}

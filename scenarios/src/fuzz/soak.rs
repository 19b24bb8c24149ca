//! Generates the episodes of a soak run. Each episode changes the cluster under faults, heals them, and checks that all
//! writes are readable.
//!
//! Invariant: a seed always gives the same episodes. The subset of fault kinds is redrawn after each episode.

use rand::Rng;
use simulator::determinism::Seed;

use super::{story::Story, swarm::Swarm};
use crate::{
    faults::Fault,
    run::Episodes,
    scenario::{Cluster, EtcdVersion, Expectation, Instruction, Step, actions::data::EMPTY},
};

/// An endless sequence of soak episodes generated from a seed.
#[derive(Clone, Debug)]
pub struct MadeUpEpisodes {
    pub seed: u64,
    /// The fault kinds that episodes may inject.
    pub kinds: Vec<Fault>,
    /// Whether the StorageClass allows volume expansion.
    pub volumes_grow: bool,
    /// The etcd versions that the cluster may be upgraded to, the oldest first.
    pub upgrades: Vec<EtcdVersion>,
    /// Whether some episodes fill the database up to its quota.
    pub fills_up: bool,
    /// Whether some episodes enable continuous backup and perform a point-in-time recovery.
    pub goes_back: bool,
}

/// The probabilities that an episode fills the database, or performs a point-in-time recovery.
const FULL: f64 = 0.1;
const BACK: f64 = 0.2;

impl Episodes for MadeUpEpisodes {
    fn of(&self, cluster: &Cluster) -> Box<dyn Iterator<Item = Step> + Send> {
        let (seed, kinds) = (Seed(self.seed).derive("soak"), self.kinds.clone());
        let swarm = Swarm::new(seed, &kinds);
        let mut story = Story::new(seed.stream("story"), swarm, cluster)
            .with_upgrades_to(self.upgrades.clone());
        if !self.volumes_grow {
            story = story.with_volumes_as_they_are();
        }
        (story.fills_up, story.goes_back) = (self.fills_up, self.goes_back);
        let (mut space, mut back) = (seed.stream("space"), seed.stream("back"));
        Box::new((1..).map(move |number| {
            let mut step = if space.random_bool(FULL) && story.may_fill_up() {
                let mut full = story.fill_up();
                full.instructions.push(EMPTY.once());
                full
            } else if back.random_bool(BACK) && story.may_go_back() {
                story.go_back_to_a_moment()
            } else {
                story.change(number)
            };
            if story.size() > 0 {
                let readable = Expectation::WritesReadable;
                step.instructions.push(Instruction::Expect(readable));
            }
            story.swarm_anew(&kinds);
            step
        }))
    }
}

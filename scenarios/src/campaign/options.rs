//! The options of a campaign, and the command lines that pass them on to workers and to `scenarios merge`.

use std::path::{Path, PathBuf};

use chaos::mutants::PlantedBug;
use clap::ValueEnum;

use crate::{
    fuzz::{Shard, failure},
    report::{reproduce, run::WorldKind},
    scenario::Span,
    worlds::kube::KubeOptions,
};

/// The generator that turns a seed into a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ScenarioGeneratorKind {
    /// Use `unscripted` for 75% of the seeds, and `scripted` for the rest.
    Mixed,
    /// Random spec edits, annotation changes and faults, which may overlap in time, in a random environment.
    Unscripted,
    /// A built-in sequence of user actions with checks of their exact results, plus random faults.
    Scripted,
}

/// `cli::FuzzArgs` documents the fields.
pub(crate) struct CampaignOptions {
    pub(crate) world: WorldKind,
    pub(crate) etcd: Option<PathBuf>,
    pub(crate) kube: KubeOptions,
    pub(crate) seed: u64,
    /// `None` if only `lasting` limits the campaign.
    pub(crate) seed_count: Option<u64>,
    pub(crate) lasting: Option<Span>,
    pub(crate) jobs: u32,
    pub(crate) shard: Shard,
    pub(crate) keep_going: bool,
    pub(crate) until_reached: Option<u64>,
    pub(crate) require_coverage: bool,
    pub(crate) no_shrink: bool,
    pub(crate) shrink_for: Span,
    pub(crate) shrink_total: Span,
    pub(crate) generator: Option<ScenarioGeneratorKind>,
    pub(crate) only: Vec<String>,
    pub(crate) without: Vec<String>,
    pub(crate) planted: Option<&'static PlantedBug>,
    pub(crate) out: PathBuf,
    pub(crate) html: bool,
    pub(crate) wants_result: bool,
    pub(crate) limit_s: u64,
    pub(crate) regressions: Vec<PathBuf>,
}

impl CampaignOptions {
    /// Returns the arguments that select the same world in another command. `sim` needs none.
    fn world_args(&self) -> Vec<String> {
        let world =
            (self.world != WorldKind::Sim).then(|| format!("--world={}", self.world.name()));
        let etcd = self.etcd.as_ref().map(|path| format!("--etcd={}", path.display()));
        world.into_iter().chain(etcd).chain(self.kube.to_arguments()).collect()
    }

    /// Returns the command that runs the saved scenario `file` as this campaign did.
    pub(super) fn reproduce_command(&self, file: &Path, seed: u64) -> String {
        let command = failure::reproduce_command(file, seed, self.planted);
        format!("{command} {}", reproduce::join(&self.world_args())).trim_end().to_owned()
    }

    /// Returns the `scenarios fuzz` arguments that affect scenario generation, such as `--only=kill`.
    ///
    /// Worker processes are started with these arguments. `scenarios merge` checks that all shards had the same ones.
    fn generator_args(&self) -> Vec<String> {
        let kind = self.generator.and_then(|it| it.to_possible_value());
        let kind = kind.map(|it| format!("--generator={}", it.get_name()));
        let only = self.only.iter().map(|words| format!("--only={words}"));
        let without = self.without.iter().map(|words| format!("--without={words}"));
        kind.into_iter().chain(only).chain(without).chain(self.world_args()).collect()
    }

    /// Returns the `fuzz` arguments that are the same in every shard of a campaign, for `scenarios merge` to reuse.
    pub(super) fn args_common_to_all_shards(&self) -> Vec<String> {
        let given = [
            Some(format!("--seed={}", self.seed)),
            self.seed_count.map(|seeds| format!("--seeds={seeds}")),
            self.lasting.map(|time| format!("--for={time}")),
            self.until_reached.map(|times| format!("--until-reached={times}")),
            self.require_coverage.then(|| "--require-coverage".to_owned()),
            self.planted.map(|bug| format!("--planted={}", bug.name)),
            Some(format!("--limit-s={}", self.limit_s)),
        ];
        given.into_iter().flatten().chain(self.generator_args()).collect()
    }

    pub(super) fn worker_args(&self) -> Vec<String> {
        let mut arguments = worker_args(self.planted);
        arguments.extend(self.generator_args());
        if self.html {
            let folder = self.out.to_string_lossy().into_owned();
            arguments.extend(["--html".to_owned(), "--out".to_owned(), folder]);
        }
        arguments
    }

    pub(crate) fn shard_seeds(&self) -> impl Iterator<Item = u64> + Send + use<> {
        let (index, of, first) = (self.shard.index, self.shard.of, self.seed);
        let last = self.seed_count.map_or(u64::MAX, |count| first.saturating_add(count - 1));
        let next = move |seed: &u64| seed.checked_add(of).filter(|next| *next <= last);
        std::iter::successors(first.checked_add(index).filter(|it| *it <= last), next)
    }
}

/// Returns the command-line arguments that start this program as a worker.
pub(crate) fn worker_args(planted: Option<&'static PlantedBug>) -> Vec<String> {
    let mut arguments = vec!["fuzz".to_owned(), "--worker".to_owned()];
    if let Some(bug) = planted {
        arguments.extend(["--planted", bug.name].map(str::to_owned));
    }
    arguments
}

//! Command-line options for the commands that search for bugs: `fuzz`, `ci`, `merge`, `shrink`, `sweep` and `planted`.

use std::path::PathBuf;

use chaos::mutants::PlantedBug;
use clap::{ArgMatches, Args, FromArgMatches, parser::ValueSource};

use crate::{
    campaign::{CampaignOptions, ScenarioGeneratorKind},
    cli::ManifestOption,
    fuzz::Shard,
    report::run::WorldKind,
    scenario::Span,
    worlds::kube::KubeOptions,
};

/// Options of `scenarios fuzz`.
#[derive(Clone, Debug, Args)]
pub struct FuzzArgs {
    // This comes first, because parsing a field removes its option from the matches.
    #[command(flatten)]
    /// Whether to write the result for `scenarios merge`.
    pub wants_result: ShouldWriteShardResult,
    /// Where to run the scenarios: `sim`, `process` or `kube`. Only scenarios that can run there are generated, and only those
    /// that fail in `sim` are shrunk.
    #[arg(long, value_enum, default_value_t = WorldKind::Sim, hide_possible_values = true)]
    pub world: WorldKind,
    /// For `--world process`: the etcd binary, or a folder with several versions. Defaults to ETCD_BIN, then to a search of PATH.
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<PathBuf>,
    /// The user's own cluster.
    #[command(flatten)]
    pub manifest: ManifestOption,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// The number of seeds to run, starting at --seed. Defaults to 100, or to no limit with --for.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: Option<u64>,
    /// Stop after this wall-clock time, abandoning the seeds that are still running. The clock starts after the failing
    /// scenarios saved in --out have been rerun.
    #[arg(long = "for", value_name = "DURATION")]
    pub lasting: Option<Span>,
    /// The number of parallel worker processes.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub jobs: u32,
    /// Run only shard I of N, such as 3/8. The shards together cover all seeds.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// Run all seeds and collect every failure, instead of stopping at the first.
    #[arg(long)]
    pub keep_going: bool,
    /// Stop once this many faults have been injected in each cluster state that --situations lists. Fail if the --seeds
    /// limit is reached first.
    #[arg(long, value_name = "TIMES", value_parser = clap::value_parser!(u64).range(1..))]
    pub until_reached: Option<u64>,
    /// Fail unless the runs covered the operator's whole planner: every rule, action and wait reason.
    #[arg(long)]
    pub require_coverage: bool,
    /// Do not shrink failing scenarios.
    #[arg(long)]
    pub no_shrink: bool,
    /// The wall-clock limit for shrinking one failing scenario.
    #[arg(long, default_value = "2m", value_name = "DURATION", conflicts_with = "no_shrink")]
    pub shrink_for: Span,
    /// The wall-clock limit for shrinking all failures together; the report lists those left unshrunk.
    #[arg(long, default_value = "10m", value_name = "DURATION", conflicts_with = "no_shrink")]
    pub shrink_total: Span,
    /// The scenario generator. The default is `mixed`, or `scripted` with --planted.
    #[arg(long, value_enum)]
    pub generator: Option<ScenarioGeneratorKind>,
    /// Only inject faults whose name in reports contains this text; may be repeated. If no name does, the text is
    /// matched against the fault sentences in `scenarios language`.
    #[arg(long, value_name = "WORDS")]
    pub only: Vec<String>,
    /// Exclude the faults that --only would select with this text; may be repeated.
    #[arg(long, value_name = "WORDS")]
    pub without: Vec<String>,
    /// Inject this deliberate bug into the operator, to test that it is detected; `scenarios planted` lists the names.
    #[arg(long, value_name = "BUG", value_parser = PlantedBug::parse)]
    pub planted: Option<&'static PlantedBug>,
    /// The directory for failing scenarios. If this option or --shard is given, the result file for `scenarios merge`
    /// is written there too.
    #[arg(long, default_value = ".", value_name = "FOLDER")]
    pub out: PathBuf,
    /// Write an HTML report next to each failing scenario.
    #[arg(long)]
    pub html: bool,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
    /// Also write a JUnit report to this file.
    #[arg(long, value_name = "FILE", value_parser = crate::cli::parse_report_path)]
    pub junit: Option<PathBuf>,
    /// The wall-clock seconds after which a run is considered hung. In real time, the default is 7200.
    #[arg(long, default_value_t = 300, value_name = "SECONDS")]
    #[arg(default_value_ifs([("world", "process", "7200"), ("world", "kube", "7200")]))]
    pub limit_s: u64,
    /// Seconds between progress lines when standard error is not a terminal.
    #[arg(long, default_value_t = 30, value_name = "SECONDS")]
    pub tell_every_s: u64,
    /// Print a coverage report. It shows in which cluster states ("situations") faults were and were not injected. It
    /// also lists the rules, actions and wait reasons that the operator's planner used.
    #[arg(long)]
    pub situations: bool,
    /// Print the generated scenarios instead of running them.
    #[arg(long)]
    pub print: bool,
    /// Run as a campaign's worker process, reading tasks from standard input.
    #[arg(long, hide = true)]
    pub worker: bool,
    /// The regression tests of `scenarios ci`, whose `known to fail` lines apply to this campaign.
    #[arg(skip)]
    pub regressions: Vec<PathBuf>,
    /// Options for running on a real Kubernetes cluster.
    #[command(flatten)]
    pub kube: KubeOptions,
}

impl FuzzArgs {
    pub(crate) fn to_campaign_options(&self) -> CampaignOptions {
        let Self { world, seed, lasting, jobs, shard, keep_going, until_reached, planted, .. } =
            *self;
        let Self { require_coverage, no_shrink, shrink_for, shrink_total, generator, .. } = *self;
        CampaignOptions {
            world,
            etcd: self.etcd.clone(),
            kube: self.kube.clone(),
            seed,
            seed_count: self.seeds.or(lasting.is_none().then_some(100)),
            lasting,
            jobs,
            shard,
            keep_going,
            until_reached,
            require_coverage,
            no_shrink,
            shrink_for,
            shrink_total,
            generator,
            only: self.only.clone(),
            without: self.without.clone(),
            planted,
            out: self.out.clone(),
            html: self.html,
            wants_result: self.wants_result.0,
            limit_s: self.limit_s,
            regressions: self.regressions.clone(),
        }
    }
}

/// Whether `fuzz` writes a result file for `scenarios merge`. This has no flag of its own. It is true if `--out` or
/// `--shard` was given.
#[derive(Clone, Copy, Debug)]
pub struct ShouldWriteShardResult(pub bool);

impl FromArgMatches for ShouldWriteShardResult {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_given = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
        Ok(Self(is_given("out") || is_given("shard")))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0 |= Self::from_arg_matches(matches)?.0;
        Ok(())
    }
}

impl Args for ShouldWriteShardResult {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}

/// Options of `scenarios ci`.
#[derive(Debug, Args)]
pub struct CiArgs {
    /// Scenario names or paths. Defaults to all built-in scenarios.
    #[arg(value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// The user's own cluster.
    #[command(flatten)]
    pub manifest: ManifestOption,
    /// Run only shard I of N, such as 1/4; use one shard per machine.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// The wall-clock time to spend fuzzing after the scenarios have run.
    #[arg(long = "for", default_value = "5m", value_name = "DURATION")]
    pub lasting: Span,
    /// The first fuzzing seed; use a different number for each commit.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// The wall-clock time after which a scenario is considered hung.
    #[arg(long, default_value = "10m", value_name = "DURATION")]
    pub timeout: Span,
    /// The number of parallel runs, for both scenarios and fuzzing.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub jobs: u32,
    /// The directory for the summary, the reports and the failing scenarios.
    #[arg(long, default_value = "report", value_name = "FOLDER")]
    pub out: PathBuf,
    /// The directory of regression tests, which run after the scenarios. Defaults to scenarios/regressions, if it exists.
    #[arg(long, value_name = "FOLDER")]
    pub regressions: Option<PathBuf>,
    /// The scenario generator. The default is `mixed`.
    #[arg(long, value_enum)]
    pub generator: Option<ScenarioGeneratorKind>,
    /// Do not shrink failing scenarios. Use this if you run `scenarios merge` afterwards, which shrinks them.
    #[arg(long)]
    pub no_shrink: bool,
    /// Fail unless fuzzing covered the operator's whole planner: every rule, action and wait reason.
    #[arg(long)]
    pub require_coverage: bool,
}

/// Options of `scenarios merge`.
#[derive(Debug, Args)]
pub struct MergeShardResultsArgs {
    /// The output folders of the shards of `fuzz` or `ci`, or a folder that contains them.
    #[arg(required = true, value_name = "DIR")]
    pub folders: Vec<PathBuf>,
    /// The directory for the reports. Its `found` subdirectory gets one scenario and HTML report per failure cause.
    #[arg(long, default_value = "merged", value_name = "FOLDER")]
    pub out: PathBuf,
    /// Fail unless the shards together covered the operator's whole planner: every rule, action and wait reason.
    #[arg(long)]
    pub require_coverage: bool,
    /// Do not shrink failing scenarios.
    #[arg(long)]
    pub no_shrink: bool,
    /// The real time to spend minimizing each distinct failure, starting from its shortest failing scenario.
    #[arg(long, default_value = "2m", value_name = "DURATION", conflicts_with = "no_shrink")]
    pub shrink_for: Span,
    /// The wall-clock limit for shrinking all failures together; the report lists those left unshrunk.
    #[arg(long, default_value = "10m", value_name = "DURATION", conflicts_with = "no_shrink")]
    pub shrink_total: Span,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
}

/// Options of `scenarios shrink`.
#[derive(Debug, Args)]
pub struct ShrinkArgs {
    /// Name or path of a scenario that fails.
    pub scenario: String,
    /// The seed with which the scenario fails. Defaults to the seed in the file, or 1.
    #[arg(long)]
    pub seed: Option<u64>,
    /// The deliberate bug to inject into the operator. Defaults to the one that the scenario file names, if any.
    #[arg(long, value_name = "BUG", value_parser = PlantedBug::parse)]
    pub planted: Option<&'static PlantedBug>,
    /// The maximum number of smaller candidate scenarios to try.
    #[arg(long, default_value_t = 500)]
    pub budget: u32,
    /// The wall-clock limit for shrinking.
    #[arg(long = "for", default_value = "10m", value_name = "DURATION")]
    pub lasting: Span,
    /// The file for the shrunk scenario, which must not be one that you wrote or edited. Defaults to standard output.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

/// Options of `scenarios sweep`.
#[derive(Debug, Args)]
pub struct SweepArgs {
    /// Name or path of a scenario.
    #[arg(default_value = "walk-1-3-5-3-1")]
    pub scenario: String,
    /// The user's own cluster.
    #[command(flatten)]
    pub manifest: ManifestOption,
    /// The fault to inject, written as a line of a scenario file, such as 'stall the watches for 10s'. By default, each
    /// run kills the operator just before or after a different one of its writes.
    #[arg(long, value_name = "SENTENCE")]
    pub fault: Option<String>,
    /// With --fault, the time step of the sweep: 1s injects the fault at 1s in the first run, at 2s in the second, etc.
    #[arg(long, default_value = "1s")]
    pub every: Span,
    /// The random seed.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Run only shard I of N, such as 3/8.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// The directory for failing scenarios.
    #[arg(long, default_value = ".", value_name = "FOLDER")]
    pub out: PathBuf,
}

/// Options of `scenarios planted`.
#[derive(Debug, Args)]
pub struct PlantedBugsArgs {
    /// The names of the deliberately injected bugs to search for. With no arguments at all, the command lists the bugs.
    pub names: Vec<String>,
    /// Inject each deliberate bug in turn, and check that a scenario detects it.
    #[arg(long)]
    pub run: bool,
    /// The maximum number of random scenarios to run in search of each bug. Defaults to 30. With 0, only the
    /// scenario that the bug states runs.
    #[arg(long)]
    pub seeds: Option<u64>,
    /// Split the bugs into N shards and test only shard I, such as 3/8.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// Write a Markdown report of which injected bugs were detected to this file.
    #[arg(long, value_name = "FILE", value_parser = crate::cli::parse_report_path)]
    pub card: Option<PathBuf>,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_numbers_start_at_one() {
        let share = |text: &str| text.parse::<Shard>().ok().map(|it| (it.index, it.of));
        assert_eq!(share("1/1"), Some((0, 1)));
        assert_eq!(share("3/8"), Some((2, 8)));
        assert!(["0/2", "3/2", "1", "a/b", "1/0"].iter().all(|it| share(it).is_none()));
    }
}

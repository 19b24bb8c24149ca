//! Options of `scenarios run`.

use std::path::PathBuf;

use chaos::mutants::PlantedBug;
use clap::{Args, builder::ArgPredicate};

use crate::{
    cli::{ManifestOption, OperatorAdapterOptions, Shard, WorldKind, parse_report_path},
    scenario::{EtcdVersion, Span, parse_version},
    worlds::kube::KubeOptions,
};

/// Options of `scenarios run`.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// The scenarios to run: file paths, built-in names (see `scenarios list --short`) or patterns such as 'tls-*'.
    #[arg(required_unless_present = "all", value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// Run all built-in scenarios that --world can run.
    #[arg(long, conflicts_with = "scenarios")]
    pub all: bool,
    /// The test environment, which determines whether Kubernetes and etcd are simulated or real.
    #[arg(long, value_enum, default_value_t = WorldKind::Sim)]
    #[arg(default_value_ifs = [
        ("adapter", ArgPredicate::IsPresent, "serve"),
        ("worlds", ArgPredicate::IsPresent, "process"),
    ])]
    pub world: WorldKind,
    /// Run on real etcd, and fail unless one of 20 simulated seeds has the same outcome.
    #[arg(long, value_name = "sim,process", conflicts_with = "world", value_parser = parse_worlds)]
    pub worlds: Option<[WorldKind; 2]>,
    /// With --worlds, the directory for the scenarios whose outcomes differ.
    #[arg(long, default_value = ".", value_name = "FOLDER", requires = "worlds")]
    pub divergences: PathBuf,
    /// The user's own cluster.
    #[command(flatten)]
    pub manifest: ManifestOption,
    /// The random seed. Defaults to the seed in the scenario file, or 1.
    #[arg(long)]
    pub seed: Option<u64>,
    /// The number of seeds to run, starting at --seed.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
    /// Run only shard I of N, such as 3/8. The shards together cover all runs.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// The number of parallel runs with `--world sim` or `--world process`. Results are still printed in order.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub jobs: u32,
    /// With `--world sim`, the real-time limit for each run. A run that takes longer is reported as a crash, and the
    /// remaining runs continue.
    #[arg(long, value_name = "DURATION")]
    pub timeout: Option<Span>,
    /// Print only the overall result, and the runs that did not pass.
    #[arg(long, short, conflicts_with = "json")]
    pub quiet: bool,
    /// Run this version of etcd instead of the one in the file.
    #[arg(long, value_name = "VERSION", value_parser = parse_version)]
    pub etcd_version: Option<EtcdVersion>,
    /// For `--world process`: the etcd binary, or a folder with several versions. Defaults to ETCD_BIN, then to a search of PATH.
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<PathBuf>,
    /// Let a run pass although it did not test all that it says. By default, such a run is undecided: for example if a
    /// fault never triggered, a line was skipped, or no write was acknowledged.
    #[arg(long)]
    pub allow_untested: bool,
    /// Report a run that left something untested as undecided. This is the default.
    #[arg(long, conflicts_with = "allow_untested")]
    pub strict: bool,
    /// Inject this deliberate bug into the operator, to test that it is detected. Overrides the bug that the scenario
    /// file names. `scenarios planted` lists the names.
    #[arg(long, value_name = "BUG", value_parser = PlantedBug::parse)]
    pub planted: Option<&'static PlantedBug>,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
    /// Also write a JUnit report to this file.
    #[arg(long, value_name = "FILE", value_parser = parse_report_path)]
    pub junit: Option<PathBuf>,
    /// Write a trace of every call, log line and change of an object to this file. With several runs, the file holds the trace of the
    /// first failed run, or of the last run if none failed.
    #[arg(long, value_name = "FILE", value_parser = parse_report_path)]
    pub trace: Option<PathBuf>,
    /// Write every client request and its result as JSON lines, for an independent linearizability checker.
    #[arg(long, value_name = "FILE", value_parser = parse_report_path)]
    pub history: Option<PathBuf>,
    /// Also write an HTML report with a timeline of the run. With several runs, writes an index page and a report for
    /// each failure.
    #[arg(long, value_name = "FILE|FOLDER", value_parser = parse_report_path)]
    pub html: Option<PathBuf>,
    /// Write a Markdown table of each scenario's result to this file. Requires --as-of, which names the tested version.
    #[arg(long, value_name = "FILE", requires = "as_of", value_parser = parse_report_path)]
    pub page: Option<PathBuf>,
    /// The code version that the --page table describes, such as a commit and a date.
    #[arg(long, value_name = "TEXT")]
    pub as_of: Option<String>,
    #[command(flatten)]
    pub any: OperatorAdapterOptions,
    /// Options for running on a real Kubernetes cluster.
    #[command(flatten)]
    pub kube: KubeOptions,
}

fn parse_worlds(text: &str) -> Result<[WorldKind; 2], &'static str> {
    let mut names: Vec<&str> = text.split(',').map(str::trim).collect();
    names.sort_unstable();
    if names == ["process", "sim"] {
        Ok([WorldKind::Sim, WorldKind::Process])
    } else {
        Err("only `sim,process` can be compared. For a single world, use --world")
    }
}

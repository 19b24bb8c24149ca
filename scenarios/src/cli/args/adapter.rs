//! Command-line options for testing third-party operators through an adapter.

use std::path::PathBuf;

use clap::Args;

use crate::scenario::{EtcdVersion, parse_version};

/// Options of `scenarios run` for testing an operator through an adapter.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Testing other operators")]
pub struct OperatorAdapterOptions {
    /// The adapter that describes the operator under test: a file, or a built-in name (`ours`, `etcd-io`, `cozystack`,
    /// `etcd-k8s-operator`). --world then defaults to `serve`, and --operator is the command that starts the operator.
    #[arg(long, value_name = "FILE|NAME")]
    pub adapter: Option<PathBuf>,
    /// The command for a second build of the operator, such as its last release, for scenarios that run two builds side
    /// by side.
    #[arg(long, value_name = "COMMAND", requires = "adapter")]
    pub beside: Option<String>,
    /// Use the relaxed limits of `scenarios card`: timeouts are two minutes longer, and write stalls do not fail a run.
    #[arg(long, requires = "adapter")]
    pub fair: bool,
    /// With `--world serve`, do not give the operator a virtual clock.
    #[arg(long, requires = "adapter")]
    pub real_time: bool,
}

impl OperatorAdapterOptions {
    /// Returns these options as command-line arguments.
    #[must_use]
    pub(crate) fn to_args(&self) -> Vec<String> {
        let adapter =
            self.adapter.iter().map(|it| ["--adapter".to_owned(), it.display().to_string()]);
        let beside = self.beside.iter().map(|it| ["--beside".to_owned(), it.clone()]);
        let flags = [self.fair.then_some("--fair"), self.real_time.then_some("--real-time")];
        adapter
            .chain(beside)
            .flatten()
            .chain(flags.into_iter().flatten().map(str::to_owned))
            .collect()
    }
}

/// Options of `scenarios adapter`.
#[derive(Debug, Args)]
pub struct AdapterCommandArgs {
    /// The adapter to test: a file or a built-in name.
    #[arg(value_name = "FILE|NAME")]
    pub adapter: PathBuf,
    /// The shell command that starts the operator.
    #[arg(long, value_name = "COMMAND")]
    pub operator: String,
    /// The etcd version of the test cluster.
    #[arg(long, value_name = "VERSION", value_parser = parse_version, default_value = "3.5.21")]
    pub etcd_version: EtcdVersion,
}

/// Options of `scenarios card`.
#[derive(Debug, Args)]
pub struct ScoreCardArgs {
    /// Scenario names or files. Defaults to all built-in scenarios that apply to any etcd operator.
    #[arg(value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// The shell command that starts an operator; repeat for each operator to score.
    #[arg(long, value_name = "COMMAND", required = true)]
    pub operator: Vec<String>,
    /// The adapter that describes each --operator, in the same order: a file, or a built-in name (`ours`, `etcd-io`,
    /// `cozystack`, `etcd-k8s-operator`).
    #[arg(long, value_name = "FILE|NAME", required = true)]
    pub adapter: Vec<PathBuf>,
    /// The number of runs per scenario, with seeds starting at 1.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub seeds: u64,
    /// The number of parallel runs. Defaults to one per core, or eight where runs need real time.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    /// Write an HTML page that compares the score cards, and a directory next to it with a report for each run.
    #[arg(long, value_name = "FILE", value_parser = crate::cli::parse_report_path)]
    pub html: Option<PathBuf>,
    /// Print one JSON document, with every run, instead of text.
    #[arg(long)]
    pub json: bool,
}

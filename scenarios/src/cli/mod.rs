//! The command-line interface: subcommands, options and help text.
//!
//! Invariant: the `reproduce:` command printed after a run contains only options that are meant for users.

mod args;
pub mod commands;
pub mod memory_usage;
pub mod output;

use std::path::PathBuf;

use clap::{Args, ColorChoice, Parser, Subcommand};

pub use crate::{
    assess::{Failure, InvalidRequirement, Requirement},
    report::run::WorldKind,
};
pub use args::{
    adapter::{AdapterCommandArgs, OperatorAdapterOptions, ScoreCardArgs},
    assess::AssessArgs,
    manifest::ManifestOption,
    run::RunArgs,
    search::{
        CiArgs, FuzzArgs, MergeShardResultsArgs, PlantedBugsArgs, ShouldWriteShardResult,
        ShrinkArgs, SweepArgs,
    },
    soak::{CompareSoakRunsArgs, SoakArgs},
};

pub(crate) use crate::fuzz::BUILD_VERSION;
pub use crate::fuzz::Shard;
use crate::{scenario::Span, worlds::kube::KubeOptions};

/// Runs test scenarios against an etcd operator, in simulation or on real clusters, and checks its behaviour.
#[derive(Debug, Parser)]
#[command(name = "scenarios", version = BUILD_VERSION.as_str(), after_help = EXIT_CODES_HELP)]
pub struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: Command,
    /// When to use colours; `auto` respects the terminal, NO_COLOR and FORCE_COLOR.
    #[arg(long, global = true, default_value = "auto", value_name = "WHEN")]
    pub color: ColorChoice,
}

const EXIT_CODES_HELP: &str = "\
Exit codes:
   0  pass: all expectations were met
   1  safety: an invariant was violated
   2  liveness: an expectation was not met in time, or stopped being met
   3  crash: the operator, the test environment or the run ended unexpectedly
   4  nondeterminism: the same seed gave different runs, or --worlds found a divergence
   5  undecided: nothing failed, but something was not tested, or the host was overloaded
  64  bad input: the command line or a scenario file is invalid, or names something that is missing

If output cannot be written, a failure keeps its code, and a pass becomes 3 (141 for a closed pipe).

With RUST_LOG=info (or debug, or operator=debug) the operator's logs go to standard error.";

/// The subcommands of `scenarios`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Runs a fixed set of failures against the EtcdCluster in your manifests, and prints what it survives.
    Assess(AssessArgs),
    /// Lists the built-in scenarios, or those in the given files.
    List(ListArgs),
    /// Runs scenarios.
    #[command(after_help = EXIT_CODES_HELP)]
    Run(RunArgs),
    /// Reruns a scenario from a reproduce command or a report.
    #[command(after_help = EXIT_CODES_HELP)]
    Replay(ReplayArgs),
    /// Runs each seed in two processes and compares the traces.
    #[command(after_help = EXIT_CODES_HELP)]
    CheckDeterminism(CheckDeterminism),
    /// Generates scenarios with random faults from seeds, and runs them until one fails.
    #[command(after_help = EXIT_CODES_HELP)]
    Fuzz(FuzzArgs),
    /// Runs the CI suite: built-in scenarios, saved failures, then fuzzing.
    #[command(after_help = EXIT_CODES_HELP)]
    Ci(CiArgs),
    /// Merges the results of a fuzzing campaign's shards into one report, with one entry per cause of failure.
    #[command(after_help = EXIT_CODES_HELP)]
    Merge(MergeShardResultsArgs),
    /// Runs the same scenarios against one or more operators, and prints a score card for each.
    Card(ScoreCardArgs),
    /// Tests an adapter (a file that describes an operator): creates a cluster and prints its observed state.
    Adapter(AdapterCommandArgs),
    /// Shrinks a failing scenario to a minimal one that still fails.
    Shrink(ShrinkArgs),
    /// Runs a scenario once for every point at which a fault could be injected.
    #[command(after_help = EXIT_CODES_HELP)]
    Sweep(SweepArgs),
    /// Lists the deliberate bugs that can be injected into the operator, or checks that scenarios detect them.
    Planted(PlantedBugsArgs),
    /// Runs a soak test: one long-lived cluster with faults and periodic reports.
    #[command(after_help = EXIT_CODES_HELP)]
    Soak(SoakArgs),
    /// Compares the results of two soak runs side by side.
    Compare(CompareSoakRunsArgs),
    /// Shows every fault, action and expectation that a scenario file may contain.
    Language,
    /// Prints a shell completion script: source <(scenarios completion bash)
    Completion {
        /// The shell to generate completions for.
        shell: clap_complete::Shell,
    },
    /// Writes a manual page for each command.
    Man {
        /// The output directory, such as ~/.local/share/man/man1.
        folder: PathBuf,
    },
}

/// Options of `scenarios list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Scenario files or names, such as 'tls-*'. Defaults to all built-in scenarios.
    pub scenarios: Vec<String>,
    /// Print one line per scenario.
    #[arg(long, conflicts_with = "json")]
    pub short: bool,
    /// Print the source text of each scenario.
    #[arg(long, conflicts_with_all = ["json", "short"])]
    pub text: bool,
    /// Print one JSON document.
    #[arg(long)]
    pub json: bool,
    /// List only the scenarios that can run in this test environment, with the options below.
    #[arg(long, value_enum)]
    pub world: Option<WorldKind>,
    /// For `--world process`: the etcd binary, or a folder with several versions. Defaults to ETCD_BIN, then to a
    /// search of PATH.
    #[arg(long, value_name = "PATH", requires = "world")]
    pub etcd: Option<PathBuf>,
    /// Options for a real Kubernetes cluster.
    #[command(flatten)]
    pub kube: KubeOptions,
}

/// Options of `scenarios replay`.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// The reproduce command that a run printed, in quotes, or a file that contains it: saved output, a report, or a
    /// scenario found by fuzzing.
    #[arg(value_name = "LINE|FILE")]
    pub what: String,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
    /// Also write an HTML report with a timeline of the run.
    #[arg(long, value_name = "FILE", value_parser = parse_report_path)]
    pub html: Option<PathBuf>,
    /// Also write a trace of every call, log line and change of an object.
    #[arg(long, value_name = "FILE", value_parser = parse_report_path)]
    pub trace: Option<PathBuf>,
    /// Stop the run at this time, such as 7.5s, and serve its objects, events and pod logs read-only until Ctrl-C.
    #[arg(
        long,
        value_name = "TIME",
        value_parser = parse_time_in_run,
        requires = "kubeconfig",
        conflicts_with_all = ["json", "html", "trace"]
    )]
    pub until: Option<Span>,
    /// With --until: the file to write for kubectl. It must not exist, and is removed at the end.
    #[arg(long, value_name = "FILE", requires = "until")]
    pub kubeconfig: Option<PathBuf>,
}

/// Options of `scenarios check-determinism`.
#[derive(Debug, Args)]
pub struct CheckDeterminism {
    /// Name or path of the scenario.
    #[arg(default_value = "walk-1-3-5-3-1", value_name = "SCENARIO")]
    pub scenario: String,
    /// The number of seeds to check, starting at 1.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
}

/// Also accepts the plain seconds of a trace line, such as `7.512000`.
fn parse_time_in_run(text: &str) -> Result<Span, String> {
    let seconds = text.trim().trim_end_matches(['s', ' ']).parse::<f64>().ok();
    let span = seconds.and_then(|it| Span::from_millis((it * 1e6).round().div_euclid(1e3) as u64));
    span.map_or_else(|| text.parse(), Ok)
}

/// Parses the output path of a report, and rejects a `.scenario` file. If the user forgets to give the path, the next
/// argument is taken as the path. That argument is usually a scenario file, which would be overwritten.
fn parse_report_path(text: &str) -> Result<PathBuf, &'static str> {
    let path = PathBuf::from(text);
    if path.extension().is_some_and(|it| it.eq_ignore_ascii_case("scenario")) {
        return Err(
            "this is a scenario file and would be overwritten by the report. Put the report's \
             path directly after the option, and the scenario files after that",
        );
    }
    if path.extension().is_some_and(|it| it == "yaml" || it == "yml") {
        return Err("this is the name of a manifest, which the report would overwrite");
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }
}

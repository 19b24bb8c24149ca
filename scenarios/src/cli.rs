//! The command line.
//!
//! Owns: commands, options and their help.
//! Always holds: each option that a reproduce line needs can be given by hand too.
//! Deliberately does not know: how a command does its work.

mod any_operator;
mod life;
mod search;

use std::{path::PathBuf, sync::LazyLock};

use clap::{Args, ColorChoice, Parser, Subcommand, builder::ArgPredicate};

pub use self::{
    any_operator::{AnyOperator, Card, TryAdapter},
    life::{Compare, Soak},
    search::{Ci, Fuzz, Planted, Shard, Shrink, Sweep},
};
pub use crate::run::WorldKind;
use crate::{
    kubernetes::KubeOptions,
    planted::Plant,
    scenario::{EtcdVersion, Span, version},
};

/// Takes scenario files through a world and says whether the operator did right.
#[derive(Debug, Parser)]
#[command(name = "scenarios", version = BUILD.as_str(), after_help = EXIT_CODES)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
    /// Whether reports have colours; `auto` heeds the terminal, NO_COLOR and FORCE_COLOR.
    #[arg(long, global = true, default_value = "auto", value_name = "WHEN")]
    pub color: ColorChoice,
}

/// The version, and the commit where whoever built this has named it: a seed is worth something with its build only.
/// To ask git would build the program anew after each commit.
pub static BUILD: LazyLock<String> = LazyLock::new(|| {
    let commit =
        option_env!("BUILD_COMMIT").filter(|it| !it.is_empty()).map(|it| format!(" ({it})"));
    format!("{}{}", env!("CARGO_PKG_VERSION"), commit.unwrap_or_default())
});

const EXIT_CODES: &str = "\
Exit codes:
   0  pass: all that was expected came true
   1  safety: something happened that must never happen
   2  liveness: something expected did not come true in time, or did not last
   3  crash: the operator, the world or the run itself ended unexpectedly
   4  nondeterminism: the same seed gave different runs
  64  bad input: the command line or a scenario file cannot be understood, or names what is not there

With RUST_LOG=info (or debug, or operator=debug) the operator's logs go to standard error.";

/// A command.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Shows the scenarios that come with this program, or those in files.
    List(List),
    /// Runs scenarios.
    #[command(after_help = EXIT_CODES)]
    Run(Run),
    /// Runs again what a reproduce line or a report says.
    #[command(after_help = EXIT_CODES)]
    Replay(Replay),
    /// Runs each seed in two processes and compares the traces.
    #[command(after_help = EXIT_CODES)]
    CheckDeterminism(CheckDeterminism),
    /// Makes up scenarios from seeds, with faults, and runs them until one fails.
    #[command(after_help = EXIT_CODES)]
    Fuzz(Fuzz),
    /// Holds a commit to the scenarios, to what was found before, and to new stories.
    #[command(after_help = EXIT_CODES)]
    Ci(Ci),
    /// Takes any operators through the same stories, and gives each a score card.
    Card(Card),
    /// Has an operator make one cluster, and shows what its adapter reads of it.
    Adapter(TryAdapter),
    /// Makes a failing scenario as small as it gets.
    Shrink(Shrink),
    /// Runs a scenario once for every place where a fault could hit it.
    #[command(after_help = EXIT_CODES)]
    Sweep(Sweep),
    /// Shows the known-bad operators, or which of them are found and what it takes.
    Planted(Planted),
    /// Lets one cluster live long, with faults, and reports every so often.
    #[command(after_help = EXIT_CODES)]
    Soak(Soak),
    /// Shows two long lives beside each other.
    Compare(Compare),
    /// Shows every sentence that a scenario file may contain.
    Language,
    /// Prints what a shell needs to complete commands and options: source <(scenarios completion bash)
    Completion {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Writes a manual page for each command.
    Man {
        /// Where to, such as ~/.local/share/man/man1.
        folder: PathBuf,
    },
}

/// `list`.
#[derive(Debug, Args)]
pub struct List {
    /// Files or names, such as 'tls-*'; all that come with this program when none is given.
    pub scenarios: Vec<String>,
    /// A line for each.
    #[arg(long, conflicts_with = "json")]
    pub short: bool,
    /// The texts, as they were written.
    #[arg(long, conflicts_with_all = ["json", "short"])]
    pub text: bool,
    /// Print one JSON document.
    #[arg(long)]
    pub json: bool,
}

/// `run`.
#[derive(Clone, Debug, Args)]
pub struct Run {
    /// Names (see `scenarios list --short`), such as 'tls-*', or paths of scenario files.
    #[arg(required_unless_present = "all", value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// Run all scenarios that come with this program.
    #[arg(long, conflicts_with = "scenarios")]
    pub all: bool,
    /// Where to run.
    #[arg(long, value_enum, default_value_t = WorldKind::Sim)]
    #[arg(default_value_if("adapter", ArgPredicate::IsPresent, "serve"))]
    pub world: WorldKind,
    /// The root of all randomness; else what the file says, or 1.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Run so many seeds, from --seed on.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
    /// The share of the runs to make, such as 3/8; the shares together are all of them.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// Runs at the same time, in the world `sim`; they are told in their order all the same.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub jobs: u32,
    /// Time on the wall after which a run in the world `sim` is a crash, and the next one begins.
    #[arg(long, value_name = "DURATION")]
    pub timeout: Option<Span>,
    /// Tell only what failed or has tested nothing, and the verdict.
    #[arg(long, short, conflicts_with = "json")]
    pub quiet: bool,
    /// Run this version of etcd instead of the one in the file.
    #[arg(long, value_name = "VERSION", value_parser = version)]
    pub etcd_version: Option<EtcdVersion>,
    /// The etcd program for `--world process`; else ETCD_BIN, else the PATH is searched.
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<PathBuf>,
    /// Let nothing pass with a fault that has tested nothing: one that never came, that lasted no
    /// time, or after which nothing was expected.
    #[arg(long)]
    pub strict: bool,
    /// Run an operator with this bug, or the one that the file names; `scenarios planted` lists them.
    #[arg(long, value_name = "BUG", value_parser = Plant::parse)]
    pub planted: Option<&'static Plant>,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
    /// Write a JUnit report as well.
    #[arg(long, value_name = "FILE", value_parser = report_path)]
    pub junit: Option<PathBuf>,
    /// Write the trace as well: every request and state change. With several runs, that of the first
    /// that fails, or else the last one's.
    #[arg(long, value_name = "FILE", value_parser = report_path)]
    pub trace: Option<PathBuf>,
    /// Write a page with a picture of the run as well. With several runs, a page that lists them, and
    /// one for each that fails.
    #[arg(long, value_name = "FILE|FOLDER", value_parser = report_path)]
    pub html: Option<PathBuf>,
    /// Write a table of what came of each scenario, as a page of Markdown; with --as-of.
    #[arg(long, value_name = "FILE", requires = "as_of", value_parser = report_path)]
    pub page: Option<PathBuf>,
    /// What names the state of the code on that page, such as a commit and a date.
    #[arg(long, value_name = "TEXT")]
    pub as_of: Option<String>,
    #[command(flatten)]
    pub any: AnyOperator,
    /// The real cluster.
    #[command(flatten)]
    pub kube: KubeOptions,
}

/// `replay`.
#[derive(Debug, Args)]
pub struct Replay {
    /// The line that a run printed, in quotes, or a file that holds it: output, a report, or the
    /// scenario that a campaign has found.
    #[arg(value_name = "LINE|FILE")]
    pub what: String,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
    /// Write a page with a picture of the run as well.
    #[arg(long, value_name = "FILE", value_parser = report_path)]
    pub html: Option<PathBuf>,
}

/// `check-determinism`.
#[derive(Debug, Args)]
pub struct CheckDeterminism {
    /// Name or path of the scenario.
    #[arg(default_value = "walk-1-3-5-3-1", value_name = "SCENARIO")]
    pub scenario: String,
    /// How many seeds, from 1 on.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
}

/// Where the name of a report is forgotten, the first scenario would be taken for it, and written over.
fn report_path(text: &str) -> Result<PathBuf, &'static str> {
    let path = PathBuf::from(text);
    if path.extension().is_some_and(|it| it.eq_ignore_ascii_case("scenario")) {
        return Err("that is a scenario, and would be written over: name the report first");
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

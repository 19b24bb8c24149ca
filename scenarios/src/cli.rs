//! The command line.
//!
//! Owns: commands, options and their help.
//! Always holds: each option that a reproduce line needs can be given by hand too.
//! Deliberately does not know: how a command does its work.

mod any_operator;
mod life;
mod run;
mod search;

use std::{path::PathBuf, sync::LazyLock};

use clap::{Args, ColorChoice, Parser, Subcommand};

pub use self::{
    any_operator::{AnyOperator, Card, TryAdapter},
    life::{Compare, Soak},
    run::Run,
    search::{Ci, Fuzz, GeneratorKind, Merge, Planted, Shard, Shrink, Sweep, WantsResult},
};
pub use crate::run::WorldKind;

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
   5  undecided: nothing failed, but a check could not reach a decision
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
    /// Joins the results of a campaign's shards into one report, with one entry per cause of failure.
    #[command(after_help = EXIT_CODES)]
    Merge(Merge),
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

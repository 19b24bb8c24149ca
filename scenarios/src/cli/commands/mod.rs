//! The implementation of each subcommand, from its options to its exit code.
//!
//! Invariants: invalid input exits with code 64 before anything runs. Lost output changes only the exit code of a pass.

mod adapter;
mod adapter_setup;
mod assess;
mod campaign_reporter;
mod card;
mod ci;
mod compare;
mod compare_worlds;
mod determinism;
mod fuzz;
mod inspect;
mod interruption;
mod jobs;
mod list;
mod manual;
mod merge;
mod option_checks;
mod outputs;
mod planted;
mod recording;
mod replay;
mod run;
mod run_plan;
mod shrink;
mod single_run;
mod soak;
mod sweep;
mod timeout;

use std::{
    fmt::Display,
    path::{Path, PathBuf},
    process::ExitCode,
};

use simulator::checksum::with_checksum_line;

use super::output::color::Colorizer;
use crate::{
    campaign::CampaignError,
    cli::{Cli, Command},
    lost_output,
    manifest::ManifestError,
    report::{
        EXIT_BAD_INPUT, Verdict,
        files::{is_replaceable, path_that_avoids_overwriting, write_atomically},
    },
    scenario::{
        Scenario,
        library::{self, LoadError, NamedScenario},
        reference,
    },
    stop_signal::StopSignal,
};

/// The exit code of a process that SIGPIPE has ended.
const EXIT_CLOSED_PIPE: u8 = 128 + 13;

/// An error that ends a command without a verdict.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    /// The input is invalid. Holds the complete message to print.
    #[error("{0}")]
    BadInput(String),
    /// The environment prevents the command from running. Holds the complete message to print.
    #[error("{0}")]
    Cannot(String),
    /// The command ends with this code. The cause is already printed, for example by a child process.
    #[error("the command ran in a child process")]
    EndedElsewhere(ExitCode),
    /// A signal stopped the command before anything failed.
    #[error("stopped by {0}")]
    StoppedBy(StopSignal),
}

type CommandResult<T = ()> = Result<T, CommandError>;

impl CommandError {
    /// Reclassifies an environment error ([`Self::Cannot`]) as invalid input. Used while checking the command line, for
    /// example if an output path is not writable.
    fn reclassify_as_bad_input(self) -> Self {
        match self {
            Self::Cannot(text) => Self::BadInput(text),
            other => other,
        }
    }
}

impl From<LoadError> for CommandError {
    fn from(error: LoadError) -> Self {
        Self::BadInput(error.to_string())
    }
}

impl From<ManifestError> for CommandError {
    fn from(error: ManifestError) -> Self {
        bad_input_error(error)
    }
}

impl From<CampaignError> for CommandError {
    fn from(error: CampaignError) -> Self {
        match error {
            CampaignError::World(_) => Self::BadInput(error.to_string()),
            _ if error.is_bad_input() => bad_input_error(error),
            _ => Self::Cannot(format!("error: {error}")),
        }
    }
}

fn bad_input_error(reason: impl Display) -> CommandError {
    CommandError::BadInput(format!("error: {reason}"))
}

fn failed_operation_error(failed_operation: impl Display) -> CommandError {
    CommandError::Cannot(format!("error: failed to {failed_operation}"))
}

/// Loads the scenarios that `names` select, or all built-in ones if there are no names.
fn load_scenarios(names: &[String]) -> Result<Vec<NamedScenario>, LoadError> {
    if names.is_empty() {
        return library::all_built_in();
    }
    let found: Result<Vec<_>, _> = names.iter().map(|it| library::find_matching(it)).collect();
    Ok(found?.concat())
}

fn save_report(path: &Path, text: &str) -> CommandResult {
    write_atomically(path, text)
        .map_err(|why| failed_operation_error(format!("write {}: {why}", path.display())))
}

/// Saves `scenario` at `preferred`, or beside it if the user wrote or edited that file. Returns the path that it used.
fn save_scenario_file(preferred: &Path, scenario: &Scenario) -> CommandResult<PathBuf> {
    let text = with_checksum_line(&scenario.to_string());
    let path = match is_replaceable(preferred) {
        true => preferred.to_owned(),
        false => path_that_avoids_overwriting(preferred, &text),
    };
    save_report(&path, &text)?;
    if path != preferred {
        let (kept, path) = (preferred.display(), path.display());
        eprintln!("warning: kept {kept}, which may have your edits. The new scenario is {path}");
    }
    Ok(path)
}

pub fn execute(cli: Cli) -> ExitCode {
    Colorizer::set_color_choice(cli.color);
    let result = match cli.command {
        Command::Assess(options) => assess::assess(&options),
        Command::List(options) => list::list_scenarios(&options).map(|()| Verdict::Pass),
        Command::Run(options) => run::run(&options),
        Command::Replay(options) => replay::replay(&options),
        Command::CheckDeterminism(options) => determinism::check_determinism(&options),
        Command::Fuzz(options) => fuzz::run_fuzz(&options),
        Command::Ci(options) => ci::run_ci(&options),
        Command::Merge(options) => merge::merge_shards(&options),
        Command::Card(options) => card::score_operators(&options),
        Command::Adapter(options) => adapter::run_smoke_test(&options),
        Command::Shrink(options) => shrink::run(&options),
        Command::Sweep(options) => sweep::run(&options),
        Command::Planted(options) => planted::run(&options),
        Command::Soak(options) => soak::run_soak(&options),
        Command::Compare(options) => compare::compare_soak_runs(&options),
        Command::Completion { shell } => Ok(manual::print_completion_script(shell)),
        Command::Man { folder } => manual::write_man_pages(&folder),
        Command::Language => {
            print_language_reference();
            Ok(Verdict::Pass)
        }
    };
    match result {
        Ok(Verdict::Pass) if lost_output::has_write_failed() => Verdict::Crash.exit_code().into(),
        Ok(Verdict::Pass) if lost_output::is_pipe_closed() => EXIT_CLOSED_PIPE.into(),
        Ok(verdict) => verdict.exit_code().into(),
        Err(CommandError::EndedElsewhere(code)) => code,
        Err(failed) => {
            eprintln!("{failed}");
            match failed {
                _ if lost_output::is_pipe_closed() => EXIT_CLOSED_PIPE.into(),
                CommandError::BadInput(_) => EXIT_BAD_INPUT.into(),
                CommandError::StoppedBy(signal) => signal.exit_code().into(),
                _ => Verdict::Crash.exit_code().into(),
            }
        }
    }
}

fn print_language_reference() {
    for (title, entries) in reference::groups() {
        println!("{title}");
        entries.iter().for_each(|(form, meaning)| println!("  {form}\n      {meaning}"));
        println!();
    }
    println!("Older wordings, which are still accepted");
    reference::older_wordings().for_each(|form| println!("  {form}"));
}

//! A mutation testing tool that compiles all mutants into one binary. See `docs/contributing/mutation-testing.md`.

mod error;
mod guards;
mod instrument;
mod results;
mod stage;

use std::{
    io::{self, Write},
    num::NonZeroUsize,
    path::{Path, PathBuf},
    process::ExitCode,
};

use clap::Parser;

use crate::{
    error::{Error, RESULTS_FILE},
    results::MutationResults,
    stage::MutationStageLimits,
};

/// Mutation testing: forces Boolean conditions to be always true or always false, and reports which tests fail
#[derive(Parser)]
enum Command {
    /// Rewrites source files IN PLACE so that the MUTANT environment variable activates one mutant. Use a temporary
    /// clone
    Instrument {
        /// The crate's root file (lib.rs or main.rs). The code that activates a mutant is appended to this file
        #[arg(long)]
        crate_root: PathBuf,
        /// The number of mutants to sample at random
        #[arg(long)]
        mutants: usize,
        /// The seed of the random sample
        #[arg(long, default_value = "1")]
        seed: u64,
        /// The source files and directories to mutate, all in the crate of --crate-root
        #[arg(required = true)]
        paths: Vec<PathBuf>,
    },
    /// Reads test commands from standard input, one per line, and runs them against the mutants not yet caught
    Stage {
        /// The name of the stage in the report
        name: String,
        /// The number of commands to run concurrently
        #[arg(long, default_value = "1")]
        jobs: NonZeroUsize,
        /// The maximum number of commands to try per mutant [default: all]
        #[arg(long)]
        tries: Option<NonZeroUsize>,
    },
    /// Prints the outcome of each mutant, and the totals
    Report,
}

fn main() -> ExitCode {
    match run(Command::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Unlike `eprintln!`, this does not panic on a closed pipe.
            let _ = writeln!(io::stderr(), "error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Instrument { crate_root, mutants, seed, paths } => {
            if Path::new(RESULTS_FILE).exists() {
                return Err(Error::AlreadyInstrumented);
            }
            let population = instrument::find_all_condition_mutants(&paths)?;
            let mutants = instrument::sample_mutants(&population, mutants, seed);
            instrument::instrument_files(&mutants, &crate_root)?;
            MutationResults { population: population.len(), mutants, stages: Vec::new() }.save()
        }
        Command::Stage { name, jobs, tries } => {
            let mut results = MutationResults::load()?;
            let lines = io::stdin().lines().collect::<Result<Vec<_>, _>>();
            let mut commands =
                lines.map_err(Error::wrap_io_error_for(Path::new("standard input")))?;
            commands.retain(|line| !line.trim().is_empty());
            let limits = MutationStageLimits {
                jobs: jobs.get(),
                tries: tries.map_or(usize::MAX, usize::from),
            };
            let stage = stage::run_mutation_test_stage(
                name,
                &commands,
                &results.uncaught_mutant_ids(),
                &limits,
            )?;
            results.stages.push(stage);
            results.save()
        }
        Command::Report => match write!(io::stdout(), "{}", MutationResults::load()?) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            written => written.map_err(Error::wrap_io_error_for(Path::new("standard output"))),
        },
    }
}

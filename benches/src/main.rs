//! What the project promises in numbers, measured.
//!
//! Owns: the command line, and which measurement runs in which process.
//! Always holds: what is measured runs in a process of its own, so that its memory is its own.
//! Deliberately does not know: how anything is measured.

use std::{path::PathBuf, process::ExitCode};

use benches::{
    growth::{self, Curve},
    idle::{self, Idle},
    served::{self, Programs},
    targets,
};
use clap::{Parser, Subcommand};
use serde::Serialize;

// As in `scenarios`: what is measured is what people run.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measures what the project promises. Build it with `--profile campaign`, and close other work.
#[derive(Parser)]
#[command(name = "report")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// The table of targets: simulation, chaos, model check.
    Targets {
        /// Also write it as JSON.
        #[arg(long, value_name = "FILE")]
        json: Option<PathBuf>,
    },
    /// Time, memory and requests as clusters, members and days grow.
    Growth {
        /// Which curve; all of them when left out.
        #[arg(long, value_enum)]
        only: Vec<Curve>,
        /// Where the points go, as JSON.
        #[arg(long, default_value = "growth", value_name = "FOLDER")]
        out: PathBuf,
    },
    /// One point of the curves: clusters that idle in the simulated world. Prints JSON.
    Idle(Idle),
    /// Idle clusters for an operator in a process of its own, against `simulator serve`, in real time.
    /// Prints JSON.
    Served {
        #[command(flatten)]
        idle: Idle,
        #[command(flatten)]
        programs: Programs,
    },
}

fn main() -> ExitCode {
    operator::broken_pipe::exit_quietly();
    if let Err(failed) = simulator::determinism::prepare_process() {
        eprintln!("failed to {failed}");
        return ExitCode::FAILURE;
    }
    let done = match Cli::parse().command {
        Command::Targets { json } => targets::report(json.as_deref()),
        Command::Growth { only, out } => growth::report(&only, &out),
        Command::Idle(idle) => print(&idle::idle(idle)),
        Command::Served { idle, programs } => {
            served::served(&programs, idle).and_then(|took| print(&took))
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failed) => {
            eprintln!("failed to {failed}");
            ExitCode::FAILURE
        }
    }
}

fn print(took: &impl Serialize) -> Result<(), Box<dyn std::error::Error>> {
    println!("{}", serde_json::to_string(took)?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_sound() {
        Cli::command().debug_assert();
    }
}

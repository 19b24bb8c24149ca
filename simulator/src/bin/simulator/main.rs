//! The `simulator` command-line interface.

#[cfg(feature = "etcd")]
mod servers;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use simulator_check::{CheckOptions, EXIT_BAD_INPUT};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A simulated Kubernetes cluster, for testing controllers.
#[derive(Parser)]
#[command(name = "simulator", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Search for the bugs that crashes, API errors and stale caches cause in a controller, without changing it.
    Check(CheckOptions),
    #[cfg(feature = "etcd")]
    #[command(flatten)]
    Server(servers::ServerCommand),
}

fn main() -> ExitCode {
    #[cfg(feature = "etcd")]
    if let Some(code) = servers::run_as_envtest_program() {
        return code;
    }
    match Cli::try_parse().map(|cli| cli.command) {
        Ok(Command::Check(options)) => simulator_check::run(&options),
        #[cfg(feature = "etcd")]
        Ok(Command::Server(command)) => servers::run(command),
        Err(error)
            if error.use_stderr() && std::env::args_os().nth(1).is_some_and(|it| it == "check") =>
        {
            // Printing fails only if the output is closed.
            let _ = error.print();
            if std::env::args_os().all(|it| it != "--") {
                eprintln!("Put `--` before the controller's command.");
            }
            EXIT_BAD_INPUT.into()
        }
        Err(error) => error.exit(),
    }
}

//! The `scenarios` program. See `scenarios --help`.

use std::process::ExitCode;

use clap::Parser;
use scenarios::{
    cli::{Cli, commands},
    report::{EXIT_BAD_INPUT, log_capture},
};
use tracing_subscriber::{EnvFilter, Layer, layer::SubscriberExt, util::SubscriberInitExt};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // If this fails, a simulation reports the error when it starts. Other commands do not need it.
    let _ = simulator::determinism::prepare_process();
    operator::manager::broken_pipe::exit_on_broken_pipe();
    init_logging();
    match Cli::try_parse() {
        Ok(cli) => commands::execute(cli),
        Err(error) => {
            // Printing fails only if the output is closed.
            let _ = error.print();
            if error.use_stderr() { EXIT_BAD_INPUT.into() } else { ExitCode::SUCCESS }
        }
    }
}

/// Sets up logging. If `RUST_LOG` is set, logs of the operator and libraries go to standard error; simulated runs show
/// simulated time. The operator's errors are recorded even without `RUST_LOG`, because they fail the run.
fn init_logging() {
    let subscriber =
        tracing_subscriber::registry().with(log_capture::error_and_plan_capture_layer());
    // Not an `Option` layer: `None` accepts every callsite, so each of h2's spans would be recorded.
    let Ok(filter) = EnvFilter::try_from_default_env() else { return subscriber.init() };
    let printed = tracing_subscriber::fmt::layer()
        .with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr()))
        .with_writer(std::io::stderr)
        .with_filter(filter);
    subscriber.with(printed).init();
}

//! `simulator check`: runs an unmodified controller in a simulated cluster, once for each fault, and reports what the
//! faults change.
//!
//! `inputs` reads the manifests, `pod` runs the program as their Deployment describes, and `trial` combines both with
//! the fault search of `simulator-kubernetes`. `search` decides which trials to run, and `findings` what they mean.

mod error;
mod findings;
mod inputs;
pub mod markup;
mod options;
mod pod;
mod report;
mod search;
mod trial;

use std::process::ExitCode;

use simulator_process::{SandboxRole, enter_sandbox};

use self::{error::CheckError, trial::TrialRunner};
pub use self::{error::EXIT_BAD_INPUT, options::CheckOptions};

/// Runs the command. Call this before the process starts a thread, because it enters new Linux namespaces.
pub fn run(options: &CheckOptions) -> ExitCode {
    let outcome = enter_sandbox().map_err(CheckError::from).and_then(|role| match role {
        SandboxRole::Inside => check(options),
        SandboxRole::Outside(code) => Ok(code),
    });
    outcome.unwrap_or_else(|error| {
        eprintln!("{}", report::printable(&error.to_string()));
        error.exit_code().into()
    })
}

fn check(options: &CheckOptions) -> Result<ExitCode, CheckError> {
    report::create_files(options)?;
    let search =
        |real_time_reason| search::search(options, &TrialRunner::new(options, real_time_reason)?);
    let report = match search(options.real_time.then(|| "--real-time is set".to_owned())) {
        Err(reason @ CheckError::NeedsRealTime) => search(Some(reason.to_string()))?,
        report => report?,
    };
    report.write(options)?;
    Ok(report.verdict.exit_code().into())
}

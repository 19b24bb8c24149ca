//! Runs the linearizability checker on an exported history file, read from standard input.
//!
//! Prints one line per history: `linearizable`, `not-linearizable` or `undecided`. `chaos/porcupine` compares these
//! verdicts with Porcupine's.

use std::{io, process::ExitCode};

use chaos::history::{
    export,
    linearizable::{SearchBudget, check_operations_with_budget},
};

fn main() -> ExitCode {
    operator::manager::broken_pipe::exit_on_broken_pipe();
    let histories = match export::read_histories(io::stdin().lock()) {
        Ok(histories) => histories,
        Err(error) => {
            eprintln!("error: failed to read the histories: {error}");
            return ExitCode::FAILURE;
        }
    };
    for (_, operations) in histories {
        let findings = check_operations_with_budget(&operations, SearchBudget::default());
        let verdict = match (&findings.violations[..], &findings.undecided[..]) {
            ([], []) => "linearizable",
            ([], _) => "undecided",
            _ => "not-linearizable",
        };
        println!("{verdict}");
    }
    ExitCode::SUCCESS
}

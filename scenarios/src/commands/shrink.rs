//! `scenarios shrink`.
//!
//! Owns: making a failing file smaller.
//! Always holds: the file that is written fails like the one that was read, also when somebody ends
//! the search.

use std::time::Duration;

use super::{
    CommandFailed,
    fuzz::arguments,
    run::{planted_of, seed_of},
    save_report,
};
use crate::{
    cli::Shrink,
    fuzz::{
        attempt_with,
        found::faults,
        smaller::{Limits, make_smaller},
    },
    library,
    report::Verdict,
    show::progress::Progress,
    stop_signal,
};

/// Tries between two lines of progress in a log.
const TOLD_EVERY: u32 = 5;

pub(super) fn run(options: &Shrink) -> Result<Verdict, CommandFailed> {
    let found = library::find(&options.scenario);
    let entry = found.map_err(|error| CommandFailed::BadInput(error.to_string()))?;
    let seed = seed_of(options.seed, &entry);
    let planted = planted_of(options.planted, &entry)?;
    let failed = attempt_with(&entry.scenario, seed, planted);
    if failed.passed() {
        let text = format!("error: {} passes with seed {seed}", entry.name);
        return Err(CommandFailed::BadInput(text));
    }
    eprintln!("it fails: {}", failed.reason.as_deref().unwrap_or_default());
    eprintln!("making it smaller, for {} at most", options.lasting);
    // Without it a signal ends the search without a result.
    let _ = stop_signal::listen();
    let time = options.lasting.duration();
    let limits = Limits { tries: options.budget, time, run: Duration::MAX };
    let mut progress = Progress::on_stderr();
    let mut tell = |tried: u32, smallest: &_| {
        let line = format!("{tried} tried, {} faults left", faults(smallest));
        progress.show(&line);
        if !progress.is_seen() && tried.is_multiple_of(TOLD_EVERY) {
            eprintln!("{line}");
        }
    };
    let arguments = arguments(planted);
    let smallest = make_smaller(&entry.scenario, &failed, &limits, &arguments, &mut tell);
    progress.clear();
    let smallest = smallest.map_err(|why| {
        CommandFailed::Cannot(format!("error: failed to start another process: {why}"))
    })?;
    match smallest.tried {
        0 => eprintln!("nothing was tried: without any one line, a right operator might fail too"),
        tried => eprintln!("the smallest of {tried} that were tried"),
    }
    match &options.out {
        None => print!("{}", smallest.scenario),
        Some(path) => save_report(path, &smallest.scenario.to_string())?,
    }
    Ok(Verdict::Pass)
}

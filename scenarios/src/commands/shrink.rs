//! `scenarios shrink`: minimizes a failing scenario.
//!
//! Invariant: the output fails in the same way as the input, even if shrinking is interrupted.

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

/// The number of shrink attempts between progress lines when standard error is not a terminal.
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
    eprintln!("the scenario fails: {}", failed.reason.as_deref().unwrap_or_default());
    eprintln!("shrinking for at most {}", options.lasting);
    // Without a handler, a signal ends the search with no result.
    let _ = stop_signal::listen();
    let time = options.lasting.duration();
    let limits = Limits { tries: options.budget, time, run: Duration::MAX };
    let mut progress = Progress::on_stderr();
    let mut tell = |tried: u32, smallest: &_| {
        let line = format!("{tried} smaller scenarios tried, {} faults left", faults(smallest));
        progress.show(&line);
        if !progress.is_seen() && tried.is_multiple_of(TOLD_EVERY) {
            eprintln!("{line}");
        }
    };
    let arguments = arguments(planted);
    let smallest = make_smaller(&entry.scenario, &failed, &limits, &arguments, &mut tell);
    progress.clear();
    let smallest = smallest.map_err(|why| {
        CommandFailed::Cannot(format!("error: failed to start a worker process: {why}"))
    })?;
    match smallest.tried {
        0 => {
            eprintln!("nothing to shrink: removing any line could make a correct operator fail too")
        }
        tried => eprintln!("this is the smallest failing scenario after {tried} attempts"),
    }
    match &options.out {
        None => print!("{}", smallest.scenario),
        Some(path) => save_report(path, &smallest.scenario.to_string())?,
    }
    Ok(Verdict::Pass)
}

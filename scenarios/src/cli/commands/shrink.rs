//! `scenarios shrink`: minimizes a failing scenario.
//!
//! Invariant: the output fails in the same way as the input, even if shrinking is interrupted.

use std::time::Duration;

use super::{
    CommandResult, bad_input_error,
    run_plan::{resolve_planted_bug, resolve_seed},
    save_scenario_file,
};
use crate::{
    campaign::{CampaignError, worker_args},
    cli::{ShrinkArgs, output::progress::ProgressSpinner},
    fuzz::{
        failure::fault_count,
        run_with_planted_bug,
        timed_shrink::{ShrinkLimits, shrink_with_limits},
    },
    report::{Verdict, files::is_replaceable},
    scenario::library,
    stop_signal,
};

/// The number of shrink attempts between progress lines when standard error is not a terminal.
const ATTEMPTS_PER_PROGRESS_LINE: u32 = 5;

pub(super) fn run(options: &ShrinkArgs) -> CommandResult<Verdict> {
    let entry = library::find(&options.scenario)?;
    let seed = resolve_seed(options.seed, &entry);
    let planted = resolve_planted_bug(options.planted, &entry)?;
    check_out_file(options)?;
    let failed = run_with_planted_bug(&entry.scenario, seed, planted);
    if failed.passed() {
        let why = format!("nothing to shrink: {} passes with seed {seed}", entry.name);
        return Err(bad_input_error(why));
    }
    eprintln!("the scenario fails: {}", failed.reason.as_deref().unwrap_or_default());
    eprintln!(
        "shrinking for at most {} to find a smaller scenario that still fails",
        options.lasting
    );
    // Without a handler, a signal ends the search with no result.
    let _ = stop_signal::install_stop_signal_handlers();
    let time = options.lasting.duration();
    let limits = ShrinkLimits { tries: options.budget, time, run: Duration::MAX };
    let mut progress = ProgressSpinner::on_stderr();
    let mut on_progress = |tried: u32, smallest: &_| {
        let line = format!(
            "smaller scenarios tried: {tried}. Fault count of the smallest failing scenario so \
             far: {}",
            fault_count(smallest)
        );
        progress.show(&line);
        if !progress.is_visible() && tried.is_multiple_of(ATTEMPTS_PER_PROGRESS_LINE) {
            eprintln!("{line}");
        }
    };
    let arguments = worker_args(planted);
    let smallest =
        shrink_with_limits(&entry.scenario, &failed, &limits, &arguments, &mut on_progress);
    progress.clear();
    let smallest = smallest.map_err(CampaignError::StartWorker)?;
    match smallest.tried {
        0 => eprintln!(
            "the scenario is unchanged, because no smaller version was tried. Either nothing in \
             it can be removed or shortened, or a limit or signal stopped the search first"
        ),
        tried => eprintln!("smallest failing scenario found (attempts: {tried})"),
    }
    match &options.out {
        None => print!("{}", smallest.scenario),
        Some(path) => drop(save_scenario_file(path, &smallest.scenario)?),
    }
    Ok(Verdict::Pass)
}

fn check_out_file(options: &ShrinkArgs) -> CommandResult {
    let Some(path) = options.out.as_deref().filter(|it| !is_replaceable(it)) else { return Ok(()) };
    Err(bad_input_error(format!(
        "--out {} would overwrite a file that you wrote or edited. Choose another path, or remove \
         the file",
        path.display()
    )))
}

//! Shrinks a failing scenario with [`super::shrink`], under a time limit. Each candidate runs in a worker process.
//!
//! If time runs out, or on SIGINT or SIGTERM, the result is the smallest failing scenario found so far.

use std::{io, time::Duration};

use simulator::determinism::real_monotonic_time;

use super::{
    FuzzRunResult,
    shrink::shrink,
    truncate::truncated_scenarios,
    worker::{FuzzWorkerTask, Worker, WorkerTaskResult},
};
use crate::{scenario::Scenario, stop_signal};

#[derive(Clone, Debug)]
pub(crate) struct ShrinkLimits {
    /// The maximum number of candidate scenarios to run.
    pub tries: u32,
    /// The wall-clock time limit for all candidates together.
    pub time: Duration,
    /// The wall-clock timeout after which a single run counts as hung.
    pub run: Duration,
}

#[derive(Clone, Debug)]
pub(crate) struct SmallestFailingScenario {
    pub scenario: Scenario,
    /// The result of running the shrunk `scenario`, or `None` if shrinking found nothing smaller that fails.
    pub answer: Option<WorkerTaskResult>,
    /// The number of candidate scenarios that were run.
    pub tried: u32,
}

/// Searches for a smaller version of `scenario` that still fails with the same symptom and cause as `failed`. Before
/// each attempt, calls `on_progress` with the number of attempts and the smallest failing scenario so far.
///
/// # Errors
///
/// Fails if a worker process cannot be spawned.
pub(crate) fn shrink_with_limits(
    scenario: &Scenario,
    failed: &FuzzRunResult,
    limits: &ShrinkLimits,
    worker_args: &[String],
    on_progress: &mut dyn FnMut(u32, &Scenario),
) -> io::Result<SmallestFailingScenario> {
    let until = real_monotonic_time() + limits.time;
    let is_over =
        || real_monotonic_time() >= until || stop_signal::received_stop_signal().is_some();
    let (mut worker, mut spawn_error) = (None, None);
    let (mut answer, mut tried, mut smallest) = (None, 0, scenario.clone());
    let mut fails = |candidate: &Scenario| {
        if is_over() || tried >= limits.tries || spawn_error.is_some() {
            return false;
        }
        let running = worker.take().map_or_else(|| Worker::spawn(worker_args), Ok);
        let Ok(mut running) = running.map_err(|error| spawn_error = Some(error)) else {
            return false;
        };
        tried += 1;
        on_progress(tried, &smallest);
        let scenario = Some(candidate.to_string());
        let task = FuzzWorkerTask { scenario, ..FuzzWorkerTask::from_seed(failed.seed) };
        // A candidate that hangs or crashes its worker is a different failure.
        let Ok(now) = running.run_task(&task, limits.run, is_over) else { return false };
        worker = Some(running);
        let fails = now.attempt.symptom == failed.symptom && now.attempt.cause == failed.cause;
        if fails {
            answer = Some(now);
            smallest = candidate.clone();
        }
        fails
    };
    let mut endings = failed.broken.into_iter().flat_map(|at| truncated_scenarios(scenario, at));
    let cut = endings.find(|ending| fails(ending));
    let scenario = shrink(cut.as_ref().unwrap_or(scenario), limits.tries, &mut fails).scenario;
    spawn_error.map_or(Ok(SmallestFailingScenario { scenario, answer, tried }), Err)
}

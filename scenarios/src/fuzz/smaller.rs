//! Making a failure small while there is time.
//!
//! Owns: what a search for something smaller may take, and the process that it runs in.
//! Always holds: it ends when its time is up or somebody wants this program to end, with the
//! smallest that it has found by then.
//! Deliberately does not know: what can be left out of a scenario (see [`super::shrink`]).

use std::{io, time::Duration};

use simulator::determinism::wall_time;

use super::{
    Attempt,
    cut::endings,
    shrink::shrink,
    worker::{Answer, Task, Worker},
};
use crate::{scenario::Scenario, stop_signal};

/// What a search may take.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Smaller scenarios to try.
    pub tries: u32,
    /// Time on the wall for all of them.
    pub time: Duration,
    /// Time on the wall after which a run is held to hang.
    pub run: Duration,
}

/// The smallest scenario that was found.
#[derive(Clone, Debug)]
pub struct Smallest {
    pub scenario: Scenario,
    /// What came of it; none where nothing smaller fails.
    pub answer: Option<Answer>,
    /// How many were tried.
    pub tried: u32,
}

/// Makes a scenario smaller that fails like this; `tell` hears how many were tried, and which is the
/// smallest by then.
///
/// # Errors
/// When no process can be started.
pub fn make_smaller(
    scenario: &Scenario,
    failed: &Attempt,
    limits: &Limits,
    arguments: &[String],
    tell: &mut dyn FnMut(u32, &Scenario),
) -> io::Result<Smallest> {
    let until = wall_time() + limits.time;
    let is_over = || wall_time() >= until || stop_signal::received().is_some();
    let (mut worker, mut trouble) = (None, None);
    let (mut answer, mut tried, mut smallest) = (None, 0, scenario.clone());
    let mut fails = |candidate: &Scenario| {
        if is_over() || tried >= limits.tries || trouble.is_some() {
            return false;
        }
        let hired = worker.take().map_or_else(|| Worker::hire(arguments), Ok);
        let mut hired = match hired {
            Ok(hired) => hired,
            Err(error) => {
                trouble = Some(error);
                return false;
            }
        };
        tried += 1;
        tell(tried, &smallest);
        let scenario = Some(candidate.to_string());
        let task = Task { scenario, ..Task::made_up(failed.seed) };
        // One that hangs or takes its process with it fails in another way.
        let Ok(now) = hired.ask(&task, limits.run, is_over) else { return false };
        worker = Some(hired);
        let fails = now.attempt.symptom == failed.symptom && now.attempt.cause == failed.cause;
        if fails {
            answer = Some(now);
            smallest = candidate.clone();
        }
        fails
    };
    let mut endings = failed.broken.into_iter().flat_map(|at| endings(scenario, at));
    let cut = endings.find(|ending| fails(ending));
    let scenario = shrink(cut.as_ref().unwrap_or(scenario), limits.tries, &mut fails).scenario;
    trouble.map_or(Ok(Smallest { scenario, answer, tried }), Err)
}

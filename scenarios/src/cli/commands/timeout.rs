//! Runs a simulation with a wall-clock timeout.
//!
//! The call returns when the timeout expires. The simulation's thread then stops at its next event; if there is none,
//! the thread leaks until the program exits.

use std::{
    panic::resume_unwind,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use chaos::world::WorldSetupError;
use simulator::determinism::real_monotonic_time;

use crate::{
    report::run::{EventSink, RunEvent, RunOutcomeWithTrace, RunRequest},
    scenario::Span,
    worlds::sim,
};

/// Like [`sim::run`], but reports a crash if the run takes longer than `limit` in wall-clock time.
pub(super) fn run_with_timeout(
    limit: Span,
    request: RunRequest,
    on_event: EventSink<'_>,
) -> Result<RunOutcomeWithTrace, WorldSetupError> {
    let (sender, receiver) = mpsc::channel();
    let running = thread::spawn(move || {
        // After a timeout, stop with `resume_unwind`: unlike `panic!`, it prints nothing.
        sim::run(&request, &mut |event| {
            sender.send(event).unwrap_or_else(|_| resume_unwind(Box::new(())))
        })
    });
    let (end, mut reached) = (real_monotonic_time() + limit.duration(), Duration::ZERO);
    while let Some(left) = end.checked_sub(real_monotonic_time()) {
        match receiver.recv_timeout(left) {
            Ok(event) => {
                if let RunEvent::Looked(snapshot) = &event {
                    reached = snapshot.at;
                }
                on_event(event);
            }
            Err(RecvTimeoutError::Timeout) => break,
            Err(RecvTimeoutError::Disconnected) => {
                return running.join().unwrap_or_else(|panic| resume_unwind(panic));
            }
        }
    }
    let why =
        format!("the run did not finish within {limit} of wall-clock time. Increase --timeout");
    Ok(RunOutcomeWithTrace::from_crash(why, reached))
}

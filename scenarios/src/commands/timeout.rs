//! A simulation with a limit on the wall.
//!
//! Owns: giving up on it.
//! Always holds: the caller goes on in time. The simulation ends at its next event; one that has none any more keeps its
//! thread until the program ends.

use std::{
    panic::resume_unwind,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use simulator::determinism::wall_time;

use crate::{
    run::{Event, Ran, Request, Tell},
    scenario::Span,
    world::CannotBegin,
    worlds::sim,
};

/// Runs it as [`sim::run`] does; one that takes too long has crashed.
pub(super) fn within(limit: Span, request: Request, tell: Tell<'_>) -> Result<Ran, CannotBegin> {
    let (told, heard) = mpsc::channel();
    let running = thread::spawn(move || {
        // Unlike a panic, this prints nothing.
        sim::run(&request, &mut |event| {
            told.send(event).unwrap_or_else(|_| resume_unwind(Box::new(())))
        })
    });
    let (end, mut reached) = (wall_time() + limit.duration(), Duration::ZERO);
    while let Some(left) = end.checked_sub(wall_time()) {
        match heard.recv_timeout(left) {
            Ok(event) => {
                if let Event::Looked(snapshot) = &event {
                    reached = snapshot.at;
                }
                tell(event);
            }
            Err(RecvTimeoutError::Timeout) => break,
            Err(RecvTimeoutError::Disconnected) => {
                return running.join().unwrap_or_else(|panic| resume_unwind(panic));
            }
        }
    }
    let why = format!("the run did not end within {limit} on the wall; --timeout gives it more");
    Ok(Ran::crashed(why, reached))
}

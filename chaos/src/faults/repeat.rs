//! Repeats an action for as long as a fault lasts.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use crate::world::{ActiveFault, WorldResult};

pub(super) const REPEAT_INTERVAL: Duration = Duration::from_millis(500);

/// Repeats `action` in a background task until the fault ends, with a pause of [`REPEAT_INTERVAL`] between runs.
pub(super) fn repeat_during_fault<F>(
    fault: &ActiveFault,
    action: impl Fn() -> F + Send + Sync + 'static,
) -> WorldResult
where
    F: Future<Output = ()> + Send + 'static,
{
    let over = Arc::new(AtomicBool::new(false));
    let is_over = Arc::clone(&over);
    fault.add_undo(move || over.store(true, Relaxed));
    // In a simulation, the task runs on the user's host.
    fault.world.spawn(Box::pin(async move {
        while !is_over.load(Relaxed) {
            action().await;
            tokio::time::sleep(REPEAT_INTERVAL).await;
        }
    }));
    Ok(())
}

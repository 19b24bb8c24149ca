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
    it: &ActiveFault,
    action: impl Fn() -> F + Send + Sync + 'static,
) -> WorldResult
where
    F: Future<Output = ()> + Send + 'static,
{
    let over = Arc::new(AtomicBool::new(false));
    let is_over = Arc::clone(&over);
    it.add_undo(move || over.store(true, Relaxed));
    // In a simulation, the task runs on the user's host.
    it.world.spawn(Box::pin(async move {
        while !is_over.load(Relaxed) {
            action().await;
            tokio::time::sleep(REPEAT_INTERVAL).await;
        }
    }));
    Ok(())
}

//! Names the runs that SIGINT or SIGTERM cuts short.

use std::sync::Once;

use parking_lot::Mutex;

use crate::{
    report::{RunParameters, run::WorldKind},
    stop_signal::{install_stop_signal_handlers, received_stop_signal},
};

static RUNS_IN_PROGRESS: Mutex<Vec<RunParameters>> = Mutex::new(Vec::new());

/// Marks a run as being in progress, until it is dropped.
pub(super) struct RunInProgress(RunParameters);

impl RunInProgress {
    /// Returns `None` for the `kube` world, which handles signals itself because it has to clean up.
    pub(super) fn new(world: WorldKind, run: &RunParameters) -> Option<Self> {
        static HANDLERS: Once = Once::new();
        (world != WorldKind::Kube).then(|| {
            // Without the handlers, a signal still ends the process.
            HANDLERS.call_once(|| drop(install_stop_signal_handlers()));
            RUNS_IN_PROGRESS.lock().push(run.clone());
            Self(run.clone())
        })
    }

    /// If a stop signal has arrived, names every run in progress and exits. Earlier results are already on disk.
    pub(super) fn exit_if_interrupted(&self) {
        let Some(signal) = received_stop_signal() else { return };
        let runs = RUNS_IN_PROGRESS.lock();
        for RunParameters { scenario, seed, reproduce, .. } in runs.iter() {
            eprintln!(
                "\nSTOPPED  by {signal} during {scenario}, seed {seed}\nreproduce: {reproduce}"
            );
        }
        std::process::exit(signal.exit_code().into());
    }
}

impl Drop for RunInProgress {
    fn drop(&mut self) {
        RUNS_IN_PROGRESS.lock().retain(|it| *it != self.0);
    }
}

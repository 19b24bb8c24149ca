//! Runs a playground on a thread of its own.

use std::{
    io,
    net::Ipv4Addr,
    path::Path,
    thread::{self, JoinHandle},
    time::Duration,
};

use simulator::{
    determinism::prepare_process,
    serve::{PlaygroundOptions, run_playground_until_stopped},
};
use tokio::{runtime::Builder, sync::oneshot, time::sleep};

use crate::Outcome;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Dropping it also stops the playground.
pub(crate) struct Playground {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<Outcome>,
}

impl Playground {
    /// Returns once the playground has written `kubeconfig`.
    pub(crate) async fn start(kubeconfig: &Path) -> Outcome<Self> {
        // The playground uses `ahash`, which the simulations in this process need to seed first.
        prepare_process().expect("ahash is still unused");
        let options = PlaygroundOptions {
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            kubeconfig: kubeconfig.to_owned(),
        };
        let (stop, stopped) = oneshot::channel();
        let serve = move || {
            let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
            let stopped = async { stopped.await.unwrap_or(()) };
            let served =
                runtime.block_on(run_playground_until_stopped(&options, &mut io::sink(), stopped));
            served.map_err(|error| format!("the playground failed: {error}"))
        };
        let thread = thread::spawn(serve);
        let playground = Self { stop, thread };
        while !kubeconfig.metadata().is_ok_and(|it| it.len() > 0) {
            if playground.thread.is_finished() {
                return playground.stop().and(Err("the playground stopped early".to_owned()));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(playground)
    }

    pub(crate) fn stop(self) -> Outcome {
        drop(self.stop);
        self.thread.join().unwrap_or_else(|_| Err("the playground panicked".to_owned()))
    }
}

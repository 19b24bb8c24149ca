//! Runs the simulated network in real time, so that real programs can take part.
//!
//! Every simulated fault still works. Runs are not reproducible: the seed fixes random choices, but not event order.

use std::io;

use jiff::Timestamp;
use tokio::runtime::Builder;

use crate::{
    SimNet,
    clock::Clock,
    determinism::{Simulation, SimulationOptions},
    trace::Trace,
};

/// Runs `body` with a simulated network on the current thread, in real time and with real sockets available.
///
/// # Errors
/// If the tokio runtime cannot be created.
pub fn run_in_real_time<T>(seed: u64, body: impl AsyncFnOnce(Simulation) -> T) -> io::Result<T> {
    let SimulationOptions { seed, net, keep_lines } = SimulationOptions::new(seed);
    let installed = SimNetUninstallGuard(SimNet::new(net));
    let net = installed.0.clone();
    let mut builder = Builder::new_current_thread();
    #[cfg(tokio_unstable)]
    net.add_task_hooks(
        builder.unhandled_panic(tokio::runtime::UnhandledPanic::ShutdownRuntime),
        || (),
    );
    let runtime = builder.enable_all().build()?;
    Ok(runtime.block_on(async {
        #[expect(clippy::disallowed_methods, reason = "real time starts at the current time")]
        let clock = Clock::starting_at(Timestamp::now());
        let trace = Trace::new(clock, keep_lines);
        net.install(seed.stream("net"), trace.clone());
        body(Simulation { seed, net, clock, trace }).await
    }))
}

/// A guard that uninstalls this thread's simulated network when dropped, even during a panic. The guard must outlive
/// the tokio runtime, whose tasks use the network.
struct SimNetUninstallGuard(SimNet);

impl Drop for SimNetUninstallGuard {
    fn drop(&mut self) {
        self.0.uninstall();
    }
}

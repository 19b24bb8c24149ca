//! The simulated network on the clock on the wall, for worlds in which real programs take part.
//!
//! Always holds: every fault of a simulation is there; the seed decides what is drawn, not the order of events.

use std::io;

use jiff::Timestamp;
use tokio::runtime::Builder;

use crate::{
    SimNet,
    clock::Clock,
    determinism::{Simulation, SimulationOptions},
    trace::Trace,
};

/// Runs `body` as a simulation does, but on this thread, in real time and with real sockets at hand.
///
/// # Errors
/// When the system refuses a runtime.
pub fn in_real_time<T>(seed: u64, body: impl AsyncFnOnce(Simulation) -> T) -> io::Result<T> {
    let SimulationOptions { seed, net, keep_lines } = SimulationOptions::new(seed);
    let installed = Installed(SimNet::new(net));
    let net = installed.0.clone();
    let mut builder = Builder::new_current_thread();
    #[cfg(tokio_unstable)]
    net.watch_tasks(
        builder.unhandled_panic(tokio::runtime::UnhandledPanic::ShutdownRuntime),
        || (),
    );
    let runtime = builder.enable_all().build()?;
    Ok(runtime.block_on(async {
        #[expect(clippy::disallowed_methods, reason = "a world in real time begins now")]
        let clock = Clock::starting_at(Timestamp::now());
        let trace = Trace::new(clock, keep_lines);
        net.install(seed.stream("net"), trace.clone());
        body(Simulation { seed, net, clock, trace }).await
    }))
}

/// Leaves the thread to the next network once the runtime is gone, also after a panic.
struct Installed(SimNet);

impl Drop for Installed {
    fn drop(&mut self) {
        self.0.uninstall();
    }
}

//! Runs the simulated network with real sockets beside it, so that real programs can take part.
//!
//! Every simulated fault still works. Runs are not reproducible: the seed fixes random choices, but not event order.

use std::{
    io,
    sync::{Arc, OnceLock},
};

use jiff::Timestamp;
use tokio::runtime::Builder;

use crate::{
    SimNet,
    clock::Clock,
    determinism::{Simulation, SimulationOptions, override_wall_clock},
    trace::Trace,
};

/// Runs `body` with a simulated network on the current thread, in real time and with real sockets available.
///
/// # Errors
/// If the tokio runtime cannot be created.
pub fn run_in_real_time<T>(seed: u64, body: impl AsyncFnOnce(Simulation) -> T) -> io::Result<T> {
    let mut builder = Builder::new_current_thread();
    let open = OpenSimulation::new(seed, &mut builder);
    let runtime = builder.enable_all().build()?;
    #[expect(clippy::disallowed_methods, reason = "real time starts at the current time")]
    Ok(runtime.block_on(async { body(open.start(Timestamp::now())).await }))
}

/// A simulation for a runtime that the caller builds. It must outlive that runtime, whose tasks use the network.
pub struct OpenSimulation {
    options: SimulationOptions,
    net: SimNet,
    virtual_clock: Arc<OnceLock<Clock>>,
}

impl OpenSimulation {
    /// Creates the simulation, and adds its hooks to `builder`, which must be for the current thread.
    pub fn new(seed: u64, builder: &mut Builder) -> Self {
        let options = SimulationOptions::new(seed);
        let (net, virtual_clock) = (SimNet::new(options.net), Arc::<OnceLock<Clock>>::default());
        let clock = Arc::clone(&virtual_clock);
        let follow_clock = move || {
            override_wall_clock(clock.get().map(|it| it.now().as_duration().unsigned_abs()))
        };
        #[cfg(tokio_unstable)]
        net.add_task_hooks(
            builder.unhandled_panic(tokio::runtime::UnhandledPanic::ShutdownRuntime),
            follow_clock,
        );
        #[cfg(not(tokio_unstable))]
        let _ = (builder, follow_clock);
        Self { options, net, virtual_clock }
    }

    /// Starts the simulation inside a runtime whose clock is paused. This thread's wall clock then follows it from
    /// `now`, because TLS checks certificates against that clock.
    #[must_use]
    pub fn start_in_virtual_time(&self, now: Timestamp) -> Simulation {
        let simulation = self.start(now);
        self.virtual_clock.get_or_init(|| simulation.clock);
        simulation
    }

    fn start(&self, now: Timestamp) -> Simulation {
        let (seed, clock) = (self.options.seed, Clock::starting_at(now));
        let trace = Trace::new(clock, self.options.keep_lines);
        self.net.install(seed.stream("net"), trace.clone());
        Simulation { seed, net: self.net.clone(), clock, trace }
    }
}

impl Drop for OpenSimulation {
    fn drop(&mut self) {
        self.net.uninstall();
        override_wall_clock(None);
    }
}

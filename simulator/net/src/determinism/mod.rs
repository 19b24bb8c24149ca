//! Deterministic simulation: runs async code with scheduling, clocks and entropy derived from one seed.
//!
//! Invariants: the same seed gives the same trace (event log), in any process. A simulation that cannot guarantee this
//! fails to start.
//!
//! The simulation controls these sources of nondeterminism:
//! - `getrandom` seeds `rand` and std's `HashMap`, whose order decides the order in which kube polls reconciles.
//! - ahash's random source and process-wide keys decide the order of kube's reflector store.
//! - `clock_gettime` gives the system time to kube's event recorder, hyper and h2.
//! - fastrand decides the jitter of kube's watcher backoff.
//! - tokio's RNG picks the branch in a `select!` without `biased`.
//!
//! Tokio's task IDs are not controlled, and differ between runs in one process. They affect the order in which tasks
//! are dropped when a runtime shuts down. All hosts share one runtime, which shuts down after the trace is complete.

mod interpose;
mod process;
mod seed;

use std::{panic::resume_unwind, thread, time::Duration};

use jiff::Timestamp;
use tokio::runtime::{Builder, RngSeed, Runtime, UnhandledPanic};

pub(crate) use interpose::override_wall_clock;
pub use process::run_with_fixed_entropy;
pub use seed::Seed;

use crate::{SimNet, SimNetOptions, clock::Clock, trace::Trace};

/// The start time of every simulation, 2026-01-01T00:00:00Z, as an offset from the Unix epoch.
const SIMULATION_EPOCH: Duration = Duration::from_secs(1_767_225_600);

#[derive(Debug, thiserror::Error)]
pub enum NotDeterministic {
    /// The program was built without `--cfg tokio_unstable`.
    #[error(
        "start a simulation: the program was built without `--cfg tokio_unstable`. Add that flag \
         to RUSTFLAGS and rebuild. Or unset RUSTFLAGS, so that cargo takes the flag from the \
         repository's .cargo/config.toml"
    )]
    TokioUnstable,
    /// ahash was used before its random source could be replaced.
    #[error(
        "start a simulation: the `ahash` crate was used before the simulator could seed it. Call \
         simulator::determinism::prepare_process() first thing in main()"
    )]
    Ahash,
    /// std bypasses the `getrandom` override and gets entropy from the kernel.
    #[error(
        "start a simulation: this build does not let the simulator control randomness by \
         overriding `getrandom`. Build for a Linux target that links glibc dynamically, such as \
         x86_64-unknown-linux-gnu"
    )]
    Entropy,
    /// std bypasses the `clock_gettime` override and reads the kernel's clock.
    #[error(
        "start a simulation: this build does not let the simulator control time by overriding \
         `clock_gettime`. Build for a Linux target that links glibc dynamically, such as \
         x86_64-unknown-linux-gnu"
    )]
    ClockGettime,
    /// The simulation's thread or tokio runtime could not be created.
    #[error("start a simulation: cannot create the simulation's thread or tokio runtime")]
    Thread(#[source] std::io::Error),
}

#[derive(Clone, Copy, Debug)]
pub struct SimulationOptions {
    pub seed: Seed,
    pub net: SimNetOptions,
    /// The number of trace (event log) lines to keep in memory. Discarded lines still count towards the trace's hash.
    pub keep_lines: usize,
}

impl SimulationOptions {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { seed: Seed(seed), net: SimNetOptions::default(), keep_lines: 100_000 }
    }
}

#[derive(Clone)]
pub struct Simulation {
    /// The root seed. Use [`Seed::stream`] to get an RNG from it.
    pub seed: Seed,
    pub net: SimNet,
    /// The simulated wall clock, starting at 2026-01-01T00:00:00Z.
    pub clock: Clock,
    /// The log of all requests, faults and state changes.
    pub trace: Trace,
}

/// Makes the process-wide hash keys of the `ahash` crate deterministic. This works only before the first use of
/// `ahash`, so call it at the start of `main`. [`simulate`] calls it too, but that may be too late.
///
/// # Errors
/// [`NotDeterministic::Ahash`] if ahash was already used.
pub fn prepare_process() -> Result<(), NotDeterministic> {
    process::seed_ahash()
}

/// Returns the kernel's monotonic time, even inside a simulation. Use it only to report how long a run took.
#[must_use]
pub fn real_monotonic_time() -> Duration {
    interpose::read_kernel_clock()
}

/// Runs `body` in a deterministic simulation with the default options.
///
/// # Errors
/// If determinism cannot be guaranteed.
///
/// # Panics
/// If `body` or any task that it spawned panics.
pub fn simulate<T: Send>(
    seed: u64,
    body: impl AsyncFnOnce(Simulation) -> T + Send,
) -> Result<T, NotDeterministic> {
    simulate_with(SimulationOptions::new(seed), body)
}

/// Runs `body` in a deterministic simulation, with simulated clocks and seeded randomness. The simulation gets a new
/// thread and a tokio runtime with a paused clock. `body` does not belong to any simulated host.
///
/// # Errors
/// If determinism cannot be guaranteed; see [`NotDeterministic`].
///
/// # Panics
/// If `body` or any task that it spawned panics.
pub fn simulate_with<T: Send>(
    options: SimulationOptions,
    body: impl AsyncFnOnce(Simulation) -> T + Send,
) -> Result<T, NotDeterministic> {
    prepare_process()?;
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name(format!("simulation {}", options.seed))
            .stack_size(8 << 20)
            .spawn_scoped(scope, || run_on_current_thread(options, body))
            .map_err(NotDeterministic::Thread)?;
        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

fn run_on_current_thread<T>(
    options: SimulationOptions,
    body: impl AsyncFnOnce(Simulation) -> T,
) -> Result<T, NotDeterministic> {
    process::init_simulation_thread(options.seed, SIMULATION_EPOCH)?;
    let net = SimNet::new(options.net);
    let runtime = build_runtime(options.seed, &net)?;
    let result = runtime.block_on(async {
        let clock = Clock::starting_at(Timestamp::UNIX_EPOCH + SIMULATION_EPOCH);
        let trace = Trace::new(clock, options.keep_lines);
        net.install(options.seed.stream("net"), trace.clone());
        body(Simulation { seed: options.seed, net: net.clone(), clock, trace }).await
    });
    drop(runtime);
    net.uninstall();
    Ok(result)
}

#[cfg(tokio_unstable)]
fn build_runtime(seed: Seed, net: &SimNet) -> Result<Runtime, NotDeterministic> {
    let mut builder = Builder::new_current_thread();
    builder
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.derive("tokio").0.to_le_bytes()))
        // A panic in a spawned task would otherwise end only that task, and the run would go on.
        .unhandled_panic(UnhandledPanic::ShutdownRuntime);
    let start = tokio::time::Instant::now();
    let follow_tokio_clock =
        move || interpose::set_simulated_time(SIMULATION_EPOCH + start.elapsed());
    net.add_task_hooks(&mut builder, follow_tokio_clock);
    builder.build().map_err(NotDeterministic::Thread)
}

#[cfg(not(tokio_unstable))]
fn build_runtime(_: Seed, _: &SimNet) -> Result<Runtime, NotDeterministic> {
    Err(NotDeterministic::TokioUnstable)
}

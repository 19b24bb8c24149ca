//! Prepares the process and its threads for deterministic simulation. Seeds the `ahash` crate, and checks that the
//! simulator intercepts libc's `getrandom` and `clock_gettime`.
//!
//! Invariants: after [`init_simulation_thread`] succeeds, libc returns only simulated entropy and simulated time on
//! that thread, to every library.

use std::{
    cell::Cell,
    collections::hash_map::RandomState,
    hash::BuildHasher,
    panic::resume_unwind,
    sync::OnceLock,
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use super::{NotDeterministic, Seed, interpose};

thread_local! {
    /// The next ahash seed for this thread, or `None` outside a simulation.
    static NEXT_AHASH_SEED: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Supplies the seeds for `ahash` hashers. Seeds are deterministic on a simulation thread, and random on other threads.
struct AhashSeedSource;

impl ahash::random_state::RandomSource for AhashSeedSource {
    fn gen_hasher_seed(&self) -> usize {
        match NEXT_AHASH_SEED.get() {
            Some(drawn) => {
                NEXT_AHASH_SEED.set(Some(drawn.wrapping_add(0x9E37_79B9)));
                drawn
            }
            None => usize::try_from(RandomState::new().hash_one(0_u64)).unwrap_or_default(),
        }
    }
}

pub(super) fn seed_ahash() -> Result<(), NotDeterministic> {
    static IS_AHASH_SEEDED: OnceLock<bool> = OnceLock::new();
    let in_time = IS_AHASH_SEEDED.get_or_init(|| {
        let set = ahash::random_state::set_random_source(AhashSeedSource).is_ok();
        // The first `RandomState` initializes ahash's process-wide keys, so create it with fixed entropy.
        let sealed = thread::spawn(|| {
            interpose::enable_simulation_on_thread(0, Duration::ZERO);
            let _sealed = ahash::RandomState::new();
        });
        set && sealed.join().is_ok()
    });
    if *in_time { Ok(()) } else { Err(NotDeterministic::Ahash) }
}

/// Runs `init` on a separate thread with a fixed random seed. Use it for initialization that happens once per process.
///
/// If `init` ran inside the first simulation, it would consume some of that simulation's random numbers. Later
/// simulations skip `init`, so they would behave differently despite having the same seed.
pub fn run_with_fixed_entropy<T: Send>(init: impl FnOnce() -> T + Send) -> T {
    let alone = || {
        interpose::enable_simulation_on_thread(0, Duration::ZERO);
        NEXT_AHASH_SEED.set(Some(0));
        init()
    };
    let result = thread::scope(|scope| scope.spawn(alone).join());
    result.unwrap_or_else(|panic| resume_unwind(panic))
}

/// Switches this thread to simulated entropy and clocks. Call it on a new thread. On an older thread, a library may
/// already have seeded a thread-local RNG from real entropy.
pub(super) fn init_simulation_thread(seed: Seed, epoch: Duration) -> Result<(), NotDeterministic> {
    if cfg!(not(tokio_unstable)) {
        return Err(NotDeterministic::TokioUnstable);
    }
    interpose::enable_simulation_on_thread(seed.derive("entropy").0, epoch);
    NEXT_AHASH_SEED.set(Some(0));
    fastrand::seed(seed.derive("fastrand").0);
    let before = interpose::getrandom_call_count();
    let _keys = RandomState::new();
    if interpose::getrandom_call_count() == before {
        return Err(NotDeterministic::Entropy);
    }
    #[expect(clippy::disallowed_methods, reason = "verifies that the system clock is simulated")]
    let seen = SystemTime::now().duration_since(UNIX_EPOCH);
    if !seen.is_ok_and(|seen| seen == epoch) {
        return Err(NotDeterministic::ClockGettime);
    }
    Ok(())
}

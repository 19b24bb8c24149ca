//! Overrides libc's `getrandom`, `syscall` and `clock_gettime` to simulate entropy and time.
//!
//! Only threads that called [`enable_simulation_on_thread`] are affected; all others get the kernel's results.
//!
//! The overrides apply to everything that calls libc, such as std, `rand` and `jiff`, because the dynamic linker
//! prefers the executable's symbols to those in libc.so.
//!
//! `syscall` is overridden because the getrandom 0.2 crate uses it to get random bytes. The `ring` crate needs those
//! bytes for keys and signatures.

#![expect(
    unsafe_code,
    reason = "the only way to control entropy and clocks in unmodified libraries"
)]

use std::{cell::Cell, mem::MaybeUninit, slice, time::Duration};

use libc::c_long;

thread_local! {
    static RNG_STATE: Cell<Option<u64>> = const { Cell::new(None) };
    static SIMULATED_NOW: Cell<Option<Duration>> = const { Cell::new(None) };
    static WALL_CLOCK: Cell<Option<Duration>> = const { Cell::new(None) };
    static GETRANDOM_CALLS: Cell<u64> = const { Cell::new(0) };
}

/// Turns on simulation for this thread: `getrandom` returns bytes derived from `seed`, and the clocks read `now`.
pub(super) fn enable_simulation_on_thread(seed: u64, now: Duration) {
    RNG_STATE.set(Some(seed));
    SIMULATED_NOW.set(Some(now));
}

/// Sets this thread's simulated time. Does nothing unless the thread called [`enable_simulation_on_thread`].
pub(super) fn set_simulated_time(now: Duration) {
    if SIMULATED_NOW.get().is_some() {
        SIMULATED_NOW.set(Some(now));
    }
}

/// Sets only the wall clock of this thread, or returns it to the kernel.
pub(crate) fn override_wall_clock(now: Option<Duration>) {
    WALL_CLOCK.set(now);
}

/// Returns the number of `getrandom` calls on this thread since [`enable_simulation_on_thread`].
pub(super) fn getrandom_call_count() -> u64 {
    GETRANDOM_CALLS.get()
}

/// Reads the kernel's monotonic clock, even on a simulation thread.
pub(super) fn read_kernel_clock() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer refers to a live `timespec`, which is all that the kernel writes.
    unsafe { libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_MONOTONIC, &raw mut time) };
    Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// Advances `state` and returns the next number of the SplitMix64 generator. All simulated randomness derives from it.
pub(super) fn next_splitmix64(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let mut mixed = *state;
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ (mixed >> 31)
}

/// Replaces libc's `getrandom`: returns seeded bytes on a simulation thread, and makes the system call elsewhere.
///
/// # Safety
/// `buffer` must be valid for writes of `length` bytes.
#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn getrandom(
    buffer: *mut libc::c_void,
    length: libc::size_t,
    flags: libc::c_uint,
) -> libc::ssize_t {
    // Thread-locals are unavailable during thread teardown; fall back to the kernel then.
    let Some(mut state) = RNG_STATE.try_with(Cell::get).ok().flatten() else {
        // SAFETY: the caller guarantees that `buffer` is valid for writes of `length` bytes.
        return unsafe {
            libc::syscall(libc::SYS_getrandom, buffer, length, flags) as libc::ssize_t
        };
    };
    // SAFETY: the caller promises `length` writable bytes, and u8 needs no alignment.
    let bytes = unsafe { slice::from_raw_parts_mut(buffer.cast::<MaybeUninit<u8>>(), length) };
    for chunk in bytes.chunks_mut(8) {
        let drawn = next_splitmix64(&mut state).to_le_bytes();
        for (byte, drawn) in chunk.iter_mut().zip(drawn) {
            byte.write(drawn);
        }
    }
    RNG_STATE.set(Some(state));
    GETRANDOM_CALLS.set(GETRANDOM_CALLS.get() + 1);
    length.cast_signed()
}

type SyscallFn =
    unsafe extern "C" fn(c_long, c_long, c_long, c_long, c_long, c_long, c_long) -> c_long;

/// Makes a system call on x86-64 and returns its result or a negated errno.
///
/// Uses inline assembly because this module overrides libc's `syscall`. In a statically linked program, the override
/// replaces libc's function entirely, so there is nothing to forward the call to.
#[cfg(target_arch = "x86_64")]
unsafe fn raw_syscall([number, a, b, c, d, e, f]: [c_long; 7]) -> c_long {
    let result;
    // SAFETY: the caller guarantees valid arguments, and `syscall` clobbers only the listed registers.
    unsafe {
        std::arch::asm!(
            "syscall",
            inlateout("rax") number => result,
            in("rdi") a,
            in("rsi") b,
            in("rdx") c,
            in("r10") d,
            in("r8") e,
            in("r9") f,
            lateout("rcx") _,
            lateout("r11") _,
            options(nostack),
        );
    }
    result
}

/// Makes a raw system call on AArch64 and returns its result or a negated errno.
#[cfg(target_arch = "aarch64")]
unsafe fn raw_syscall([number, a, b, c, d, e, f]: [c_long; 7]) -> c_long {
    let result;
    // SAFETY: the caller guarantees valid arguments, and `svc` clobbers only `x0`.
    unsafe {
        std::arch::asm!(
            "svc 0",
            in("x8") number,
            inlateout("x0") a => result,
            in("x1") b,
            in("x2") c,
            in("x3") d,
            in("x4") e,
            in("x5") f,
            options(nostack),
        );
    }
    result
}

/// The largest errno. A raw system call signals an error with a result in `-MAX_ERRNO..0`.
const MAX_ERRNO: c_long = 4095;

/// Replaces libc's `syscall`: `SYS_getrandom` on a simulation thread gets seeded bytes, and every other call goes to
/// the kernel.
///
/// # Safety
/// The arguments must be valid for the system call `number`.
#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    let is_simulated = || RNG_STATE.try_with(Cell::get).ok().flatten().is_some();
    if number == libc::SYS_getrandom && is_simulated() {
        // SAFETY: the caller guarantees valid `SYS_getrandom` arguments, which `getrandom` takes in the same order.
        return unsafe { getrandom(a as *mut libc::c_void, b as libc::size_t, c as libc::c_uint) }
            as c_long;
    }
    // SAFETY: the caller guarantees valid arguments for this system call.
    let result = unsafe { raw_syscall([number, a, b, c, d, e, f]) };
    if !(-MAX_ERRNO..0).contains(&result) {
        return result;
    }
    // SAFETY: `__errno_location` returns a valid pointer to this thread's errno.
    unsafe { *libc::__errno_location() = libc::c_int::try_from(-result).unwrap_or_default() };
    -1
}

/// Replaces libc's `clock_gettime`. On a thread that runs a simulation, returns simulated time. On any other thread,
/// returns the kernel's time. Clocks that measure CPU time are always read from the kernel.
///
/// # Safety
/// `time` must be valid for writes.
#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn clock_gettime(
    clock: libc::clockid_t,
    time: *mut libc::timespec,
) -> libc::c_int {
    let of_cpu = clock == libc::CLOCK_THREAD_CPUTIME_ID || clock == libc::CLOCK_PROCESS_CPUTIME_ID;
    let wall = || WALL_CLOCK.try_with(Cell::get).ok()?.filter(|_| clock == libc::CLOCK_REALTIME);
    match SIMULATED_NOW.try_with(Cell::get).ok().flatten().or_else(wall) {
        Some(now) if !of_cpu => {
            let tv_sec = libc::time_t::try_from(now.as_secs()).unwrap_or(libc::time_t::MAX);
            let tv_nsec = libc::c_long::from(now.subsec_nanos().cast_signed());
            // SAFETY: the caller promises that `time` can be written.
            unsafe { time.write(libc::timespec { tv_sec, tv_nsec }) };
            0
        }
        // SAFETY: the caller guarantees that `time` is valid for writes.
        _ => unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) as libc::c_int },
    }
}

#[used]
static KEEP_LIBC_OVERRIDES_LINKED: (
    unsafe extern "C" fn(*mut libc::c_void, libc::size_t, libc::c_uint) -> libc::ssize_t,
    SyscallFn,
    unsafe extern "C" fn(libc::clockid_t, *mut libc::timespec) -> libc::c_int,
) = (getrandom, syscall, clock_gettime);

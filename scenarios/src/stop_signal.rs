//! Graceful shutdown on SIGINT and SIGTERM.
//!
//! The first signal only sets a flag, so that the program can save the failures found so far. A second signal exits the
//! process immediately, unless it arrives within a second of the first.

use std::{
    fmt, io,
    sync::atomic::{AtomicU8, Ordering},
    thread,
    time::Duration,
};

use simulator::determinism::real_monotonic_time;
use tokio::{
    runtime,
    signal::unix::{Signal, SignalKind, signal},
};

/// A process killed by signal N has the shell exit code 128 + N.
const SIGNAL_EXIT_CODE_OFFSET: u8 = 128;

/// How long after the first stop signal further signals are ignored as duplicates.
///
/// A second signal normally forces an immediate exit. But `timeout(1)` sends its signal twice: once to the process and
/// once to the process group.
const DUPLICATE_SIGNAL_WINDOW: Duration = Duration::from_secs(1);

/// The number of the first signal received, or 0 if there was none.
static FIRST_RECEIVED_SIGNAL: AtomicU8 = AtomicU8::new(0);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopSignal {
    Interrupt = 2,
    Terminate = 15,
}

impl StopSignal {
    pub(crate) fn from_number(number: i32) -> Option<Self> {
        [Self::Interrupt, Self::Terminate].into_iter().find(|it| *it as i32 == number)
    }

    /// Returns the exit code that a shell reports for a process killed by this signal.
    #[must_use]
    pub(crate) fn exit_code(self) -> u8 {
        SIGNAL_EXIT_CODE_OFFSET + self as u8
    }
}

impl fmt::Display for StopSignal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Interrupt => "SIGINT",
            Self::Terminate => "SIGTERM",
        })
    }
}

#[must_use]
pub(crate) fn received_stop_signal() -> Option<StopSignal> {
    StopSignal::from_number(FIRST_RECEIVED_SIGNAL.load(Ordering::Relaxed).into())
}

/// Makes [`received_stop_signal`] return `signal`, unless another one arrived first.
pub(crate) fn record_stop_signal(signal: StopSignal) {
    let _ = FIRST_RECEIVED_SIGNAL.compare_exchange(
        0,
        signal as u8,
        Ordering::Relaxed,
        Ordering::Relaxed,
    );
}

/// Installs handlers for SIGINT and SIGTERM. The first such signal then no longer kills the process. Call
/// [`received_stop_signal`] to find out whether one has arrived.
///
/// # Errors
///
/// Fails if the handlers cannot be installed. Signals then keep their default action.
pub(crate) fn install_stop_signal_handlers() -> io::Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
    let inside = runtime.enter();
    let interrupt = signal(SignalKind::interrupt())?;
    let terminate = signal(SignalKind::terminate())?;
    drop(inside);
    thread::spawn(move || runtime.block_on(handle_signals(interrupt, terminate)));
    Ok(())
}

async fn handle_signals(mut interrupt: Signal, mut terminate: Signal) {
    let mut first = None;
    loop {
        let signal = tokio::select! {
            _ = interrupt.recv() => StopSignal::Interrupt,
            _ = terminate.recv() => StopSignal::Terminate,
        };
        let first = *first.get_or_insert(real_monotonic_time());
        record_stop_signal(signal);
        if real_monotonic_time() - first > DUPLICATE_SIGNAL_WINDOW {
            std::process::exit(signal.exit_code().into());
        }
    }
}

//! The signals with which somebody asks this program to end.
//!
//! Owns: hearing SIGINT and SIGTERM, and which of them came first.
//! Always holds: the first one only asks, so that what was found is written down; whoever asks again
//! a little later is obeyed at once.

use std::{
    fmt, io,
    sync::atomic::{AtomicU8, Ordering},
    thread,
    time::Duration,
};

use simulator::determinism::wall_time;
use tokio::{
    runtime,
    signal::unix::{Signal, SignalKind, signal},
};

/// Set for a run in real time that is of no use once the command that started it is gone.
pub(crate) const ENDS_WITH_ITS_PARENT: &str = "SCENARIOS_ENDS_WITH_ITS_PARENT";

/// What a shell adds to the number of a signal that has ended a program.
const ENDED_BY: u8 = 128;

/// `timeout` signals a program and then its process group, which is one request and not two.
const ONE_REQUEST: Duration = Duration::from_secs(1);

/// The number of the signal that came first; none is 0.
static RECEIVED: AtomicU8 = AtomicU8::new(0);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopSignal {
    Interrupt = 2,
    Terminate = 15,
}

impl StopSignal {
    /// What a shell reports of a program that this has ended.
    #[must_use]
    pub fn exit_code(self) -> u8 {
        ENDED_BY + self as u8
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

/// The signal that has asked this program to end, if one has.
#[must_use]
pub fn received() -> Option<StopSignal> {
    let number = RECEIVED.load(Ordering::Relaxed);
    [StopSignal::Interrupt, StopSignal::Terminate].into_iter().find(|it| *it as u8 == number)
}

/// From now on a signal asks, and [`received`] tells.
///
/// # Errors
/// When the system lets nobody hear signals; they end the program then, as ever.
pub fn listen() -> io::Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
    let inside = runtime.enter();
    let interrupt = signal(SignalKind::interrupt())?;
    let terminate = signal(SignalKind::terminate())?;
    drop(inside);
    thread::spawn(move || runtime.block_on(hear(interrupt, terminate)));
    Ok(())
}

async fn hear(mut interrupt: Signal, mut terminate: Signal) {
    let mut first = None;
    loop {
        let signal = tokio::select! {
            _ = interrupt.recv() => StopSignal::Interrupt,
            _ = terminate.recv() => StopSignal::Terminate,
        };
        let first = *first.get_or_insert(wall_time());
        if received().is_none() {
            RECEIVED.store(signal as u8, Ordering::Relaxed);
        } else if wall_time() - first > ONE_REQUEST {
            std::process::exit(signal.exit_code().into());
        }
    }
}

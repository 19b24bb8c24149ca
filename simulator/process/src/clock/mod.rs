//! A virtual clock that a tokio runtime shares with unmodified programs. It stands still while any of them computes,
//! and jumps to the next timer when all of them wait.
//!
//! The runtime's thread traces the programs. Their vDSO returns the time that the tracer has written (`vdso`), `/proc`
//! shows what each thread waits for (`wait`), and the tracer ends a wait whose virtual timeout has passed (`tracer`).
//! tokio's paused clock does the jumping, after a hook has checked that no program can still send anything.
//!
//! Invariants: only processes passed to [`SteppedClock::adopt`] and their descendants are affected. They are killed
//! when the run ends.

#[cfg(target_arch = "x86_64")]
mod kernel;
#[cfg(target_arch = "x86_64")]
mod tracer;
#[cfg(not(target_arch = "x86_64"))]
#[path = "unsupported.rs"]
mod tracer;
#[cfg(target_arch = "x86_64")]
mod vdso;
#[cfg(target_arch = "x86_64")]
mod wait;

use std::{
    cell::RefCell,
    ffi::OsStr,
    fs,
    io::{self, Write},
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, Weak},
    thread,
    time::{self, Duration, SystemTime},
};

use nix::time::ClockId;
use parking_lot::Mutex;
use tokio::{
    runtime::Builder,
    sync::{oneshot, watch},
    time::{Instant, advance, sleep_until},
};

use self::tracer::Tracer;

/// How far virtual time starts ahead of the kernel's clocks. The kernel must not reach an absolute deadline first.
const LEAD_OVER_KERNEL: Duration = Duration::from_hours(1);
/// While a program computes, the runtime still handles I/O this often.
const IO_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// After this much real time without a pause of all programs, the clock follows real time until the next pause. A
/// thread may be spinning until some time has passed.
const STANDSTILL_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_IDLE_POLL_INTERVAL: Duration = Duration::from_millis(2);

thread_local! {
    static CURRENT_CLOCK: RefCell<Weak<SharedClock>> = const { RefCell::new(Weak::new()) };
}

/// The reason that programs must run in real time on this machine.
#[derive(Debug, thiserror::Error)]
pub enum ClockUnavailable {
    #[error("/proc does not show this sandbox's processes")]
    ForeignProc,
    #[error("this system does not let one process change the clock of another: {0}")]
    Refused(#[from] io::Error),
}

/// The values of a program's two clocks, each since its own epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(target_arch = "x86_64"), expect(dead_code, reason = "no program gets the clock"))]
struct ClockValues {
    monotonic: Duration,
    wall: Duration,
}

/// The outcome of one look at all traced threads.
#[derive(Clone, Copy, Debug)]
struct Survey {
    is_idle: bool,
    /// Whether a thread has run since the last survey that found all idle.
    has_run: bool,
    /// The earliest timeout of a wait, as virtual time since the start.
    next_timeout: Option<Duration>,
}

/// The next action of the runtime's timer task.
#[derive(Clone, Copy, Debug)]
enum TimerOrder {
    /// Keep the clock from jumping past this time, which is counted from the start.
    StopAt(Option<Duration>),
    Advance(Duration),
}

/// A handle to the virtual clock of the current runtime. Use it only on that runtime's thread.
#[derive(Clone)]
pub struct SteppedClock(Arc<SharedClock>);

struct SharedClock {
    start_time: SystemTime,
    state: Mutex<ClockState>,
    orders: watch::Sender<TimerOrder>,
}

struct ClockState {
    tracer: Tracer,
    /// tokio's time at the start. It is known only once the runtime exists.
    start: Option<Instant>,
    last_pause: time::Instant,
}

/// Returns a command that runs `arguments` once its standard input has a line or is closed, so that [`SteppedClock::adopt`] comes
/// before the program's first instruction.
pub fn gated_command(arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", r#"read -r _; exec "$@""#, "sh"]).args(arguments).stdin(Stdio::piped());
    command
}

impl SteppedClock {
    /// Checks that this machine can run a program on the virtual clock.
    ///
    /// # Errors
    /// If it cannot, for example because `ptrace` is forbidden.
    pub fn check_availability() -> Result<(), ClockUnavailable> {
        if fs::read_link("/proc/self")?.as_os_str() != &*std::process::id().to_string() {
            return Err(ClockUnavailable::ForeignProc);
        }
        let run_program = async |clock: Self| {
            let exit = clock.adopt(gated_command(["/bin/sh", "-c", ":"]).spawn()?)?;
            exit.await.map_err(io::Error::other)
        };
        Self::block_on(&mut Builder::new_current_thread(), Duration::ZERO, run_program)??;
        Ok(())
    }

    /// Runs `body` in virtual time, on a runtime from `builder`, which must be for the current thread. The wall clock
    /// starts an hour plus `wall_offset` in the future.
    ///
    /// # Errors
    /// If the runtime cannot be created, or a descendant of an adopted process did not get the clock.
    #[expect(clippy::disallowed_methods, reason = "virtual time starts from real time")]
    pub fn block_on<T>(
        builder: &mut Builder,
        wall_offset: Duration,
        body: impl AsyncFnOnce(Self) -> T,
    ) -> io::Result<T> {
        let origin = ClockValues {
            monotonic: Duration::from(ClockId::CLOCK_BOOTTIME.now()?) + LEAD_OVER_KERNEL,
            wall: Duration::from(ClockId::CLOCK_REALTIME.now()?) + LEAD_OVER_KERNEL + wall_offset,
        };
        let last_pause = time::Instant::now();
        let shared = Arc::new(SharedClock {
            start_time: SystemTime::UNIX_EPOCH + origin.wall,
            state: Mutex::new(ClockState { tracer: Tracer::new(origin), start: None, last_pause }),
            orders: watch::Sender::new(TimerOrder::StopAt(None)),
        });
        let (before, after) = (Arc::clone(&shared), Arc::clone(&shared));
        builder.on_thread_park(move || before.hold_clock_while_programs_run());
        builder.on_thread_unpark(move || after.state.lock().publish_time());
        let runtime = builder.enable_all().start_paused(true).build()?;
        CURRENT_CLOCK.set(Arc::downgrade(&shared));
        let result = runtime.block_on(async {
            let start = *shared.state.lock().start.insert(Instant::now());
            tokio::spawn(follow_orders(shared.orders.subscribe(), start));
            body(Self(Arc::clone(&shared))).await
        });
        drop(runtime);
        CURRENT_CLOCK.take();
        shared.state.lock().tracer.kill_all().map(|()| result)
    }

    /// Returns the clock of the [`Self::block_on`] that runs on this thread.
    #[must_use]
    pub fn current() -> Option<Self> {
        CURRENT_CLOCK.with_borrow(Weak::upgrade).map(Self)
    }

    /// Returns the wall-clock time at which the run started.
    #[must_use]
    pub fn start_time(&self) -> SystemTime {
        self.0.start_time
    }

    /// Returns the real time for which some program has been computing without a pause.
    #[must_use]
    pub fn busy_time(&self) -> Duration {
        self.0.state.lock().last_pause.elapsed()
    }

    /// Puts a child from [`gated_command`] and its descendants on this clock, and lets it start. Returns a receiver for
    /// its exit status.
    ///
    /// # Errors
    /// If the process cannot be traced. It is killed then.
    pub fn adopt(&self, mut child: Child) -> io::Result<oneshot::Receiver<ExitStatus>> {
        let exit = self.0.state.lock().tracer.attach(child.id().cast_signed());
        if exit.is_ok() {
            // Closing is not enough while another new process has a copy of the pipe. This process may have exited.
            let _ = child.stdin.take().map(|mut gate| gate.write_all(b"\n"));
        } else {
            // The process may have exited already.
            let _ = child.kill().and_then(|()| child.wait());
        }
        exit
    }
}

impl ClockState {
    fn publish_time(&mut self) {
        self.tracer.set_elapsed(self.start.map_or(Duration::ZERO, |start| start.elapsed()));
    }
}

impl SharedClock {
    /// Runs when no task is ready. If this wakes no task, tokio polls for I/O and then jumps to its next timer, whatever
    /// that poll has found. So it wakes one unless the programs have been idle since before the previous poll.
    #[expect(clippy::disallowed_methods, reason = "waits for real processes")]
    fn hold_clock_while_programs_run(&self) {
        let mut state = self.state.lock();
        state.publish_time();
        let began = time::Instant::now();
        let follows_real_time = began - state.last_pause > STANDSTILL_TIMEOUT;
        let mut survey = state.tracer.survey(follows_real_time);
        while !survey.is_idle && began.elapsed() < IO_POLL_INTERVAL {
            thread::sleep((began.elapsed() / 4).min(MAX_IDLE_POLL_INTERVAL));
            survey = state.tracer.survey(follows_real_time);
        }
        if survey.is_idle && !survey.has_run {
            state.last_pause = began;
            return;
        }
        self.orders.send_replace(if follows_real_time {
            TimerOrder::Advance(began.elapsed())
        } else {
            TimerOrder::StopAt(survey.next_timeout)
        });
    }
}

async fn follow_orders(mut orders: watch::Receiver<TimerOrder>, start: Instant) {
    loop {
        let order = *orders.borrow_and_update();
        match order {
            TimerOrder::Advance(duration) => advance(duration).await,
            TimerOrder::StopAt(Some(elapsed)) => tokio::select! {
                biased;
                Ok(()) = orders.changed() => continue,
                () = sleep_until(start + elapsed) => {}
            },
            TimerOrder::StopAt(None) => {}
        }
        if orders.changed().await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
#[cfg(target_arch = "x86_64")]
mod tests {
    use std::{io::Read, os::fd::OwnedFd};

    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::UnixStream,
        time::timeout,
    };

    use super::*;

    /// Runs a shell script on the clock. Returns its output, and the virtual time that it took.
    fn run_script(script: &str) -> (String, Duration) {
        let run = async |clock: SteppedClock| {
            let (began, mut command) = (Instant::now(), gated_command(["sh", "-c", script]));
            let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
            let (mut output, mut text) = (child.stdout.take().unwrap(), String::new());
            assert!(clock.adopt(child).unwrap().await.unwrap().success());
            output.read_to_string(&mut text).unwrap();
            (text, began.elapsed())
        };
        SteppedClock::block_on(&mut Builder::new_current_thread(), Duration::ZERO, run).unwrap()
    }

    #[test]
    fn descendants_sleep_and_read_the_time_on_the_runtime_clock() {
        let (output, took) =
            run_script("a=$(date +%s); sleep 86400 & sleep 600; wait; echo $(($(date +%s) - a))");
        assert!(["86400\n", "86401\n"].contains(&output.as_str()), "{output}");
        assert_eq!(took.as_secs(), 86_400);
    }

    #[test]
    fn the_clock_stands_still_while_a_program_computes() {
        let (_, took) = run_script("i=0; while [ $i -lt 20000 ]; do i=$((i + 1)); done");
        assert_eq!(took, Duration::ZERO);
    }

    #[test]
    fn the_clock_stands_still_while_a_woken_program_waits_for_a_cpu() {
        let run = async |clock: SteppedClock| {
            let (mut own, other) = UnixStream::pair().unwrap();
            let other = other.into_std().unwrap();
            other.set_nonblocking(false).unwrap();
            let mut echo = gated_command(["sh", "-c", "exec cat <&1"]);
            let _exit = clock.adopt(echo.stdout(OwnedFd::from(other)).spawn().unwrap()).unwrap();
            for round in 0..2_000 {
                own.write_u8(0).await.unwrap();
                let reply = timeout(Duration::from_secs(1), own.read_u8()).await;
                assert!(reply.is_ok(), "the clock has jumped in round {round}");
            }
        };
        SteppedClock::block_on(&mut Builder::new_current_thread(), Duration::ZERO, run).unwrap();
    }

    #[test]
    fn a_program_that_outlasts_the_run_is_killed() {
        let run = async |clock: SteppedClock| {
            let child = gated_command(["sleep", "86400"]).spawn().unwrap();
            let pid = child.id();
            let exit = clock.adopt(child).unwrap();
            assert!(timeout(Duration::from_hours(23), exit).await.is_err());
            pid
        };
        let mut builder = Builder::new_current_thread();
        let pid = SteppedClock::block_on(&mut builder, Duration::ZERO, run).unwrap();
        assert!(!fs::exists(format!("/proc/{pid}")).unwrap());
    }
}

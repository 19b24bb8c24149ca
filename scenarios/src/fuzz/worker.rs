//! A child process that runs scenarios. Tasks and results are exchanged as JSON lines on its stdin and stdout.
//!
//! Invariants: the caller gets either a result or the reason why there is none. Dropping a [`Worker`] ends its
//! process.

use std::{
    io::{self, BufRead, BufReader, Write},
    os::unix::process::{CommandExt, ExitStatusExt},
    process::{Child, Command, Stdio},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde::{Deserialize, Serialize};
use simulator::determinism::real_monotonic_time;

use super::FuzzRunResult;
use crate::stop_signal::StopSignal;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FuzzWorkerTask {
    pub seed: u64,
    /// The scenario text; if `None`, the worker generates the scenario from the seed.
    pub scenario: Option<String>,
    /// Whether the scenario is a failure saved by an earlier campaign.
    pub is_remembered: bool,
    /// A number chosen by the caller and copied into the result, to tell apart tasks that have the same seed.
    #[serde(default)]
    pub tag: usize,
}

impl FuzzWorkerTask {
    #[must_use]
    pub(crate) fn from_seed(seed: u64) -> Self {
        Self { seed, scenario: None, is_remembered: false, tag: 0 }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WorkerTaskResult {
    pub attempt: FuzzRunResult,
    /// The HTML report with the run's timeline, if the run failed and reports are enabled.
    pub page: Option<String>,
    /// Whether the scenario that ran is a failure saved by an earlier fuzzing campaign.
    pub is_remembered: bool,
    pub tag: usize,
    /// The CPU time that the worker spent on the task; 0 if the worker hung or died.
    pub cpu_ms: u64,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum WorkerError {
    #[error("the run did not end within {0} s of wall-clock time. A hung run counts as a crash")]
    Late(u64),
    #[error("the worker process died during the run")]
    Dead,
    #[error("the run was cancelled")]
    Unwanted,
}

/// How often a wait for a worker checks for cancellation and timeout.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long to wait for a cancellation after SIGINT or SIGTERM has killed a worker.
const CANCELLATION_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a worker may take after SIGTERM. On a real cluster, it must undo its faults and delete its namespace.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(200);

pub(crate) struct Worker {
    child: Child,
    lines: mpsc::Receiver<String>,
}

impl Worker {
    /// Spawns the current executable with `arguments`, which must make it read tasks from stdin.
    ///
    /// # Errors
    ///
    /// Fails if the process cannot be spawned.
    pub(crate) fn spawn(arguments: &[String]) -> io::Result<Self> {
        let mut child = Command::new(std::env::current_exe()?)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Ctrl-C signals the whole process group, and a run that it killed would look like a crash.
            .process_group(0)
            .spawn()?;
        let answers = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            let lines = BufReader::new(answers).lines().map_while(Result::ok);
            lines.map(|line| sender.send(line)).all(|sent| sent.is_ok())
        });
        Ok(Self { child, lines })
    }

    /// Sends `task` to the worker and waits for the result. Gives up after `timeout`, or when `is_cancelled` is true.
    ///
    /// # Errors
    ///
    /// Fails on timeout, cancellation or the death of the worker. The worker cannot be reused afterwards.
    pub(crate) fn run_task(
        &mut self,
        task: &FuzzWorkerTask,
        timeout: Duration,
        is_cancelled: impl Fn() -> bool,
    ) -> Result<WorkerTaskResult, WorkerError> {
        use RecvTimeoutError::{Disconnected, Timeout};
        let line = serde_json::to_string(task).map_err(|_| WorkerError::Dead)?;
        let tasks = self.child.stdin.as_mut().ok_or(WorkerError::Dead)?;
        writeln!(tasks, "{line}").map_err(|_| self.classify_exit(&is_cancelled))?;
        let began = real_monotonic_time();
        loop {
            match self.lines.recv_timeout(POLL_INTERVAL) {
                // A worker that dies while it writes leaves a truncated line.
                Ok(line) => {
                    return serde_json::from_str(&line)
                        .map_err(|_| self.classify_exit(&is_cancelled));
                }
                Err(Disconnected) => return Err(self.classify_exit(&is_cancelled)),
                Err(Timeout) if is_cancelled() => return Err(WorkerError::Unwanted),
                Err(Timeout) if real_monotonic_time() - began > timeout => {
                    return Err(WorkerError::Late(timeout.as_secs()));
                }
                Err(Timeout) => {}
            }
        }
    }

    /// Decides whether a worker that gave no result has crashed, or was stopped together with its parent. systemd and
    /// `pkill` signal every process, and the worker can die before the parent has handled its own signal.
    fn classify_exit(&mut self, is_cancelled: impl Fn() -> bool) -> WorkerError {
        // This keeps `wait` from blocking, and does not change the status of a process that is already exiting.
        let _ = self.child.kill();
        let signal = self.child.wait().ok().and_then(|status| status.signal());
        if signal.and_then(StopSignal::from_number).is_none() {
            return WorkerError::Dead;
        }
        let deadline = real_monotonic_time() + CANCELLATION_TIMEOUT;
        while !is_cancelled() {
            if real_monotonic_time() > deadline {
                return WorkerError::Dead;
            }
            #[expect(clippy::disallowed_methods, reason = "runs outside the simulation")]
            thread::sleep(POLL_INTERVAL);
        }
        WorkerError::Unwanted
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        if let (Ok(None), Ok(pid)) = (self.child.try_wait(), self.child.id().try_into()) {
            let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
            // The channel disconnects when the process exits.
            while self.lines.recv_timeout(CLEANUP_TIMEOUT).is_ok() {}
        }
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

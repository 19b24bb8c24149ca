//! A process that runs scenarios for another one.
//!
//! Owns: what is asked of it and what it answers, each a line of JSON, and its life.
//! Always holds: whoever asks gets an outcome or is told why there is none; the process does not
//! outlive this.
//! Deliberately does not know: what a run does.

use std::{
    io::{self, BufRead, BufReader, Write},
    os::unix::process::CommandExt,
    process::{Child, ChildStdin, Command, Stdio},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use simulator::determinism::wall_time;

use super::Attempt;

/// One run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Task {
    pub seed: u64,
    /// The text of the scenario; without one it is made up from the seed.
    pub scenario: Option<String>,
    /// Whether an earlier campaign has found it.
    pub is_remembered: bool,
    /// Comes back in the answer, to tell apart tasks with the same seed.
    #[serde(default)]
    pub tag: usize,
}

impl Task {
    /// The scenario that the seed makes up.
    #[must_use]
    pub fn made_up(seed: u64) -> Self {
        Self { seed, scenario: None, is_remembered: false, tag: 0 }
    }
}

/// What came of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Answer {
    pub attempt: Attempt,
    /// The page with its picture, where it failed and pages are wanted.
    pub page: Option<String>,
    /// As it was in the task.
    pub is_remembered: bool,
    /// The tag of the task.
    pub tag: usize,
    /// The CPU time that the worker spent on the task; 0 if the worker hung or died.
    pub cpu_ms: u64,
}

/// Why a run has no outcome of its own.
#[derive(Debug, thiserror::Error)]
pub enum NoAnswer {
    #[error("the run did not end within {0} s on the wall")]
    Late(u64),
    #[error("the process that ran it died")]
    Dead,
    #[error("nobody wants to know any more")]
    Unwanted,
}

/// How often a process that is waited for is thought about again.
pub(super) const GLANCE: Duration = Duration::from_millis(200);

pub struct Worker {
    child: Child,
    tasks: ChildStdin,
    lines: mpsc::Receiver<String>,
}

impl Worker {
    /// Starts this program anew, with arguments that make it read tasks.
    ///
    /// # Errors
    /// When the system starts none.
    pub fn hire(arguments: &[String]) -> io::Result<Self> {
        let mut child = Command::new(std::env::current_exe()?)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Ctrl-C in a terminal reaches a whole group, and a run that it ends looks like a crash.
            .process_group(0)
            .spawn()?;
        let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
        let (Some(tasks), Some(answers)) = (stdin, stdout) else {
            return Err(io::ErrorKind::BrokenPipe.into());
        };
        let (told, lines) = mpsc::channel();
        thread::spawn(move || {
            let lines = BufReader::new(answers).lines().map_while(Result::ok);
            lines.map(|line| told.send(line)).all(|sent| sent.is_ok())
        });
        Ok(Self { child, tasks, lines })
    }

    /// Has it run something, for at most so long, and for as long as somebody wants to know.
    ///
    /// # Errors
    /// When no outcome came; the process is of no use then.
    pub fn ask(
        &mut self,
        task: &Task,
        limit: Duration,
        is_unwanted: impl Fn() -> bool,
    ) -> Result<Answer, NoAnswer> {
        let line = serde_json::to_string(task).map_err(|_| NoAnswer::Dead)?;
        writeln!(self.tasks, "{line}").map_err(|_| NoAnswer::Dead)?;
        let began = wall_time();
        loop {
            match self.lines.recv_timeout(GLANCE) {
                Ok(line) => return serde_json::from_str(&line).map_err(|_| NoAnswer::Dead),
                Err(RecvTimeoutError::Disconnected) => return Err(NoAnswer::Dead),
                Err(RecvTimeoutError::Timeout) if is_unwanted() => return Err(NoAnswer::Unwanted),
                Err(RecvTimeoutError::Timeout) if wall_time() - began > limit => {
                    return Err(NoAnswer::Late(limit.as_secs()));
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

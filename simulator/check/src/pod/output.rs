//! Keeps the end of a program's output, and recognises a panic in it.

use std::{
    cell::RefCell,
    collections::{BTreeMap, VecDeque},
    io,
};

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};

const LAST_LINES: usize = 15;
const PANIC_LINES: usize = 20;
const MAX_LINE_BYTES: u64 = 64 << 10;
const SHOWN_LINE_CHARACTERS: usize = 400;

/// The messages of a panic in Go or Rust, even a recovered one, and of an uncaught exception in a thread or task of the
/// JVM or Python.
const PANIC_PHRASES: [&str; 5] = [
    "Observed a panic",
    "' panicked at ",
    ") panicked at ",
    "Exception in thread ",
    "Task exception was never retrieved",
];
/// How Go, Rust and Python start the report of a panic that ends the program. Python also logs handled exceptions so.
const FATAL_LINE_STARTS: [&str; 4] =
    ["panic: ", "fatal error: ", "thread '", "Traceback (most recent call last)"];

#[derive(Clone, Debug)]
pub(crate) struct Panic {
    pub(crate) lines: Vec<String>,
}

#[derive(Default)]
pub(crate) struct ControllerLog {
    last_lines: VecDeque<String>,
    /// The last lines at the end of each step that another has followed.
    lines_by_step: BTreeMap<usize, Vec<String>>,
    /// The first panic of the trial.
    pub(crate) panic: Option<Panic>,
    /// The last report of the running process that would explain its end.
    last_report: Vec<String>,
}

impl ControllerLog {
    pub(super) async fn read(
        log: &RefCell<Self>,
        output: impl AsyncRead + Unpin,
    ) -> io::Result<()> {
        let (mut output, mut line) = (BufReader::new(output), Vec::new());
        while (&mut output).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await? > 0 {
            log.borrow_mut().push(String::from_utf8_lossy(&line).trim_end());
            line.clear();
        }
        Ok(())
    }

    fn push(&mut self, line: &str) {
        let shown: String = line.chars().take(SHOWN_LINE_CHARACTERS).collect();
        let is_panic = PANIC_PHRASES.iter().any(|it| line.contains(it));
        if let Some(panic) = &mut self.panic {
            panic.lines.extend((panic.lines.len() < PANIC_LINES).then(|| shown.clone()));
        } else if is_panic {
            self.panic = Some(Panic { lines: vec![shown.clone()] });
        }
        if FATAL_LINE_STARTS.iter().any(|it| line.starts_with(it)) {
            self.last_report = vec![shown.clone()];
        } else if (1..PANIC_LINES).contains(&self.last_report.len()) {
            self.last_report.push(shown.clone());
        }
        if self.last_lines.len() == LAST_LINES {
            self.last_lines.pop_front();
        }
        self.last_lines.push_back(shown);
    }

    pub(crate) fn end_step(&mut self, step: usize) {
        self.lines_by_step.insert(step, self.lines_after(step));
    }

    pub(crate) fn lines_after(&self, step: usize) -> Vec<String> {
        self.lines_by_step.get(&step).cloned().unwrap_or_else(|| self.last_lines())
    }

    pub(crate) fn last_lines(&self) -> Vec<String> {
        self.last_lines.iter().cloned().collect()
    }

    pub(super) fn record_start(&mut self) {
        self.last_report.clear();
        if !self.last_lines.is_empty() {
            self.push("--- the controller starts again");
        }
    }

    /// Records that the program has failed. Returns whether its output shows a panic.
    pub(super) fn record_failure(&mut self) -> bool {
        let mut lines = std::mem::take(&mut self.last_report);
        // Python names the exception last.
        if lines.first().is_some_and(|it| it.starts_with("Traceback")) {
            lines.splice(..0, self.last_lines.back().cloned());
        }
        if !lines.is_empty() {
            self.panic.get_or_insert(Panic { lines });
        }
        self.panic.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_of(output: &str) -> ControllerLog {
        let mut log = ControllerLog::default();
        output.lines().for_each(|line| log.push(line));
        log
    }

    #[test]
    fn a_traceback_is_a_panic_only_if_the_program_fails() {
        let mut log =
            log_of("Traceback (most recent call last):\n  File \"a.py\"\nKeyError: 'spec'");
        assert!(log.panic.is_none());
        assert!(log.record_failure());
        assert_eq!(log.panic.unwrap().lines[0], "KeyError: 'spec'");
        assert!(!log_of("error: leader election lost").record_failure());
    }

    #[test]
    fn a_recovered_panic_counts() {
        for line in
            ["ERROR Observed a panic {}", "thread 'tokio-rt-worker' (7) panicked at src/a.rs:1:1:"]
        {
            assert_eq!(log_of(line).panic.unwrap().lines, [line]);
        }
    }
}

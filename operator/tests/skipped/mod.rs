//! Reports a test that cannot run on this machine. The test binaries of every package include this file.

use std::{fmt::Display, io::Write, thread};

/// Prints `skipped: TEST: REASON`. Unlike `println!`, it is shown although the test passes.
pub(crate) fn report_skipped(reason: impl Display) {
    let line = format!("skipped: {}: {reason}\n", thread::current().name().unwrap_or("a test"));
    std::io::stderr().write_all(line.as_bytes()).expect("a writable standard error");
}

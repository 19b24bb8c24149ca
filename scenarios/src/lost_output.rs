//! Records output that could not be written, so that a full disk or a closed pipe does not hide a verdict.
//!
//! The standard printing macros panic if a write fails. Within this crate, the macros below replace them.

use std::{
    collections::BTreeSet,
    fmt::{Arguments, Display},
    io::{self, ErrorKind, Write},
    sync::atomic::{AtomicBool, Ordering},
};

use parking_lot::Mutex;

macro_rules! print {
    ($($text:tt)*) => {
        $crate::lost_output::print_to(std::io::stdout(), "standard output", format_args!($($text)*))
    };
}

macro_rules! eprint {
    ($($text:tt)*) => {
        $crate::lost_output::print_to(std::io::stderr(), "standard error", format_args!($($text)*))
    };
}

macro_rules! println {
    () => { print!("\n") };
    ($($text:tt)*) => { print!("{}\n", format_args!($($text)*)) };
}

macro_rules! eprintln {
    ($($text:tt)*) => { eprint!("{}\n", format_args!($($text)*)) };
}

static ERRORS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
static IS_PIPE_CLOSED: AtomicBool = AtomicBool::new(false);

pub(crate) fn print_to(mut stream: impl Write, name: &str, text: Arguments<'_>) {
    match stream.write_fmt(text).and_then(|()| stream.flush()) {
        Ok(()) => {}
        // A reader such as `head` has seen enough, which needs no message.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => {
            IS_PIPE_CLOSED.store(true, Ordering::Relaxed);
        }
        Err(error) => record_error(format!("error: failed to write to {name}: {error}")),
    }
}

/// Lets the command continue to its verdict after a failed write. Prints each distinct error once.
pub(crate) fn record_error(error: impl Display) {
    if ERRORS.lock().insert(error.to_string()) {
        // Standard error may be unwritable too.
        let _ = writeln!(io::stderr(), "{error}");
    }
}

pub(crate) fn has_write_failed() -> bool {
    !ERRORS.lock().is_empty()
}

/// Whether the reader of standard output or standard error has gone.
pub(crate) fn is_pipe_closed() -> bool {
    IS_PIPE_CLOSED.load(Ordering::Relaxed)
}

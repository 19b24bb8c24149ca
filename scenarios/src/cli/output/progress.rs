//! A single-line spinner on stderr. It appears only on a terminal, and is cleared before any other output.

use std::io::{IsTerminal, Write};

const SPINNER_FRAMES: [char; 10] = ['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠧', '⠇', '⠏'];

#[derive(Debug)]
pub struct ProgressSpinner {
    terminal: bool,
    turn: usize,
    shown: bool,
}

/// The maximum length of the progress text, so that it does not wrap on an 80-column terminal.
const MAX_TEXT_CHARS: usize = 78;

impl ProgressSpinner {
    /// Creates a spinner that is shown only if stderr is a terminal.
    #[must_use]
    pub fn on_stderr() -> Self {
        Self { terminal: std::io::stderr().is_terminal(), turn: 0, shown: false }
    }

    /// Whether stderr is a terminal, so that the spinner is visible.
    #[must_use]
    pub(crate) fn is_visible(&self) -> bool {
        self.terminal
    }

    /// Advances the spinner and replaces its text.
    pub fn show(&mut self, text: &str) {
        if !self.terminal {
            return;
        }
        self.turn = (self.turn + 1) % SPINNER_FRAMES.len();
        let text: String = text.chars().take(MAX_TEXT_CHARS).collect();
        let mut stderr = std::io::stderr();
        // A closed terminal must not stop the run.
        let _ = write!(stderr, "\r\x1b[K{} {text}", SPINNER_FRAMES[self.turn])
            .and_then(|()| stderr.flush());
        self.shown = true;
    }

    pub(crate) fn clear(&mut self) {
        if std::mem::take(&mut self.shown) {
            let mut stderr = std::io::stderr();
            let _ = write!(stderr, "\r\x1b[K").and_then(|()| stderr.flush());
        }
    }
}

impl Drop for ProgressSpinner {
    fn drop(&mut self) {
        self.clear();
    }
}

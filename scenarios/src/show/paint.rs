//! Colours, where a terminal shows them.
//!
//! Owns: the few styles in use, and when they are off.
//! Always holds: unless colours are asked for, without a terminal that shows them text comes out as it went in.

use std::{io::IsTerminal, sync::OnceLock};

use clap::ColorChoice;

/// What the command line says, which counts more than the environment.
static CHOICE: OnceLock<ColorChoice> = OnceLock::new();

#[derive(Clone, Copy, Debug)]
pub struct Paint {
    on: bool,
}

impl Paint {
    /// Decides for the whole process, once.
    pub fn choose(choice: ColorChoice) {
        CHOICE.get_or_init(|| choice);
    }

    /// Colours if standard output is a terminal that has them, or somebody asks for them all the
    /// same, as logs of CI do, and nobody asked for none.
    #[must_use]
    pub fn of_stdout() -> Self {
        let variable = |name| std::env::var(name).unwrap_or_default();
        let is_set = |name| !["", "0"].contains(&variable(name).as_str());
        let shows = std::io::stdout().is_terminal() && variable("TERM") != "dumb";
        let asked = is_set("FORCE_COLOR") || is_set("CLICOLOR_FORCE");
        let on = match CHOICE.get() {
            Some(ColorChoice::Always) => true,
            Some(ColorChoice::Never) => false,
            _ => (shows || asked) && variable("NO_COLOR").is_empty(),
        };
        Self { on }
    }

    #[must_use]
    pub fn off() -> Self {
        Self { on: false }
    }

    #[must_use]
    pub fn bold(self, text: &str) -> String {
        self.with("1", text)
    }

    /// Something of little weight.
    #[must_use]
    pub fn dim(self, text: &str) -> String {
        self.with("2", text)
    }

    #[must_use]
    pub fn green(self, text: &str) -> String {
        self.with("1;32", text)
    }

    #[must_use]
    pub fn red(self, text: &str) -> String {
        self.with("1;31", text)
    }

    fn with(self, code: &str, text: &str) -> String {
        if self.on { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }
}

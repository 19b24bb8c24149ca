//! ANSI colours for terminal output. When colours are off, text is returned unchanged.

use std::{io::IsTerminal, sync::OnceLock};

use clap::ColorChoice;

/// The colour choice from the command line, which overrides the environment.
static COLOR_CHOICE: OnceLock<ColorChoice> = OnceLock::new();

#[derive(Clone, Copy, Debug)]
pub struct Colorizer {
    on: bool,
}

impl Colorizer {
    /// Sets the colour choice for the whole process. Only the first call has an effect.
    pub fn set_color_choice(choice: ColorChoice) {
        COLOR_CHOICE.get_or_init(|| choice);
    }

    /// Creates a colorizer for stdout. The first rule that applies decides whether colours are on:
    ///
    /// 1. `--color always` or `--color never`: as requested.
    /// 2. `NO_COLOR` is set: off.
    /// 3. `FORCE_COLOR` or `CLICOLOR_FORCE` is set: on.
    /// 4. Otherwise: on if stdout is a terminal and `TERM` is not `dumb`.
    #[must_use]
    pub fn for_stdout() -> Self {
        let variable = |name| std::env::var(name).unwrap_or_default();
        let is_set = |name| !["", "0"].contains(&variable(name).as_str());
        let shows = std::io::stdout().is_terminal() && variable("TERM") != "dumb";
        let asked = is_set("FORCE_COLOR") || is_set("CLICOLOR_FORCE");
        let on = match COLOR_CHOICE.get() {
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
        self.apply_style("1", text)
    }

    /// Dims text of low importance.
    #[must_use]
    pub fn dim(self, text: &str) -> String {
        self.apply_style("2", text)
    }

    #[must_use]
    pub fn green(self, text: &str) -> String {
        self.apply_style("1;32", text)
    }

    #[must_use]
    pub fn red(self, text: &str) -> String {
        self.apply_style("1;31", text)
    }

    fn apply_style(self, code: &str, text: &str) -> String {
        if self.on { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }
}

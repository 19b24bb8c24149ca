//! ANSI colours for terminal output. When colours are off, text is returned unchanged.

use anstream::{AutoStream, ColorChoice};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Colorizer {
    on: bool,
}

impl Colorizer {
    /// Sets the colour choice for the whole process, which overrides the environment.
    pub(crate) fn set_color_choice(choice: clap::ColorChoice) {
        let is_set = |name| std::env::var_os(name).is_some_and(|it| !it.is_empty() && it != "0");
        let choice = match choice {
            clap::ColorChoice::Always => ColorChoice::Always,
            clap::ColorChoice::Never => ColorChoice::Never,
            // anstream reads NO_COLOR and CLICOLOR_FORCE, but not FORCE_COLOR.
            _ if is_set("FORCE_COLOR") && !is_set("NO_COLOR") => ColorChoice::Always,
            clap::ColorChoice::Auto => ColorChoice::Auto,
        };
        choice.write_global();
    }

    #[must_use]
    pub(crate) fn for_stdout() -> Self {
        Self { on: AutoStream::choice(&std::io::stdout()) != ColorChoice::Never }
    }

    #[must_use]
    pub(crate) fn bold(self, text: &str) -> String {
        self.apply_style("1", text)
    }

    /// Dims text of low importance.
    #[must_use]
    pub(crate) fn dim(self, text: &str) -> String {
        self.apply_style("2", text)
    }

    #[must_use]
    pub(crate) fn green(self, text: &str) -> String {
        self.apply_style("1;32", text)
    }

    #[must_use]
    pub(crate) fn red(self, text: &str) -> String {
        self.apply_style("1;31", text)
    }

    fn apply_style(self, code: &str, text: &str) -> String {
        if self.on { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }
}

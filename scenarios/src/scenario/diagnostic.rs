//! Errors in scenario files, formatted like rustc diagnostics with file, line, column and suggestions.

use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    pub line: usize,
    /// One-based column at which the error starts.
    pub column: usize,
    /// Number of characters to underline.
    pub length: usize,
    pub text: String,
    pub message: String,
    /// Text shown next to the carets.
    pub label: String,
    pub help: Option<String>,
    /// The sentence patterns that are valid at this position.
    pub allowed: Vec<String>,
}

impl Diagnostic {
    /// Creates a diagnostic without a label or suggestions.
    #[must_use]
    pub(crate) fn new(
        line: usize,
        column: usize,
        length: usize,
        text: &str,
        message: impl Into<String>,
    ) -> Self {
        Self {
            line,
            column,
            length,
            text: text.to_owned(),
            message: message.into(),
            label: String::new(),
            help: None,
            allowed: Vec::new(),
        }
    }

    fn render(&self, file: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { line, column, .. } = self;
        let gutter = " ".repeat(line.to_string().len());
        // Keep tabs in the padding, so that the carets line up.
        let before = self.text.chars().take(column - 1);
        let padding: String = before.map(|c| if c == '\t' { '\t' } else { ' ' }).collect();
        writeln!(f, "error: {}", self.message)?;
        writeln!(f, "{gutter}--> {file}:{line}:{column}")?;
        writeln!(f, "{gutter} |")?;
        writeln!(f, "{line} | {}", self.text.trim_end())?;
        let marked = format!("{padding}{} {}", "^".repeat(self.length), self.label);
        writeln!(f, "{gutter} | {}", marked.trim_end())?;
        if let Some(help) = &self.help {
            writeln!(f, "{gutter} = help: {help}")?;
        }
        for (index, sentence) in self.allowed.iter().enumerate() {
            let lead = if index == 0 { "= allowed here:" } else { "               " };
            writeln!(f, "{gutter} {lead} {sentence}")?;
        }
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct InvalidScenario {
    pub file: String,
    /// The errors, in line order.
    pub diagnostics: Vec<Diagnostic>,
}

impl fmt::Display for InvalidScenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for diagnostic in &self.diagnostics {
            diagnostic.render(&self.file, f)?;
            writeln!(f)?;
        }
        let count = self.diagnostics.len();
        let mistakes = if count == 1 { "1 error".to_owned() } else { format!("{count} errors") };
        write!(f, "error: {} is not a valid scenario: {mistakes}", self.file)
    }
}

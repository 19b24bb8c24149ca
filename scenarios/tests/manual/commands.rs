//! Splits a page's `console` blocks into commands and their expected output.

use crate::{
    Outcome,
    directive::Expect,
    page::{Block, Language, Page},
};

#[derive(Debug, Default)]
pub(crate) struct Step {
    pub line: usize,
    pub command: String,
    pub must_fail: bool,
    /// Patterns for the output, with their line numbers.
    pub expected: Vec<(usize, String)>,
}

/// Returns everything that a page runs, including `setup` and `file` directives.
pub(crate) fn steps(page: &Page) -> Outcome<Vec<Step>> {
    let mut steps = Vec::new();
    for block in &page.blocks {
        if let Some(name) = &block.directives.file {
            let command = format!("printf %s {} >{}", quote(&block.text), quote(name));
            steps.push(Step { line: block.line, command, ..Step::default() });
        }
        if block.is_tested_as(Language::Console) {
            let setup = block.directives.setup.iter().cloned();
            steps.extend(setup.map(|(line, command)| Step { line, command, ..Step::default() }));
            steps.extend(parse_block(block).map_err(|error| format!("{block}: {error}"))?);
        }
    }
    Ok(steps)
}

fn parse_block(block: &Block) -> Outcome<Vec<Step>> {
    let mut steps: Vec<Step> = Vec::new();
    let mut lines = (block.line + 1..).zip(block.text.lines());
    while let Some((line, text)) = lines.next() {
        if let Some(first) = text.strip_prefix("$ ") {
            let command = read_command(first, &mut lines.by_ref().map(|(_, text)| text))?;
            steps.push(Step { line, command, ..Step::default() });
        } else if !text.trim().is_empty() {
            let step = steps.last_mut().ok_or("the block must start with a `$ ` command")?;
            step.expected.push((line, text.to_owned()));
        }
    }
    let last = steps.last_mut().ok_or("the block has no command")?;
    last.must_fail = block.directives.expect == Some(Expect::Failure);
    Ok(steps)
}

/// Joins a command's first line with its continuation lines and its here-document.
fn read_command<'a>(first: &str, lines: &mut impl Iterator<Item = &'a str>) -> Outcome<String> {
    let mut command = first.to_owned();
    while command.ends_with('\\') {
        command.extend(["\n", lines.next().ok_or("the last line ends with a backslash")?]);
    }
    if let Some(delimiter) = here_document_delimiter(&command) {
        loop {
            let line = lines.next().ok_or("a here-document is not closed")?;
            command.extend(["\n", line]);
            if line == delimiter {
                break;
            }
        }
    }
    Ok(command)
}

fn here_document_delimiter(command: &str) -> Option<String> {
    let rest = command.split_once("<<")?.1.trim_start_matches(['-', ' ', '\'', '"']);
    let word: String = rest.chars().take_while(|it| it.is_alphanumeric() || *it == '_').collect();
    (!word.is_empty()).then_some(word)
}

/// Quotes `text` as one word for the shell.
pub(crate) fn quote(text: &str) -> String {
    scenarios::report::reproduce::join(&[text.to_owned()])
}

/// Checks whether `pattern` occurs in a line of `output`. `...` matches anything, and runs of spaces are equal.
pub(crate) fn has_match(output: &str, pattern: &str) -> bool {
    let squeeze = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let pattern = squeeze(pattern);
    output.lines().map(squeeze).any(|line| {
        let mut parts = pattern.split("...");
        parts.try_fold(line.as_str(), |rest, part| Some(rest.split_once(part)?.1)).is_some()
    })
}

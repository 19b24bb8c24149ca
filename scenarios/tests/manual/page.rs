//! Finds the pages of the manual, and extracts their fenced blocks.

use std::{
    env, fmt, fs,
    path::{Path, PathBuf},
};

use crate::{
    Outcome,
    directive::{Directives, is_directive},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Language {
    Yaml,
    Scenario,
    Console,
    Other,
}

#[derive(Clone, Debug)]
pub(crate) struct Block {
    pub path: String,
    /// The line of the opening fence.
    pub line: usize,
    pub language: Language,
    /// The content, without the indentation of the fence.
    pub text: String,
    pub directives: Directives,
}

impl Block {
    pub(crate) fn is_tested_as(&self, language: Language) -> bool {
        self.language == language && !self.directives.is_exempt
    }
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.path, self.line)
    }
}

#[derive(Debug)]
pub(crate) struct Page {
    pub path: String,
    pub blocks: Vec<Block>,
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)
    }
}

impl Page {
    pub(crate) fn read(path: &str) -> Outcome<Self> {
        Self::parse(path, &read_file(path))
    }

    pub(crate) fn parse(path: &str, markdown: &str) -> Outcome<Self> {
        let at = |line: usize| move |error: String| format!("{path}:{line}: {error}");
        let mut lines = (1..).zip(markdown.lines().chain([""]));
        let (mut blocks, mut comments) = (Vec::new(), Vec::new());
        while let Some((line, text)) = lines.next() {
            if let Some(comment) = whole_line_comment(text) {
                comments.push((line, comment));
            } else if let Some((fence, info)) = opening_fence(text) {
                let language = parse_language(info).map_err(at(line))?;
                let mut directives = Directives::default();
                for (line, comment) in comments.drain(..) {
                    directives.add(language, line, comment).map_err(at(line))?;
                }
                let indent = text.len() - text.trim_start().len();
                let text = read_content(&mut lines, fence, indent).map_err(at(line))?;
                blocks.push(Block { path: path.to_owned(), line, language, text, directives });
            } else if let Some((line, _)) = comments.drain(..).find(|(_, it)| is_directive(it)) {
                return Err(at(line)("misplaced directive: no block is directly below".to_owned()));
            } else {
                check_prose(text).map_err(at(line))?;
            }
        }
        Ok(Self { path: path.to_owned(), blocks })
    }
}

fn whole_line_comment(line: &str) -> Option<&str> {
    Some(line.trim().strip_prefix("<!--")?.strip_suffix("-->")?.trim())
}

/// Splits an opening fence into its delimiter and its info string.
fn opening_fence(line: &str) -> Option<(&str, &str)> {
    let line = line.trim();
    let info = line.trim_start_matches(['`', '~']);
    let fence = &line[..line.len() - info.len()];
    (fence.len() >= 3 && !info.contains('`')).then_some((fence, info))
}

fn parse_language(info: &str) -> Outcome<Language> {
    match info.split_whitespace().next().unwrap_or_default().to_lowercase().as_str() {
        "yaml" => Ok(Language::Yaml),
        "scenario" => Ok(Language::Scenario),
        "console" => Ok(Language::Console),
        // These would exempt an example without giving a reason.
        "" | "yml" | "sh" | "bash" | "shell" => {
            Err("label the block yaml, scenario, console or text".to_owned())
        }
        _ => Ok(Language::Other),
    }
}

fn read_content<'a>(
    lines: &mut impl Iterator<Item = (usize, &'a str)>,
    fence: &str,
    indent: usize,
) -> Outcome<String> {
    let mut content = String::new();
    for (_, line) in lines {
        if opening_fence(line).is_some_and(|(it, info)| it.starts_with(fence) && info.is_empty()) {
            return Ok(content);
        }
        let spaces = line.len() - line.trim_start_matches(' ').len();
        content.extend([&line[spaces.min(indent)..], "\n"]);
    }
    Err("the block is not closed".to_owned())
}

/// Rejects fences and directives that share a line with other text, where they would be overlooked.
fn check_prose(line: &str) -> Outcome {
    let comment = line.split_once("<!--").filter(|(before, _)| !before.contains('`'));
    if comment.is_some_and(|(_, it)| is_directive(it.trim())) {
        Err("misplaced directive: it must be one whole line".to_owned())
    } else if line.matches("```").count() == 1 {
        Err("a fence must be on a line of its own".to_owned())
    } else {
        Ok(())
    }
}

pub(crate) fn repository_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Reads a file of the repository.
pub(crate) fn read_file(path: &str) -> String {
    fs::read_to_string(repository_root().join(path))
        .unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Lists the files under a folder of the repository, recursively and in order.
pub(crate) fn list_files(folder: &str, suffix: &str) -> Vec<String> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(repository_root().join(folder)).expect("a folder") {
        let entry = entry.expect("a folder entry");
        let path = format!("{folder}/{}", entry.file_name().display());
        if entry.path().is_dir() {
            paths.extend(list_files(&path, suffix));
        } else if path.ends_with(suffix) {
            paths.push(path);
        }
    }
    paths.sort();
    paths
}

pub(crate) fn manual_paths() -> Vec<String> {
    [vec!["README.md".to_owned()], list_files("docs", ".md")].concat()
}

pub(crate) fn is_selected(path: &str) -> bool {
    env::var("MANUAL_PAGE").unwrap_or_default().split(',').any(|part| path.contains(part))
}

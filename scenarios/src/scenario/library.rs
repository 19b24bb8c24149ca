//! The built-in scenario files, and scenario lookup by name, path or wildcard pattern.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use chaos::{text, text::TextFileReadError};

use crate::scenario::{InvalidScenario, Scenario, nearest::closest_match, parse};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedScenario {
    /// The built-in name or the file path. Passing it on the command line selects the same scenario.
    pub name: String,
    pub scenario: Scenario,
}

/// The name and text of each built-in scenario, sorted by file name. `build.rs` generates the list.
static BUILT_IN_SCENARIOS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/built_in.rs"));

const MAX_SCENARIO_FILE_BYTES: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("{0}")]
    Refused(InvalidScenario),
    #[error("error: failed to read {path}: {source}")]
    Unreadable { path: String, source: TextFileReadError },
    /// No built-in scenario or file has this name.
    #[error(
        "error: there is no built-in scenario or file named `{name}`{}\n  give the path of a \
         .scenario file, or list the built-in scenarios with `scenarios list --short`",
        .near.map(|near| format!("\n  did you mean `{near}`?")).unwrap_or_default()
    )]
    Unknown {
        name: String,
        /// The most similar built-in name, as a suggestion.
        near: Option<&'static str>,
    },
}

/// Returns all built-in scenarios, sorted by name.
///
/// # Errors
///
/// Fails if a built-in scenario does not parse. A unit test checks that they all do.
pub(crate) fn all_built_in() -> Result<Vec<NamedScenario>, LoadError> {
    BUILT_IN_SCENARIOS.iter().map(|(name, _)| find(name)).collect()
}

/// Loads scenarios by built-in name, by file path, or by a name pattern with `*` wildcards.
///
/// # Errors
///
/// Fails if nothing matches, or a scenario cannot be read or parsed.
pub(crate) fn find_matching(pattern_or_path: &str) -> Result<Vec<NamedScenario>, LoadError> {
    if !pattern_or_path.contains('*') || pattern_or_path.contains('/') {
        return find(pattern_or_path).map(|entry| vec![entry]);
    }
    let fitting =
        BUILT_IN_SCENARIOS.iter().filter(|(name, _)| matches_wildcard(pattern_or_path, name));
    let found = fitting.map(|(name, _)| find(name)).collect::<Result<Vec<_>, _>>()?;
    if found.is_empty() { Err(unknown_scenario_error(pattern_or_path)) } else { Ok(found) }
}

fn matches_wildcard(pattern: &str, name: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == name,
        Some((begin, rest)) => name.strip_prefix(begin).is_some_and(|left| {
            let mut ends = left.char_indices().map(|(at, _)| at).chain([left.len()]);
            ends.any(|at| matches_wildcard(rest, &left[at..]))
        }),
    }
}

#[must_use]
pub(crate) fn built_in_scenario_text(name: &str) -> Option<&'static str> {
    BUILT_IN_SCENARIOS.iter().find(|(known, _)| *known == name).map(|(_, text)| *text)
}

/// Loads a scenario by built-in name or by file path.
///
/// # Errors
///
/// Fails if it does not exist, or cannot be read or parsed.
pub fn find(name_or_path: &str) -> Result<NamedScenario, LoadError> {
    if let Some((name, text)) = BUILT_IN_SCENARIOS.iter().find(|(name, _)| *name == name_or_path) {
        return parse_named_scenario(name, &format!("{name}.scenario"), text);
    }
    let looks_like_path = name_or_path.contains('/') || name_or_path.ends_with(".scenario");
    if looks_like_path || Path::new(name_or_path).is_file() {
        let text = read_scenario_file(Path::new(name_or_path))
            .map_err(|source| LoadError::Unreadable { path: name_or_path.to_owned(), source })?;
        return parse_named_scenario(name_or_path, name_or_path, &text);
    }
    Err(unknown_scenario_error(name_or_path))
}

/// Reads the text that [`find`] has parsed again. Returns `None` for a pipe, which can be read only once.
pub(super) fn reread(name_or_path: &str) -> Option<String> {
    let path = Some(Path::new(name_or_path)).filter(|it| it.is_file());
    let built_in = built_in_scenario_text(name_or_path).map(str::to_owned);
    built_in.or_else(|| read_scenario_file(path?).ok())
}

/// Reads a scenario file. Fails if it is larger than `MAX_SCENARIO_FILE_BYTES`.
fn read_scenario_file(path: &Path) -> Result<String, TextFileReadError> {
    let mut bytes = Vec::new();
    // The file may be endless, like `/dev/zero`. One extra byte is enough to show that it exceeds the limit.
    File::open(path)?.take(MAX_SCENARIO_FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_SCENARIO_FILE_BYTES {
        let why = "the file is too large. Split it into several scenarios of at most 1 MiB each";
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why).into());
    }
    text::decode_text(&bytes)
}

fn unknown_scenario_error(name_or_path: &str) -> LoadError {
    let names: Vec<&'static str> = BUILT_IN_SCENARIOS.iter().map(|(name, _)| *name).collect();
    let begins = |name: &&&'static str| !name_or_path.is_empty() && name.starts_with(name_or_path);
    let near = closest_match(name_or_path, &names).or_else(|| names.iter().find(begins).copied());
    LoadError::Unknown { name: name_or_path.to_owned(), near }
}

fn parse_named_scenario(name: &str, file: &str, text: &str) -> Result<NamedScenario, LoadError> {
    let invalid = |diagnostics| InvalidScenario { file: file.to_owned(), diagnostics };
    let scenario = parse(text).map_err(invalid).map_err(LoadError::Refused)?;
    Ok(NamedScenario { name: name.to_owned(), scenario })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn every_file_in_the_folder_is_built_in() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/files");
        let entries = fs::read_dir(folder).expect("the folder is there");
        let names = entries.map(|entry| entry.expect("readable").file_name());
        let mut names: Vec<String> = names.map(|it| it.to_string_lossy().into_owned()).collect();
        names.sort();
        let built_in: Vec<String> =
            BUILT_IN_SCENARIOS.iter().map(|(name, _)| format!("{name}.scenario")).collect();
        assert_eq!(names, built_in);
        assert_eq!(all_built_in().expect("scenarios").len(), built_in.len());
    }

    #[test]
    fn an_unknown_name_gets_a_suggestion() {
        let answer = find("walk-1-3-5-31").expect_err("unknown").to_string();
        assert!(answer.contains("did you mean `walk-1-3-5-3-1`?"), "{answer}");
    }

    #[test]
    fn a_star_stands_for_any_letters() {
        assert!(matches_wildcard("tls-*", "tls-on") && matches_wildcard("*-*-on", "tls-is-on"));
        assert!(matches_wildcard("*", "a"));
        assert!(!matches_wildcard("tls-*", "no-tls-on") && !matches_wildcard("*-off", "tls-on"));
        let found = find_matching("walk-*").expect("some");
        assert!(found.iter().any(|entry| entry.name == "walk-1-3-5-3-1"));
        assert!(find_matching("nothing-*").is_err());
    }

    #[test]
    fn the_size_limit_is_exact() {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        let load = |size: usize| {
            let text = "cluster demo: size 1, version 3.6.16\nstep \"a\"\nwait 1s\n#";
            let padded = text.to_owned() + &"x".repeat(size - text.len());
            fs::write(file.path(), padded).expect("writable");
            find(&file.path().to_string_lossy())
        };
        assert!(load(MAX_SCENARIO_FILE_BYTES).is_ok());
        let answer = load(MAX_SCENARIO_FILE_BYTES + 1).expect_err("too large").to_string();
        assert!(answer.contains("at most 1 MiB"), "{answer}");
    }

    #[test]
    fn a_file_that_is_not_there_is_named() {
        let answer = find("no/such.scenario").expect_err("missing").to_string();
        assert!(answer.contains("failed to read no/such.scenario"), "{answer}");
    }
}

//! The directives above a block, and which blocks each applies to.

use crate::{Outcome, page::Language};

/// What exists before a manifest is applied. Each includes the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Given {
    Cluster,
    Backups,
    ContinuousBackup,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Expect {
    Valid,
    Condition { name: String, status: String, reason: Option<String> },
    Failure,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Directives {
    pub given: Option<Given>,
    pub expect: Option<Expect>,
    /// Hidden commands, with their line numbers.
    pub setup: Vec<(usize, String)>,
    pub file: Option<String>,
    pub is_exempt: bool,
}

impl Directives {
    /// Adds the directive `text`, which is on `line` above a block of `language`.
    pub(crate) fn add(&mut self, language: Language, line: usize, text: &str) -> Outcome {
        let (name, value) = text.split_once(':').unwrap_or((text, ""));
        let value = value.trim();
        let (applies, is_repeated) = match (name, value) {
            ("not tested", "") => return Err("`not tested` needs a reason".to_owned()),
            ("not tested", _) => {
                (language != Language::Other, std::mem::replace(&mut self.is_exempt, true))
            }
            ("given", _) => {
                (language == Language::Yaml, self.given.replace(parse_given(value)?).is_some())
            }
            ("expect", _) => {
                let expect = parse_expect(value)?;
                let owner =
                    if expect == Expect::Failure { Language::Console } else { Language::Yaml };
                (language == owner, self.expect.replace(expect).is_some())
            }
            ("setup" | "file", "") => return Err(format!("`{name}` needs a value")),
            ("setup", _) => {
                self.setup.push((line, value.to_owned()));
                (language == Language::Console, false)
            }
            ("file", _) if value.contains('/') => {
                return Err("`file` takes a name, not a path".to_owned());
            }
            ("file", _) => (true, self.file.replace(value.to_owned()).is_some()),
            _ => return Err(format!("unknown directive `{text}`")),
        };
        let needs_a_run = self.given.is_some() || self.expect.is_some() || !self.setup.is_empty();
        if !applies {
            Err(format!("misplaced directive: `{text}` does not apply to this kind of block"))
        } else if is_repeated {
            Err(format!("misplaced directive: this block already has `{name}`"))
        } else if self.is_exempt && needs_a_run {
            Err("misplaced directive: `not tested` can only be combined with `file`".to_owned())
        } else {
            Ok(())
        }
    }
}

/// Tells directives, even misspelled ones, from other comments such as the markers of generated tables.
pub(crate) fn is_directive(comment: &str) -> bool {
    let has_short_label =
        comment.split_once(':').is_some_and(|(label, _)| label.split(' ').count() <= 2);
    has_short_label
        || ["not tested", "given", "expect", "setup"].iter().any(|it| comment.starts_with(it))
}

fn parse_given(value: &str) -> Outcome<Given> {
    match value {
        "cluster" => Ok(Given::Cluster),
        "backups" => Ok(Given::Backups),
        "continuous backup" => Ok(Given::ContinuousBackup),
        _ => Err(format!("unknown directive `given: {value}`")),
    }
}

fn parse_expect(value: &str) -> Outcome<Expect> {
    let words: Vec<&str> = value.split([' ', '=']).collect();
    match words[..] {
        ["valid"] => Ok(Expect::Valid),
        ["failure"] => Ok(Expect::Failure),
        [name, status @ ("True" | "False" | "Unknown"), ref reason @ ..] if reason.len() <= 1 => {
            let reason = reason.first().map(|it| (*it).to_owned());
            Ok(Expect::Condition { name: name.to_owned(), status: status.to_owned(), reason })
        }
        _ => Err(format!("unknown directive `expect: {value}`")),
    }
}

//! Builds the diagnostic for a line that matches no sentence pattern: what was expected, what was found, and similar
//! patterns.

use super::{
    Diagnostic,
    lexer::Word,
    matching::{SentencePatternMismatch, matching_prefix_len, parse_statement},
    nearest::closest_match,
    sentence::{
        ScenarioFileSection, Sentence, canonical_sentence_patterns, format_pattern_for_help,
    },
    suggestions::nearest_sentences,
};

/// Maximum number of patterns to suggest for an unknown first word.
const MAX_SUGGESTIONS: usize = 12;

const LIST_ALL_HELP: &str = "to list all valid scenario lines, run `scenarios language`";

/// Leading keywords, each with synonyms that users are likely to try instead.
const KEYWORD_SYNONYMS: &[(&str, &[&str])] = &[
    ("partition", &["cut", "isolate", "disconnect", "split", "block", "drop"]),
    ("in", &["after", "at", "later"]),
    ("every", &["repeat", "loop", "each"]),
    ("kill", &["crash", "terminate", "oom"]),
    ("power off", &["reboot", "shutdown", "shut", "switch"]),
    ("slow down", &["delay", "lag", "latency", "overload"]),
    ("multiply the traffic", &["load", "increase", "burst", "traffic"]),
    ("cordon", &["close"]),
    ("wait", &["sleep"]),
    ("expect", &["assert", "check", "verify", "ensure"]),
    ("heal everything", &["recover", "repair", "fix", "reconnect"]),
    ("scale to", &["resize", "shrink"]),
    ("back up", &["backup", "snapshot"]),
];

pub(super) fn syntax_diagnostic(
    words: &[Word],
    mismatch: &SentencePatternMismatch,
    (line_number, text): (usize, &str),
    section: ScenarioFileSection,
) -> Diagnostic {
    if let Some(diagnostic) = misplaced_sentence_diagnostic(words, (line_number, text), section) {
        return diagnostic;
    }
    let expected = join_alternatives(&mismatch.expected);
    let found = words.get(mismatch.at);
    let (column, length) = match found {
        Some(word) => (word.column, word.length),
        None => (text.trim_end().chars().count() + 1, 1),
    };
    let message = match (found, &mismatch.reason) {
        (Some(_), Some(reason)) => reason.clone(),
        (Some(word), None) => format!("expected {expected}, found `{}`", word.text),
        (None, _) => format!("expected {expected}, found the end of the line"),
    };
    let closest_keyword = found.and_then(|word| closest_match(&word.text, &mismatch.literals));
    let mut diagnostic = Diagnostic::new(line_number, column, length, text, message);
    diagnostic.label = match mismatch.expected.len() {
        _ if found.is_some() && mismatch.reason.is_some() => "invalid value starts here".to_owned(),
        0..=3 => format!("expected {expected}"),
        _ => "unexpected text starts here".to_owned(),
    };
    diagnostic.help = closest_keyword.map(|literal| format!("did you mean `{literal}`?"));
    diagnostic.allowed = suggest_patterns_for_error(words, mismatch, section);
    let begins = mismatch.at == 0 || words[mismatch.at - 1].text == ":";
    if let Some(word) = found.filter(|_| begins && mismatch.expected.len() > MAX_SUGGESTIONS) {
        diagnostic.message = match mismatch.at {
            0 => format!("a line {} cannot start with `{}`", describe_place(section), word.text),
            _ => format!("expected a fault after the colon, found `{}`", word.text),
        };
        explain_unknown_keyword(&mut diagnostic, &word.text, closest_keyword, section);
    }
    if mismatch.reason.is_none() && closest_keyword.is_none()
        || diagnostic.allowed.iter().any(|it| it.ends_with("FAULT"))
    {
        add_nearest_sentences(&mut diagnostic, words, section);
    }
    diagnostic
}

/// Returns a diagnostic if `words` are a valid sentence in another section.
fn misplaced_sentence_diagnostic(
    words: &[Word],
    (line_number, text): (usize, &str),
    section: ScenarioFileSection,
) -> Option<Diagnostic> {
    use ScenarioFileSection::{End, Heading, Step};
    let home = [Step, Heading].into_iter().find(|it| parse_statement(words, *it).is_ok())?;
    let help = match (home, section) {
        (Heading, _) => "move it to the header, above the first `step` line",
        (_, End) if words.first()?.text == "expect" => "move it into a step, above `finally`",
        // The list of the closing checks says more about an action here.
        (_, End) => return None,
        _ => "add a line `step \"TITLE\"` above it",
    };
    let (first, last) = (words.first()?, words.last()?);
    let message = format!(
        "this sentence is valid {}, but not {}",
        describe_place(home),
        describe_place(section)
    );
    let length = last.column + last.length - first.column;
    let diagnostic = Diagnostic::new(line_number, first.column, length, text, message);
    Some(Diagnostic { help: Some(help.to_owned()), ..diagnostic })
}

/// Adds the nearest whole sentences to the suggestions. After a trigger such as `in 5s:`, those are faults.
fn add_nearest_sentences(
    diagnostic: &mut Diagnostic,
    words: &[Word],
    section: ScenarioFileSection,
) {
    let trigger = diagnostic.allowed.iter().find_map(|it| it.strip_suffix("FAULT"));
    let colon = words.iter().position(|it| it.text == ":" && it.column < diagnostic.column);
    let (trigger, rest) = trigger.zip(colon).map_or(("", words), |(it, at)| (it, &words[at + 1..]));
    let fits = |it: &&Sentence| match trigger {
        "" => it.places.contains(&section),
        _ => it.is_fault_without_trigger(),
    };
    let candidates: Vec<&Sentence> = canonical_sentence_patterns().filter(fits).collect();
    let nearest = nearest_sentences(rest, &candidates).into_iter();
    let mut all: Vec<String> = nearest.map(|it| format!("{trigger}{it}")).collect();
    if !all.is_empty() && (!trigger.is_empty() || diagnostic.allowed.len() > MAX_SUGGESTIONS) {
        diagnostic.allowed.clear();
    }
    all.retain(|it| !diagnostic.allowed.contains(it));
    diagnostic.allowed.extend(all);
    diagnostic.help.get_or_insert_with(|| LIST_ALL_HELP.to_owned());
}

fn describe_place(section: ScenarioFileSection) -> &'static str {
    match section {
        ScenarioFileSection::Heading => "before the first step",
        ScenarioFileSection::Step => "in a step",
        ScenarioFileSection::End => "after `finally`",
    }
}

/// Sets the help of `diagnostic` for the unknown keyword `word`. If a similar keyword exists, suggests that keyword
/// and the line patterns that start with it.
fn explain_unknown_keyword(
    diagnostic: &mut Diagnostic,
    word: &str,
    closest_keyword: Option<&str>,
    section: ScenarioFileSection,
) {
    let typed = word.to_ascii_lowercase();
    let is_mark = !typed.contains(char::is_alphabetic);
    let meant = KEYWORD_SYNONYMS.iter().find(|(_, tried)| tried.contains(&typed.as_str()));
    let meant = meant.map(|(begin, _)| *begin).or(closest_keyword).filter(|_| !is_mark);
    diagnostic.help = Some(match meant {
        Some(meant) => format!("did you mean `{meant}`?"),
        None if is_mark => format!("remove `{word}`: lines do not take bullets or numbering"),
        None => LIST_ALL_HELP.to_owned(),
    });
    let here = canonical_sentence_patterns().filter(|sentence| sentence.places.contains(&section));
    let is_meant = |line: &String| meant.is_some_and(|meant| line.starts_with(meant));
    let lines = here.map(|it| format_pattern_for_help(&it.form));
    diagnostic.allowed = lines.filter(is_meant).take(MAX_SUGGESTIONS).collect();
}

fn join_alternatives(expected: &[String]) -> String {
    match expected {
        [] => "nothing more".to_owned(),
        [one] => one.clone(),
        [rest @ .., last] => format!("{} or {last}", rest.join(", ")),
    }
}

/// Returns the valid line patterns to suggest for a syntax error. Each one matches the line up to the error's position.
fn suggest_patterns_for_error(
    words: &[Word],
    mismatch: &SentencePatternMismatch,
    section: ScenarioFileSection,
) -> Vec<String> {
    let here = canonical_sentence_patterns().filter(|sentence| sentence.places.contains(&section));
    let matching = here.filter(|sentence| matching_prefix_len(words, sentence) >= mismatch.at);
    matching.map(|sentence| format_pattern_for_help(&sentence.form)).collect()
}

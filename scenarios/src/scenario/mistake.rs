//! Builds the diagnostic for a line that matches no sentence pattern: what was expected, what was found, and similar
//! patterns.

use super::{
    Diagnostic,
    matching::{Mismatch, fits_up_to},
    nearest::nearest,
    sentence::{Place, sentences, wording},
    words::Word,
};

/// Maximum number of patterns to suggest for an unknown first word.
const LISTED: usize = 12;

/// Leading keywords, each with synonyms that users are likely to try instead.
const MEANT: &[(&str, &[&str])] = &[
    ("cut", &["partition", "isolate", "disconnect", "split", "block", "drop"]),
    ("in", &["after", "at", "later"]),
    ("every", &["repeat", "loop", "each"]),
    ("kill", &["crash", "terminate", "oom"]),
    ("switch off", &["reboot", "shutdown", "shut", "power"]),
    ("slow down", &["delay", "lag", "latency", "overload"]),
    ("multiply the traffic", &["load", "increase", "burst", "traffic"]),
    ("close the node", &["cordon"]),
    ("wait", &["sleep"]),
    ("expect", &["assert", "check", "verify", "ensure"]),
    ("heal everything", &["recover", "repair", "fix", "reconnect"]),
    ("scale to", &["resize", "shrink"]),
    ("back up", &["backup", "snapshot"]),
];

/// Builds the syntax error for line `number`, whose content is `text`.
pub(super) fn refuse(
    words: &[Word],
    mismatch: &Mismatch,
    (number, text): (usize, &str),
    place: Place,
) -> Diagnostic {
    let expected = either(&mismatch.expected);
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
    let near = found.and_then(|word| nearest(&word.text, &mismatch.literals));
    let mut diagnostic = Diagnostic::new(number, column, length, text, message);
    diagnostic.label = match mismatch.expected.len() {
        0..=3 => format!("expected {expected}"),
        _ => "no sentence pattern continues like this".to_owned(),
    };
    diagnostic.help = near.map(|literal| format!("did you mean `{literal}`?"));
    diagnostic.allowed = allowed(words, mismatch, place);
    let begins = mismatch.at == 0 || words[mismatch.at - 1].text == ":";
    if let Some(word) = found.filter(|_| begins && mismatch.expected.len() > LISTED) {
        unknown_beginning(&mut diagnostic, &word.text, near, place);
    }
    diagnostic
}

/// Rewrites the diagnostic for an unknown first word, listing only the likely patterns instead of all of them.
fn unknown_beginning(diagnostic: &mut Diagnostic, word: &str, near: Option<&str>, place: Place) {
    let typed = word.to_ascii_lowercase();
    let is_mark = !typed.contains(char::is_alphabetic);
    let meant = MEANT.iter().find(|(_, tried)| tried.contains(&typed.as_str()));
    let meant = meant.map(|(begin, _)| *begin).or(near).filter(|_| !is_mark);
    diagnostic.message = format!("no sentence allowed here starts with `{word}`");
    diagnostic.help = Some(match meant {
        Some(meant) => format!("did you mean `{meant}`?"),
        None if is_mark => format!("remove `{word}`: lines do not take bullets or numbering"),
        None => "`scenarios language` lists every sentence".to_owned(),
    });
    let here = sentences().filter(|sentence| sentence.places.contains(&place));
    let is_meant = |line: &String| meant.is_some_and(|meant| line.starts_with(meant));
    diagnostic.allowed = here.map(|it| wording(&it.form)).filter(is_meant).take(LISTED).collect();
}

fn either(expected: &[String]) -> String {
    match expected {
        [] => "nothing more".to_owned(),
        [one] => one.clone(),
        [rest @ .., last] => format!("{} or {last}", rest.join(", ")),
    }
}

/// Returns the patterns that match the line up to the error.
fn allowed(words: &[Word], mismatch: &Mismatch, place: Place) -> Vec<String> {
    sentences()
        .filter(|sentence| sentence.places.contains(&place))
        .filter(|sentence| fits_up_to(words, sentence) >= mismatch.at)
        .map(|sentence| wording(&sentence.form))
        .collect()
}

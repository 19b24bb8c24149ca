//! Finds the whole sentences that are nearest to a line that does not parse.

use super::{
    lexer::Word,
    nearest::closest_match,
    sentence::{Sentence, format_pattern_for_help},
};

const MAX_NEAREST_SENTENCES: usize = 3;

/// Words of the language, each with those that users are likely to try instead.
const SYNONYMS: &[(&str, &[&str])] = &[
    ("delete", &["restart", "remove", "destroy", "recreate"]),
    ("kill", &["crash", "restart", "terminate"]),
    ("freeze", &["time", "timeout", "hang", "unresponsive"]),
    ("partition", &["cut", "isolate", "disconnect", "split"]),
    ("slow", &["delay", "lag", "throttle"]),
    ("power", &["reboot", "shutdown", "outage"]),
    ("packets", &["loss", "lose", "lossy"]),
    ("moving", &["election", "elections", "storm"]),
    ("pvc", &["volume", "claim"]),
    ("expect", &["assert", "check", "verify", "ensure"]),
];

/// Words that say nothing about which sentence is meant. Targets are among them, because most faults take any.
const FILLER_WORDS: [&str; 14] = [
    "the", "a", "an", "of", "for", "to", "is", "are", "let", "within", "by", "follower", "member",
    "expect",
];

/// Returns the sentences that share the most words with `words`, best first. A rare word counts more than a common one.
pub(super) fn nearest_sentences(words: &[Word], candidates: &[&Sentence]) -> Vec<String> {
    let typed = words.iter().filter(|it| !it.quoted).map(|it| it.text.to_lowercase());
    let typed: Vec<String> = typed.filter(|it| !FILLER_WORDS.contains(&it.as_str())).collect();
    let forms: Vec<String> = candidates.iter().map(|it| it.form.to_lowercase()).collect();
    let mut scores = vec![0.0; forms.len()];
    for word in typed.iter().filter(|it| it.starts_with(char::is_alphabetic)).take(20) {
        let matches: Vec<usize> =
            (0..forms.len()).filter(|it| has_word(&forms[*it], word)).collect();
        let weight = (1.0 + forms.len() as f64 / matches.len().max(1) as f64).ln();
        matches.into_iter().for_each(|index| scores[index] += weight);
    }
    let mut ranked: Vec<usize> = (0..forms.len()).filter(|it| scores[*it] > 0.0).collect();
    ranked.sort_by(|one, other| {
        scores[*other].total_cmp(&scores[*one]).then(forms[*one].len().cmp(&forms[*other].len()))
    });
    ranked.truncate(MAX_NEAREST_SENTENCES);
    ranked.into_iter().map(|index| format_pattern_for_help(&candidates[index].form)).collect()
}

fn has_word(form: &str, typed: &str) -> bool {
    let keywords: Vec<&str> = form.split([' ', '|']).filter(|it| !it.starts_with('<')).collect();
    let mut meant = SYNONYMS.iter().filter(|(_, tried)| tried.contains(&typed));
    keywords.contains(&typed)
        || meant.any(|(word, _)| keywords.contains(word))
        || typed.len() > 4 && closest_match(typed, &keywords).is_some()
}

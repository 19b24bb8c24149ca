//! Matches a tokenised scenario line against the grammar. An error points to the first word that does not fit.

use super::{
    Action,
    lexer::Word,
    sentence::{
        ScenarioFileSection, Sentence, Statement, canonical_sentence_patterns,
        sentence_patterns_with_older_wording,
    },
    slot::{SlotValue, count_placeholder_words, describe_expected_value, parse_placeholder_value},
};

/// Describes why a line matches no sentence pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentencePatternMismatch {
    /// Index of the first word that no pattern accepts, or the word count if the line ends too early.
    pub at: usize,
    /// What the parser expected instead of the mismatched word, such as "a duration". One entry per alternative.
    pub expected: Vec<String>,
    /// The keywords that could replace the mismatched word, for "did you mean" suggestions.
    pub literals: Vec<&'static str>,
    /// The parse error, if the word is an invalid value for a placeholder such as `<size>`.
    pub reason: Option<String>,
}

type ParseResult<T> = Result<T, SentencePatternMismatch>;

/// Parses a tokenised line into a statement.
///
/// # Errors
///
/// When the line matches no pattern that is allowed in `section`.
pub fn parse_statement(words: &[Word], section: ScenarioFileSection) -> ParseResult<Statement> {
    parse_with_current_or_older_patterns(words, |sentence| sentence.places.contains(&section))
}

/// Matches `words` against the current patterns first, then the older wordings, so a current pattern always wins.
fn parse_with_current_or_older_patterns(
    words: &[Word],
    is_allowed: impl Fn(&Sentence) -> bool,
) -> ParseResult<Statement> {
    let allowed = canonical_sentence_patterns().filter(|it| is_allowed(it));
    let aliases = sentence_patterns_with_older_wording().filter(|it| is_allowed(it));
    parse_with_first_matching_pattern(words, allowed).or_else(|canonical| {
        parse_with_first_matching_pattern(words, aliases).map_err(|alias| {
            // A mistyped canonical sentence can match one more word of an alias by chance. Report the alias's error
            // only for an invalid value after that word, or for a wrong word further on.
            let lead = if alias.reason.is_some() { 1 } else { 2 };
            if (canonical.at + lead..words.len()).contains(&alias.at) { alias } else { canonical }
        })
    })
}

fn parse_with_first_matching_pattern(
    words: &[Word],
    sentences: impl Iterator<Item = &'static Sentence>,
) -> ParseResult<Statement> {
    let mut best =
        SentencePatternMismatch { at: 0, expected: Vec::new(), literals: Vec::new(), reason: None };
    for sentence in sentences {
        match match_sentence(words, sentence) {
            Ok(values) => {
                if let Some(statement) = sentence.build_statement(&values) {
                    return Ok(statement);
                }
            }
            Err(mismatch) => best = pick_later_mismatch_or_merge(best, mismatch),
        }
    }
    Err(best)
}

/// Returns the parse error that occurs later in the line. Errors at the same word are merged into one.
fn pick_later_mismatch_or_merge(
    mut furthest: SentencePatternMismatch,
    other: SentencePatternMismatch,
) -> SentencePatternMismatch {
    match other.at.cmp(&furthest.at) {
        std::cmp::Ordering::Less => furthest,
        std::cmp::Ordering::Greater => other,
        std::cmp::Ordering::Equal => {
            for text in other.expected {
                if !furthest.expected.contains(&text) {
                    furthest.expected.push(text);
                }
            }
            furthest.literals.extend(other.literals);
            furthest.reason = furthest.reason.or(other.reason);
            furthest
        }
    }
}

#[must_use]
pub(crate) fn matching_prefix_len(words: &[Word], sentence: &'static Sentence) -> usize {
    match_sentence(words, sentence).map_or_else(|mismatch| mismatch.at, |_| words.len())
}

fn match_sentence(words: &[Word], sentence: &'static Sentence) -> ParseResult<Vec<SlotValue>> {
    let mut values = Vec::new();
    let mut at = 0;
    for part in sentence.form.split(' ') {
        let word = words.get(at);
        if let Some(slot) = part.strip_prefix('<').and_then(|rest| rest.strip_suffix('>')) {
            if slot == "fault" {
                values.push(parse_fault(words, at)?);
                return Ok(values);
            }
            let width = count_placeholder_words(slot, &words[at.min(words.len())..]);
            let taken = words.get(at..words.len().min(at + width));
            match taken.filter(|it| !it.is_empty()).map(|it| parse_placeholder_value(slot, it)) {
                Some(Ok(value)) => values.push(value),
                other => {
                    let reason = other.and_then(Result::err);
                    return Err(invalid_placeholder_error(slot, words, at, reason));
                }
            }
            at += width - 1;
        } else if !word.is_some_and(|word| {
            !word.quoted && part.split('|').any(|p| p.eq_ignore_ascii_case(&word.text))
        }) {
            let literals: Vec<&str> = part.split('|').collect();
            let expected = literals.iter().take(1).map(|text| format!("`{text}`")).collect();
            return Err(SentencePatternMismatch { at, expected, literals, reason: None });
        }
        at += 1;
    }
    if at < words.len() {
        let expected = vec!["the end of the line".to_owned()];
        return Err(SentencePatternMismatch { at, expected, literals: Vec::new(), reason: None });
    }
    Ok(values)
}

/// Builds the error for a missing or invalid placeholder value that starts at `words[word_index]`.
fn invalid_placeholder_error(
    slot: &str,
    words: &[Word],
    word_index: usize,
    reason: Option<String>,
) -> SentencePatternMismatch {
    let first = words.get(word_index).map(|word| word.text.to_ascii_lowercase());
    // In a fault target such as `the boss`, only the second word is wrong, so the error points at that word.
    let second = match first.as_deref() {
        _ if !matches!(slot, "member" | "peer") => &[][..],
        Some("the") => &["leader"],
        Some("a") => &["follower", "learner", "majority", "zone"],
        Some("all") => &["members"],
        _ => &[],
    };
    // A word without a digit was not meant as a percentage or a percentile.
    let has_digit = first.is_some_and(|it| it.contains(|c: char| c.is_ascii_digit()));
    SentencePatternMismatch {
        at: word_index + usize::from(!second.is_empty()),
        expected: vec![describe_expected_value(slot).to_owned()],
        literals: second.to_vec(),
        reason: reason.filter(|_| second.is_empty() && (has_digit || !slot.starts_with("percent"))),
    }
}

fn parse_fault(words: &[Word], word_index: usize) -> ParseResult<SlotValue> {
    let rest = words.get(word_index..).unwrap_or_default();
    match parse_with_current_or_older_patterns(rest, Sentence::is_fault_without_trigger) {
        Ok(Statement::Do(Action::InjectFault(scheduled))) => Ok(SlotValue::Fault(scheduled.fault)),
        Ok(_) => Err(invalid_placeholder_error("fault", words, word_index, None)),
        Err(mismatch) => Err(SentencePatternMismatch { at: word_index + mismatch.at, ..mismatch }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{
        aliases::{current_and_legacy_syntax_pairs, original_pattern, sentence_in_older_wording},
        lexer::split_words,
    };

    fn parse_sample(form: &str, place: ScenarioFileSection) -> ParseResult<Statement> {
        let samples = [
            ("<name>", "demo"),
            ("<size>", "2"),
            ("<duration>", "5s"),
            ("<title>", "\"quorum\""),
            ("<member>", "member 2"),
            ("<peer>", "the leader"),
            ("<fault>", "kill the leader"),
        ];
        let line =
            samples.iter().fold(form.to_owned(), |line, (slot, value)| line.replace(slot, value));
        parse_statement(&split_words(&line).expect("no open quote"), place)
    }

    #[test]
    fn each_alias_names_a_sentence_with_the_same_slots() {
        let slots = |form: &'static str| form.split(' ').filter(|word| word.starts_with('<'));
        for (form, alias) in current_and_legacy_syntax_pairs() {
            let is_known = canonical_sentence_patterns().any(|it| it.form == form);
            assert!(is_known, "no sentence `{form}`");
            assert!(slots(alias).eq(slots(form)), "{alias}");
        }
    }

    #[test]
    fn each_alias_parses_like_its_sentence() {
        for (form, alias) in current_and_legacy_syntax_pairs() {
            let sentence = canonical_sentence_patterns().find(|it| it.form == form).expect(form);
            let mut prefixes = vec![""];
            if sentence.is_fault_without_trigger() {
                prefixes.extend(["in 2s: ", "every 2s: ", "when a pod is going: "]);
            }
            for &place in sentence.places {
                for prefix in &prefixes {
                    let expected = parse_sample(&format!("{prefix}{form}"), place).expect(form);
                    let found = parse_sample(&format!("{prefix}{alias}"), place);
                    assert_eq!(found, Ok(expected), "{prefix}{alias}");
                }
            }
        }
    }

    #[test]
    fn an_older_fault_prints_in_standard_terms_and_keeps_its_name_and_trace_text() {
        let older = "cut the link between member 2 and the leader for 5s";
        let Ok(Statement::Do(Action::InjectFault(it))) =
            parse_sample(older, ScenarioFileSection::Step)
        else {
            panic!("not a fault");
        };
        assert_eq!(it.to_string(), "partition member 2 from the leader for 5s");
        assert_eq!(it.fault.kind_name(), "cut the link between");
        let in_traces = original_pattern(it.fault.definition().syntax);
        assert_eq!(in_traces, "cut the link between <member> and <peer> for <duration>");
        assert_eq!(sentence_in_older_wording(&it.to_string()).as_deref(), Some(older));
    }

    #[test]
    fn aliases_do_not_change_the_error_for_a_mistyped_sentence() {
        for line in ["remove the pod of leader", "delete the pod and the volum of leader", "stop"] {
            let words = split_words(line).expect("no open quote");
            let allowed = canonical_sentence_patterns()
                .filter(|it| it.places.contains(&ScenarioFileSection::Step));
            let expected = parse_with_first_matching_pattern(&words, allowed).expect_err(line);
            assert_eq!(parse_statement(&words, ScenarioFileSection::Step), Err(expected));
        }
    }

    #[test]
    fn an_error_in_an_alias_points_to_the_wrong_word() {
        for (line, at) in [("cut off the leadr for 5s", 3), ("cut off leader for 5x", 4)] {
            assert_eq!(parse_sample(line, ScenarioFileSection::Step).expect_err(line).at, at);
        }
    }
}

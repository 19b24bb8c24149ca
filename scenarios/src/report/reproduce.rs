//! Shell quoting and splitting for the command line that reproduces a run.
//!
//! Invariants: [`split`] is the inverse of [`join`].

use chaos::text;
use operator::k8s::shell::quote_for_shell;

/// Joins words into one line that a POSIX shell splits into the same words.
#[must_use]
pub fn join(words: &[String]) -> String {
    words.iter().map(|word| quote_for_shell(word)).collect::<Vec<_>>().join(" ")
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidCommandLine {
    #[error("the command line has an unclosed quote")]
    UnclosedQuote,
    #[error("the command line has {0}")]
    Typographic(#[from] text::TypographicCharacter),
}

/// Splits a line into arguments as a POSIX shell does, without expanding anything.
///
/// # Errors
/// When a quote is never closed, or a word processor has changed the punctuation.
pub(crate) fn split(line: &str) -> Result<Vec<String>, InvalidCommandLine> {
    text::check_plain_punctuation(line)?;
    shlex::split(line).ok_or(InvalidCommandLine::UnclosedQuote)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn safe_arguments_are_not_quoted() {
        let words = ["run", "walk-1", "--seed", "7"].map(str::to_owned);
        assert_eq!(join(&words), "run walk-1 --seed 7");
    }

    #[test]
    fn split_rejects_typographic_characters() {
        let error = split("run a.scenario \u{2014}seed 7").expect_err("a dash");
        assert!(error.to_string().contains("a long dash (U+2014)"), "{error}");
    }

    proptest! {
        #[test]
        fn join_and_split_round_trip(
            words in proptest::collection::vec("[ -~é“”‘’—\u{a0}\u{200b}]{0,8}", 0..6),
        ) {
            prop_assert_eq!(split(&join(&words)), Ok(words));
        }
    }
}

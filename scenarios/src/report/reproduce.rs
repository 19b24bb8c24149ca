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

/// Splits a line into arguments, for the subset of POSIX shell syntax that [`join`] produces. Typographic quotes,
/// dashes and spaces in pasted text are normalised first.
///
/// # Errors
/// When a quote is never closed.
pub fn split(line: &str) -> Result<Vec<String>, &'static str> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let line = text::normalize_shell_line(line);
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match c {
            '\'' | '"' => {
                let word = word.get_or_insert_default();
                loop {
                    match chars.next() {
                        Some(inside) if inside == c => break,
                        Some(inside) => word.push(inside),
                        None => return Err("the command line has an unclosed quote"),
                    }
                }
            }
            '\\' => word.get_or_insert_default().extend(chars.next()),
            c if c.is_whitespace() => words.extend(word.take()),
            c => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    Ok(words)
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
    fn split_normalises_typographic_characters() {
        let pasted = "run\u{a0}\u{2018}a b.scenario\u{2019} \u{2014}seed 7";
        let words = ["run", "a b.scenario", "--seed", "7"].map(str::to_owned);
        assert_eq!(split(pasted), Ok(words.to_vec()));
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

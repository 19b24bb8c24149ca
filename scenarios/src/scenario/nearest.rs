//! "Did you mean" suggestions based on edit distance.

/// Returns the candidate closest to `text`, if it is close enough to be a typo.
#[must_use]
pub fn closest_match<'a>(text: &str, candidates: &[&'a str]) -> Option<&'a str> {
    let close = (text.chars().count() / 3).max(1);
    let ranked = candidates.iter().map(|candidate| (edit_distance(text, candidate), *candidate));
    ranked.filter(|(edits, _)| *edits <= close).min_by_key(|(edits, _)| *edits).map(|(_, it)| it)
}

/// Edit distance that counts insertions, deletions, substitutions and swaps of adjacent characters.
fn edit_distance(from: &str, to: &str) -> usize {
    let (from, to): (Vec<char>, Vec<char>) = (from.chars().collect(), to.chars().collect());
    let mut before_last = vec![0; to.len() + 1];
    let mut last: Vec<usize> = (0..=to.len()).collect();
    for (i, a) in from.iter().enumerate() {
        let mut row = vec![i + 1; to.len() + 1];
        for (j, b) in to.iter().enumerate() {
            let replaced = last[j] + usize::from(a != b);
            row[j + 1] = replaced.min(last[j + 1] + 1).min(row[j] + 1);
            if i > 0 && j > 0 && *a == to[j - 1] && from[i - 1] == *b {
                row[j + 1] = row[j + 1].min(before_last[j - 1] + 1);
            }
        }
        before_last = std::mem::replace(&mut last, row);
    }
    last[to.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typo_suggests_intended_word() {
        let words = ["create", "scale", "delete"];
        for (typo, meant) in [("craete", "create"), ("scal", "scale"), ("dlete", "delete")] {
            assert_eq!(closest_match(typo, &words), Some(meant));
        }
    }

    #[test]
    fn unrelated_word_has_no_suggestion() {
        assert_eq!(closest_match("upgrade", &["create", "scale", "delete"]), None);
    }
}

//! Quotes the arguments of commands that users paste into a shell, such as the kubectl commands in conditions.

/// Returns `word` in a form that a POSIX shell reads as that one word. Adds quotes only if they are needed.
#[must_use]
pub fn quote_for_shell(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./=:@%+,".contains(it);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Undoes [`quote_for_shell`]. Returns a word without quotes unchanged.
#[must_use]
pub fn unquote_shell_word(word: &str) -> String {
    let quoted = word.strip_prefix('\'').and_then(|it| it.strip_suffix('\''));
    quoted.map_or_else(|| word.to_owned(), |it| it.replace(r"'\''", "'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_is_quoted_only_if_the_shell_would_change_it() {
        for (word, quoted) in [
            ("/tmp/a-1.kubeconfig", "/tmp/a-1.kubeconfig"),
            ("/Ann's $files", r"'/Ann'\''s $files'"),
            ("'a'", r"''\''a'\'''"),
            ("", "''"),
        ] {
            assert_eq!(quote_for_shell(word), quoted);
            assert_eq!(unquote_shell_word(quoted), word);
        }
    }
}

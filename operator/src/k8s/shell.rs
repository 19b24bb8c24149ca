//! Quotes the arguments of commands that users paste into a shell, such as the kubectl commands in conditions.

/// Returns `word` in a form that a POSIX shell reads as that one word. Adds quotes only if they are needed.
#[must_use]
pub fn quote_for_shell(word: &str) -> String {
    // shlex would also quote `--seed=7` and `demo-0,demo-1`, which are safe as arguments.
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./=:@%+,".contains(it);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    let quoted = shlex::Quoter::new().allow_nul(true).quote(word);
    quoted.expect("shlex rejects only NUL, which is allowed here").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_is_quoted_only_if_the_shell_would_change_it() {
        for (word, quoted) in [
            ("/tmp/a-1.kubeconfig", "/tmp/a-1.kubeconfig"),
            ("a b", "'a b'"),
            ("$HOME", "'$HOME'"),
            ("Ann's", "\"Ann's\""),
            ("", "''"),
        ] {
            assert_eq!(quote_for_shell(word), quoted);
        }
    }
}

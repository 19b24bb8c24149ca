//! A line as words with their places.
//!
//! Owns: what separates words, quoting, comments.
//! Always holds: each word knows the column where it stands, so that a mistake can be pointed at.

use crate::text::{is_blank, plain_quote};

/// One word of a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word {
    /// The text, without quotes.
    pub text: String,
    /// Whether it stood in quotes.
    pub quoted: bool,
    /// Column of its first character, from 1.
    pub column: usize,
    /// Characters that it takes on the line, quotes included.
    pub length: usize,
}

/// A quote or a brace that is never closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unclosed {
    /// Column of the opening quote.
    pub column: usize,
    /// Characters from there to the end of the line.
    pub length: usize,
}

/// Splits a line into words. Blanks separate; `:` and `,` are words of their own; `#` begins a
/// comment; text in double quotes is one word, whichever quotes a word processor has made of them. A
/// number and the unit that is written next to it are two words. A YAML mapping in braces is one word.
///
/// # Errors
/// When a quote or a brace is not closed.
pub fn words(line: &str) -> Result<Vec<Word>, Unclosed> {
    let chars: Vec<char> = line.chars().collect();
    let mut words = Vec::new();
    let mut at = 0;
    while at < chars.len() {
        let end = match chars[at] {
            '#' => break,
            c if is_blank(c) => {
                at += 1;
                continue;
            }
            c if is_quote(c) => closing_quote(&chars, at)? + 1,
            '{' => closing_brace(&chars, at)? + 1,
            ':' | ',' => at + 1,
            _ => plain_end(&chars, at),
        };
        words.push(word(&chars, at, end));
        at = end;
    }
    Ok(words)
}

fn closing_quote(chars: &[char], open: usize) -> Result<usize, Unclosed> {
    let unclosed = Unclosed { column: open + 1, length: chars.len() - open };
    let after = open + 1;
    // Others may stand between plain ones.
    let same = chars[after..].iter().position(|c| *c == chars[open]);
    let same = same.filter(|_| chars[open] == '"');
    same.or_else(|| chars[after..].iter().position(|c| is_quote(*c)))
        .map(|found| after + found)
        .ok_or(unclosed)
}

/// The end of a YAML mapping in flow style. Braces in its quoted strings do not count.
fn closing_brace(chars: &[char], open: usize) -> Result<usize, Unclosed> {
    let (mut depth, mut quote, mut previous) = (0, None, '{');
    let mut rest = chars.iter().map(|c| plain_quote(*c).unwrap_or(*c)).enumerate().skip(open);
    while let Some((at, c)) = rest.next() {
        match (quote, c) {
            (Some('"'), '\\') => drop(rest.next()),
            (Some(opened), _) if c == opened => quote = None,
            // An apostrophe inside a plain string starts nothing. Two in a row escape each other.
            (None, '"' | '\'') if "{[,:'".contains(previous) => quote = Some(c),
            (None, '{') => depth += 1,
            (None, '}') if depth == 1 => return Ok(at),
            (None, '}') => depth -= 1,
            _ => {}
        }
        previous = if is_blank(c) { previous } else { c };
    }
    Err(Unclosed { column: open + 1, length: chars.len() - open })
}

fn plain_end(chars: &[char], start: usize) -> usize {
    let ends = |c: &char| is_blank(*c) || is_quote(*c) || matches!(c, ':' | ',' | '#');
    let end = chars[start..].iter().position(ends).map_or(chars.len(), |found| start + found);
    let digits = chars[start..end].iter().take_while(|c| c.is_ascii_digit());
    let unit = start + digits.count();
    let text: String = chars[unit..end].iter().collect();
    let is_size = ["mib", "gib"].contains(&text.to_ascii_lowercase().as_str());
    if unit > start && is_size { unit } else { end }
}

fn is_quote(c: char) -> bool {
    plain_quote(c) == Some('"')
}

fn word(chars: &[char], start: usize, end: usize) -> Word {
    let quoted = is_quote(chars[start]);
    let inside = if quoted { start + 1..end - 1 } else { start..end };
    let plain = |c: &char| match plain_quote(*c) {
        _ if quoted => *c,
        None if is_blank(*c) => ' ',
        quote => quote.unwrap_or(*c),
    };
    Word {
        text: chars[inside].iter().map(plain).collect(),
        quoted,
        column: start + 1,
        length: end - start,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_know_where_they_stand() {
        let found = words("  step \"grow to 3\" # why").expect("closed");
        let places: Vec<_> = found.iter().map(|w| (w.text.as_str(), w.column, w.length)).collect();
        assert_eq!(places, [("step", 3, 4), ("grow to 3", 8, 11)]);
    }

    #[test]
    fn colon_and_comma_are_words_of_their_own() {
        let found = words("cluster demo: size 1, version 3").expect("closed");
        let texts: Vec<_> = found.iter().map(|w| w.text.as_str()).collect();
        assert_eq!(texts, ["cluster", "demo", ":", "size", "1", ",", "version", "3"]);
    }

    #[test]
    fn a_word_processor_changes_nothing() {
        let texts = |line: &str| {
            let words = words(line).expect("closed").into_iter();
            words.map(|w| (w.text, w.quoted)).collect::<Vec<_>>()
        };
        let clean = texts("step \"grow\" to 512 MiB");
        let typed = "step\u{a0}\u{201c}grow\u{201d} to\u{200b} 512MiB";
        assert_eq!(texts(typed), clean);
        assert_eq!(texts("the user\u{2019}s own"), texts("the user's own"));
        let said = texts("step \"say \u{201c}hi\u{201d} now\"");
        assert_eq!(said[1].0, "say \u{201c}hi\u{201d} now");
    }

    #[test]
    fn a_yaml_mapping_is_one_word() {
        let mapping = r#"{a: {b: "}\" #"}, c: it's, d: 'x''}'}"#;
        let found = words(&format!("apply {mapping} now # why")).expect("closed");
        assert_eq!(
            found.iter().map(|w| w.text.as_str()).collect::<Vec<_>>(),
            ["apply", mapping, "now"]
        );
        assert_eq!(words("apply {a: {b: 1}"), Err(Unclosed { column: 7, length: 10 }));
    }

    #[test]
    fn an_open_quote_is_pointed_at() {
        assert_eq!(words("step \"grow"), Err(Unclosed { column: 6, length: 5 }));
    }
}

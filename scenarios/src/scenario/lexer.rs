//! Splits a scenario line into words. Each word keeps its column so that errors can point at it.

use chaos::text::{is_whitespace_or_zero_width, to_ascii_quote};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word {
    /// The text, without quotes.
    pub text: String,
    pub quoted: bool,
    /// The 1-based column of the first character.
    pub column: usize,
    /// Length in characters, including quotes.
    pub length: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnclosedDelimiter {
    /// Column of the opening quote or brace.
    pub column: usize,
    /// Number of characters from `column` to the end of the line.
    pub length: usize,
}

/// Splits a line into words at whitespace.
///
/// `:` and `,` are separate words, and `#` starts a comment. Text in straight or curly double quotes is one word, as is
/// a YAML mapping in braces. A size such as `512MiB` is two words. The expression after `invariant "TITLE":` is one.
pub fn split_words(line: &str) -> Result<Vec<Word>, UnclosedDelimiter> {
    let chars: Vec<char> = line.chars().collect();
    let mut words = Vec::new();
    let mut at = 0;
    while at < chars.len() {
        let end = match chars[at] {
            '#' => break,
            c if is_whitespace_or_zero_width(c) => {
                at += 1;
                continue;
            }
            _ if is_before_expression(&words) => {
                words.push(extract_expression(&chars, at));
                break;
            }
            c if is_quote(c) => find_closing_quote(&chars, at)? + 1,
            '{' => find_closing_brace(&chars, at)? + 1,
            ':' | ',' => at + 1,
            _ => unquoted_word_end(&chars, at),
        };
        words.push(extract_word(&chars, at, end));
        at = end;
    }
    Ok(words)
}

fn is_before_expression(words: &[Word]) -> bool {
    matches!(words, [first, _, colon] if first.text.eq_ignore_ascii_case("invariant") && colon.text == ":")
}

/// Returns the rest of the line, without a comment.
fn extract_expression(chars: &[char], start: usize) -> Word {
    let (mut text, mut quote, mut is_escaped) = (String::new(), None, false);
    for c in &chars[start..] {
        let space = if is_whitespace_or_zero_width(*c) { ' ' } else { *c };
        let c = to_ascii_quote(*c).unwrap_or(space);
        match (quote, c) {
            _ if is_escaped => {}
            (None, '#') => break,
            (None, '"' | '\'') => quote = Some(c),
            (Some(opened), _) if c == opened => quote = None,
            _ => {}
        }
        is_escaped = c == '\\' && !is_escaped;
        text.push(c);
    }
    let text = text.trim_end().to_owned();
    Word { quoted: false, column: start + 1, length: text.chars().count(), text }
}

fn find_closing_quote(chars: &[char], opening_index: usize) -> Result<usize, UnclosedDelimiter> {
    let unclosed =
        UnclosedDelimiter { column: opening_index + 1, length: chars.len() - opening_index };
    let after = opening_index + 1;
    // Curly quotes may appear inside straight quotes.
    let same = chars[after..].iter().position(|c| *c == chars[opening_index]);
    let same = same.filter(|_| chars[opening_index] == '"');
    let found = same.or_else(|| chars[after..].iter().position(|c| is_quote(*c)));
    found.map(|found| after + found).ok_or(unclosed)
}

/// Returns the index of the brace that closes a flow-style YAML mapping, ignoring braces in quoted strings.
fn find_closing_brace(chars: &[char], opening_index: usize) -> Result<usize, UnclosedDelimiter> {
    let (mut depth, mut quote, mut previous) = (0, None, '{');
    let mut rest =
        chars.iter().map(|c| to_ascii_quote(*c).unwrap_or(*c)).enumerate().skip(opening_index);
    while let Some((at, c)) = rest.next() {
        match (quote, c) {
            (Some('"'), '\\') => drop(rest.next()),
            (Some(opened), _) if c == opened => quote = None,
            // An apostrophe inside an unquoted YAML scalar does not open a string. `''` is an escaped apostrophe.
            (None, '"' | '\'') if "{[,:'".contains(previous) => quote = Some(c),
            (None, '{') => depth += 1,
            (None, '}') if depth == 1 => return Ok(at),
            (None, '}') => depth -= 1,
            _ => {}
        }
        previous = if is_whitespace_or_zero_width(c) { previous } else { c };
    }
    Err(UnclosedDelimiter { column: opening_index + 1, length: chars.len() - opening_index })
}

fn unquoted_word_end(chars: &[char], start: usize) -> usize {
    let ends =
        |c: &char| is_whitespace_or_zero_width(*c) || is_quote(*c) || matches!(c, ':' | ',' | '#');
    let end = chars[start..].iter().position(ends).map_or(chars.len(), |found| start + found);
    let digits = chars[start..end].iter().take_while(|c| c.is_ascii_digit());
    let unit = start + digits.count();
    let text: String = chars[unit..end].iter().collect();
    let is_size = ["mib", "gib"].contains(&text.to_ascii_lowercase().as_str());
    if unit > start && is_size { unit } else { end }
}

fn is_quote(c: char) -> bool {
    to_ascii_quote(c) == Some('"')
}

fn extract_word(chars: &[char], start: usize, end: usize) -> Word {
    let quoted = is_quote(chars[start]);
    let inside = if quoted { start + 1..end - 1 } else { start..end };
    let plain = |c: &char| match to_ascii_quote(*c) {
        _ if quoted => *c,
        None if is_whitespace_or_zero_width(*c) => ' ',
        quote => quote.unwrap_or(*c),
    };
    let text = chars[inside].iter().map(plain).collect();
    Word { text, quoted, column: start + 1, length: end - start }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_record_their_columns() {
        let found = split_words("  step \"grow to 3\" # why").expect("closed");
        let places: Vec<_> = found.iter().map(|w| (w.text.as_str(), w.column, w.length)).collect();
        assert_eq!(places, [("step", 3, 4), ("grow to 3", 8, 11)]);
    }

    #[test]
    fn colon_and_comma_are_words_of_their_own() {
        let found = split_words("cluster demo: size 1, version 3").expect("closed");
        let texts: Vec<_> = found.iter().map(|w| w.text.as_str()).collect();
        assert_eq!(texts, ["cluster", "demo", ":", "size", "1", ",", "version", "3"]);
    }

    #[test]
    fn normalizes_typographic_quotes_and_spaces() {
        let texts = |line: &str| {
            let words = split_words(line).expect("closed").into_iter();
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
        let found = split_words(&format!("apply {mapping} now # why")).expect("closed");
        let texts: Vec<_> = found.iter().map(|w| w.text.as_str()).collect();
        assert_eq!(texts, ["apply", mapping, "now"]);
        let unclosed = UnclosedDelimiter { column: 7, length: 10 };
        assert_eq!(split_words("apply {a: {b: 1}"), Err(unclosed));
    }

    #[test]
    fn reports_position_of_unclosed_quote() {
        assert_eq!(split_words("step \"grow"), Err(UnclosedDelimiter { column: 6, length: 5 }));
    }
}

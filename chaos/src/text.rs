//! Decodes text files, and replaces the typographic quotes, spaces and dashes of pasted text with plain ones.
//!
//! Invariants: the encoding must be UTF-8 (with or without a BOM) or UTF-16, and is never guessed. Any other encoding
//! causes an error with a line number. Text inside straight quotes is never changed.

use std::{fs, io, path::Path};

#[derive(Debug, thiserror::Error)]
pub enum TextFileReadError {
    #[error(transparent)]
    Unreadable(#[from] io::Error),
    /// The file is neither UTF-8 nor UTF-16. `line` is the first line with invalid bytes, counted from 1.
    #[error("line {line} has a character that is not UTF-8: save the file as UTF-8")]
    Encoding { line: usize },
}

pub fn read_file(path: &Path) -> Result<String, TextFileReadError> {
    decode_text(&fs::read(path)?)
}

/// Decodes UTF-8 or UTF-16 bytes and normalizes line endings to `\n`.
///
/// # Errors
/// Returns [`TextFileReadError::Encoding`] for any other encoding.
pub fn decode_text(bytes: &[u8]) -> Result<String, TextFileReadError> {
    Ok(decode_unicode(bytes)?.replace("\r\n", "\n").replace('\r', "\n"))
}

fn decode_unicode(bytes: &[u8]) -> Result<String, TextFileReadError> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units = bytes.as_chunks().0.iter().copied().map(unit);
        String::from_utf16_lossy(&units.collect::<Vec<u16>>())
    };
    match bytes {
        [0xef, 0xbb, 0xbf, text @ ..] => decode_utf8(text),
        [0xff, 0xfe, text @ ..] => Ok(utf16(text, u16::from_le_bytes)),
        [0xfe, 0xff, text @ ..] => Ok(utf16(text, u16::from_be_bytes)),
        // Without a BOM, a zero byte identifies UTF-16: the files never contain NUL characters.
        [first, 0, ..] if *first != 0 => Ok(utf16(bytes, u16::from_le_bytes)),
        [0, second, ..] if *second != 0 => Ok(utf16(bytes, u16::from_be_bytes)),
        text => decode_utf8(text),
    }
}

fn decode_utf8(bytes: &[u8]) -> Result<String, TextFileReadError> {
    let text = std::str::from_utf8(bytes).map_err(|wrong| {
        let before = bytes.iter().take(wrong.valid_up_to());
        let line = before.filter(|byte| **byte == b'\n').count() + 1;
        TextFileReadError::Encoding { line }
    })?;
    Ok(text.to_owned())
}

#[must_use]
pub fn is_whitespace_or_zero_width(c: char) -> bool {
    c.is_whitespace() || is_invisible(c)
}

fn is_invisible(c: char) -> bool {
    matches!(c, '\u{200b}'..='\u{200d}' | '\u{2060}' | '\u{feff}')
}

#[must_use]
pub fn to_ascii_quote(c: char) -> Option<char> {
    match c {
        '"' | '\u{201c}'..='\u{201f}' | '\u{ab}' | '\u{bb}' => Some('"'),
        '\'' | '\u{2018}'..='\u{201b}' | '\u{2039}' | '\u{203a}' => Some('\''),
        _ => None,
    }
}

/// Replaces the typographic quotes, spaces and dashes in a pasted shell command with their ASCII forms.
#[must_use]
pub fn normalize_shell_line(line: &str) -> String {
    let mut plain = String::with_capacity(line.len());
    // The open quote, and whether it was typographic (a typographic quote may then close it).
    let mut open: Option<(char, bool)> = None;
    let mut chars = line.chars().peekable();
    while let Some(c) = chars.next() {
        match (open, to_ascii_quote(c)) {
            (Some((quote, typographic)), found) => {
                let closes = c == quote || typographic && found == Some(quote);
                plain.push(if closes { quote } else { c });
                open = open.filter(|_| !closes);
            }
            (None, Some(quote)) => {
                plain.push(quote);
                open = Some((quote, c != quote));
            }
            (None, None) if c == '\\' => {
                let escaped = chars.next();
                plain.push(c);
                plain.extend(escaped.map(|it| to_ascii_quote(it).unwrap_or(it)));
            }
            (None, None) if is_invisible(c) => {}
            (None, None) if c.is_whitespace() && !c.is_ascii() => plain.push(' '),
            (None, None) if matches!(c, '\u{2013}' | '\u{2014}') => {
                let begins = plain.chars().next_back().is_none_or(char::is_whitespace);
                let is_option = begins && chars.peek().is_some_and(char::is_ascii_alphabetic);
                if is_option { plain.push_str("--") } else { plain.push(c) }
            }
            (None, None) => plain.push(c),
        }
    }
    plain
}

/// Replaces the typographic quotes, spaces and dashes in a shell script with their ASCII forms.
///
/// Each line is handled separately, so that an apostrophe in a comment does not make later lines look quoted.
#[must_use]
pub fn normalize_shell_script(text: &str) -> String {
    text.split_inclusive('\n').map(normalize_shell_line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalizes_pasted_shell_lines() {
        let typed = "docker stop --time 0 \"$NODE\" 'a b'";
        for pasted in [
            typed,
            "docker stop \u{2014}time 0 \u{201c}$NODE\u{201d} \u{2018}a b\u{2019}",
            "docker\u{a0}stop \u{2013}time 0 \u{201e}$NODE\u{201c} \u{201a}a b\u{2018}\u{200b}",
            "\u{feff}docker stop --time 0 \u{ab}$NODE\u{bb} 'a b'",
        ] {
            assert_eq!(normalize_shell_line(pasted), typed);
        }
    }

    #[test]
    fn quoted_text_is_preserved() {
        let text = "echo \"a \u{201c}word\u{201d}\" 'it\u{2019}s \u{2014}so'\n# don't\necho 1 \u{2013} 2\n";
        assert_eq!(normalize_shell_script(text), text);
        let pasted = "echo \u{201c}it\u{2019}s\u{201d} \\\u{2019}";
        assert_eq!(normalize_shell_line(pasted), "echo \"it\u{2019}s\" \\'");
    }

    #[test]
    fn decodes_all_encodings_and_line_endings() {
        let text = "cluster demo: size 3, version 3.5.21\n# Gr\u{fc}\u{df}e\n";
        let units = || text.encode_utf16();
        let marked = |mark: &[u8], bytes: Vec<u8>| [mark, &bytes].concat();
        let little: Vec<u8> = units().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = units().flat_map(u16::to_be_bytes).collect();
        for saved in [
            text.as_bytes().to_vec(),
            marked(&[0xef, 0xbb, 0xbf], text.as_bytes().to_vec()),
            marked(&[0xff, 0xfe], little.clone()),
            marked(&[0xfe, 0xff], big.clone()),
            little,
            big,
            text.replace('\n', "\r\n").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
        ] {
            assert_eq!(decode_text(&saved).expect("text"), text);
        }
    }

    #[test]
    fn rejects_other_encodings_with_line_number() {
        let error = decode_text(b"one\ntwo \x93quoted\x94\n").expect_err("Windows-1252");
        assert!(error.to_string().contains("line 2"), "{error}");
    }
}

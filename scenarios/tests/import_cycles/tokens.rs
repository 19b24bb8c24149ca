//! Splits Rust code into the tokens that matter for finding its imports.

/// Returns the identifiers and punctuation of `code`. Omits comments, strings, characters, test-only items, and the
/// scope of a visibility such as `pub(crate)`.
pub(super) fn non_test_tokens(code: &str) -> Vec<&str> {
    let tokens = tokenize(code);
    let (mut rest, mut kept) = (&tokens[..], Vec::new());
    while let [first, after_first @ ..] = rest {
        rest = match rest {
            ["#", "[", "cfg", "(", "test", ..] | ["#", "[", "cfg", "(", "all", "(", "test", ..] => {
                skip_through(rest, &[";", "}"])
            }
            ["pub", "(", "crate" | "super" | "in", ..] => {
                kept.push(*first);
                skip_through(rest, &[")"])
            }
            _ => {
                kept.push(*first);
                after_first
            }
        };
    }
    kept
}

pub(super) fn is_identifier(token: &str) -> bool {
    token.starts_with(is_word_character)
}

fn is_word_character(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Returns the tokens after the first of `ends` that is not nested in brackets.
fn skip_through<'a, 'b>(tokens: &'a [&'b str], ends: &[&str]) -> &'a [&'b str] {
    let mut depth = 0;
    let end = tokens.iter().position(|token| {
        depth += match *token {
            "(" | "[" | "{" => 1,
            ")" | "]" | "}" => -1,
            _ => 0,
        };
        depth <= 0 && ends.contains(token)
    });
    &tokens[end.expect("balanced brackets") + 1..]
}

fn tokenize(mut code: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while let Some(first) = code.chars().next() {
        if let Some(rest) = skip_comment(code).or_else(|| skip_literal(code)) {
            code = rest;
            continue;
        }
        let length = match code.find(|it| !is_word_character(it)) {
            Some(0) if code.starts_with("::") => 2,
            Some(0) => first.len_utf8(),
            word_end => word_end.unwrap_or(code.len()),
        };
        let (token, rest) = code.split_at(length);
        if !first.is_whitespace() {
            tokens.push(token);
        }
        code = rest;
    }
    tokens
}

/// If `code` starts with a comment, returns the code after it.
fn skip_comment(code: &str) -> Option<&str> {
    let end = match code.get(..2)? {
        "//" => "\n",
        "/*" => "*/",
        _ => return None,
    };
    Some(code.split_once(end).map_or("", |(_, rest)| rest))
}

/// If `code` starts with a string or character literal, returns the code after it.
fn skip_literal(code: &str) -> Option<&str> {
    if let Some(raw) = code.strip_prefix("r").or_else(|| code.strip_prefix("br")) {
        let (hashes, quoted) = raw.split_at(raw.find(|it| it != '#')?);
        return Some(quoted.strip_prefix('"')?.split_once(&format!("\"{hashes}"))?.1);
    }
    let mut characters = code.chars();
    let quote = characters.next().filter(|it| ['"', '\''].contains(it))?;
    let is_lifetime =
        quote == '\'' && !code.starts_with("'\\") && code.chars().nth(2) != Some('\'');
    if is_lifetime {
        return None;
    }
    loop {
        match characters.next()? {
            '\\' => _ = characters.next(),
            character if character == quote => return Some(characters.as_str()),
            _ => {}
        }
    }
}

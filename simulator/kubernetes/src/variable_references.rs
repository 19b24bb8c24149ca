//! Parses the `$(NAME)` references in a container's variables, arguments and paths.

use std::iter::from_fn;

pub(crate) enum TextPart<'a> {
    Literal(&'a str),
    /// The name of a variable.
    Reference(&'a str),
}

/// Splits `text` at each `$(NAME)`. `$$` escapes a dollar sign.
pub(crate) fn split_references(text: &str) -> impl Iterator<Item = TextPart<'_>> {
    // Without this, each `$(` after the last bracket would search the whole rest.
    let unclosed_length = text.len() - text.rfind(')').unwrap_or(0);
    let mut rest = text;
    from_fn(move || {
        let part;
        (part, rest) = if let Some(after) = rest.strip_prefix("$$") {
            (TextPart::Literal("$"), after)
        } else if rest.len() > unclosed_length
            && let Some((name, after)) = rest.strip_prefix("$(").and_then(|it| it.split_once(')'))
        {
            (TextPart::Reference(name), after)
        } else {
            let start = rest.chars().next()?.len_utf8();
            let end = rest[start..].find('$').map_or(rest.len(), |it| start + it);
            (TextPart::Literal(&rest[..end]), &rest[end..])
        };
        Some(part)
    })
}

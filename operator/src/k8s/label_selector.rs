//! Parses label selectors in the syntax of `kubectl --selector`. kube can match and print selectors, but not parse them.

use std::collections::BTreeSet;

use kube::core::{Expression, Selector};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a valid label selector. Write `KEY=VALUE`, `KEY!=VALUE`, `KEY`, `!KEY`, `KEY in \
     (A,B)` or `KEY notin (A,B)`. Separate several requirements with commas"
)]
pub struct InvalidSelector(String);

/// Parses a selector such as `tier=gold,region in (eu,us)`. An empty selector matches everything.
///
/// # Errors
/// Names the first requirement that is invalid.
pub fn parse_selector(text: &str) -> Result<Selector, InvalidSelector> {
    let mut is_in_set = false;
    let requirements = text.split(|character| {
        is_in_set = character == '(' || is_in_set && character != ')';
        character == ',' && !is_in_set
    });
    let requirements = requirements.map(str::trim).filter(|it| !it.is_empty());
    requirements
        .map(|it| parse_requirement(it).ok_or_else(|| InvalidSelector(it.to_owned())))
        .collect()
}

fn parse_requirement(text: &str) -> Option<Expression> {
    if let Some((head, values)) = text.split_once('(') {
        let values = values.strip_suffix(')')?.split(',').map(parse_value);
        let values = values.collect::<Option<BTreeSet<_>>>()?;
        return match head.split_whitespace().collect::<Vec<_>>()[..] {
            [key, "in"] => Some(Expression::In(parse_key(key)?, values)),
            [key, "notin"] => Some(Expression::NotIn(parse_key(key)?, values)),
            _ => None,
        };
    }
    if let Some((key, value)) = text.split_once("!=") {
        return Some(Expression::NotEqual(parse_key(key)?, parse_value(value)?));
    }
    if let Some((key, value)) = text.split_once("==").or_else(|| text.split_once('=')) {
        return Some(Expression::Equal(parse_key(key)?, parse_value(value)?));
    }
    match text.strip_prefix('!') {
        Some(key) => parse_key(key).map(Expression::DoesNotExist),
        None => parse_key(text).map(Expression::Exists),
    }
}

/// Whether Kubernetes accepts a label. An annotation's key follows the same rules.
pub(crate) fn is_valid_label(key: &str, value: &str) -> bool {
    let is_name = |text: &str| {
        let is_alphanumeric = |it: char| it.is_ascii_alphanumeric();
        text.len() <= 63
            && text.starts_with(is_alphanumeric)
            && text.ends_with(is_alphanumeric)
            && has_valid_label_characters(text)
    };
    let is_domain = |text: &str| {
        text.len() <= 253
            && text.split('.').all(|it| {
                is_name(it) && !it.contains(|it: char| it == '_' || it.is_ascii_uppercase())
            })
    };
    let is_key = key
        .split_once('/')
        .map_or(is_name(key), |(domain, name)| is_domain(domain) && is_name(name));
    is_key && (value.is_empty() || is_name(value))
}

fn parse_key(text: &str) -> Option<String> {
    let text = text.trim();
    let mut parts = text.splitn(2, '/');
    parts.all(|it| !it.is_empty() && has_valid_label_characters(it)).then(|| text.to_owned())
}

fn parse_value(text: &str) -> Option<String> {
    Some(text.trim()).filter(|it| has_valid_label_characters(it)).map(str::to_owned)
}

fn has_valid_label_characters(text: &str) -> bool {
    let is_alphanumeric = |it: char| it.is_ascii_alphanumeric();
    text.is_empty()
        || text.starts_with(is_alphanumeric)
            && text.ends_with(is_alphanumeric)
            && text.chars().all(|it| is_alphanumeric(it) || "-_.".contains(it))
}

#[cfg(test)]
mod tests {
    use kube::core::SelectorExt;

    use super::*;

    #[test]
    fn every_form_of_requirement_is_matched() {
        let labels = [("example.org/tier".to_owned(), "gold".to_owned())].into();
        let matches = |text: &str| parse_selector(text).unwrap().matches(&labels);
        for text in
            ["", " example.org/tier == gold ,", "example.org/tier in (iron, gold),!a", "a!=b"]
        {
            assert!(matches(text), "{text}");
        }
        for text in ["example.org/tier=", "example.org/tier notin (gold)", "a", "!a,b=c"] {
            assert!(!matches(text), "{text}");
        }
    }

    #[test]
    fn a_malformed_requirement_is_named() {
        for text in ["tier: gold", "a in (b", "a within (b)", "=b", "a=b=c", "a=b&watch=true"] {
            assert_eq!(parse_selector(text).unwrap_err(), InvalidSelector(text.to_owned()));
        }
    }
}

//! The fields of Kubernetes' Go types, in declaration order, with their protobuf numbers and JSON options.
//!
//! The program in `go-types` generates `messages.txt` from the published Go modules of Kubernetes 1.34. The file has
//! one message per line, with each field as `number:name:type`. For example, `3:args:*s` is a list of strings.
//!
//! - Types: `s` string, `b` bool, `i` integer, `y` bytes, `d` double, `T` time, `U` time with microseconds, `q`
//!   quantity, `x` int-or-string, `j` JSON, `e` list of strings, `=name` a message.
//! - Prefixes: `*` a list, `%` a map with string keys, `^` an inlined message.
//! - Suffixes: `!` a pointer; `+` and `?` a field that JSON has even if it is unset, as its zero value or as `null`.

use std::{collections::BTreeMap, sync::LazyLock};

#[derive(Debug)]
pub(crate) struct FieldDefinition {
    pub(crate) number: u64,
    pub(crate) name: &'static str,
    pub(crate) shape: FieldCardinality,
    pub(crate) of: FieldType,
    /// Whether `0`, `""` and `false` appear in JSON. Otherwise, Go's `omitempty` drops them.
    pub(crate) keeps_zero: bool,
    pub(crate) when_unset: UnsetEncoding,
}

/// How Go encodes an unset field in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnsetEncoding {
    Nothing,
    Null,
    ZeroValue,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldCardinality {
    One,
    List,
    Map,
    Inline,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum FieldType {
    Text,
    Bool,
    Integer,
    Bytes,
    Double,
    Time,
    MicroTime,
    Quantity,
    IntOrText,
    Json,
    Texts,
    Message(&'static str),
}

/// Returns the fields of the message `name`, such as `core.v1.Pod`.
pub(crate) fn message_fields(name: &str) -> Option<&'static [FieldDefinition]> {
    static MESSAGES: LazyLock<BTreeMap<&str, Vec<FieldDefinition>>> = LazyLock::new(|| {
        let parse = |line: &'static str| {
            let mut words = line.split(' ');
            Some((words.next()?, words.map(parse_field).collect::<Option<_>>()?))
        };
        let messages = include_str!("messages.txt").lines().map(parse);
        messages.collect::<Option<_>>().expect("the generated table is well-formed")
    });
    MESSAGES.get(name).map(Vec::as_slice)
}

/// Returns the fields of the message `name` as they appear in JSON, with inlined messages replaced by their fields.
pub(super) fn json_fields(name: &str) -> Vec<&'static FieldDefinition> {
    let flatten = |field: &'static FieldDefinition| match (field.shape, field.of) {
        (FieldCardinality::Inline, FieldType::Message(inner)) => json_fields(inner),
        _ => vec![field],
    };
    message_fields(name).unwrap_or_default().iter().flat_map(flatten).collect()
}

fn parse_field(text: &'static str) -> Option<FieldDefinition> {
    let mut parts = text.splitn(3, ':');
    let (number, name, code) = (parts.next()?.parse().ok()?, parts.next()?, parts.next()?);
    let keeps_zero = code.contains(['!', '+']);
    let when_unset = match code.chars().last()? {
        '+' => UnsetEncoding::ZeroValue,
        '?' => UnsetEncoding::Null,
        _ => UnsetEncoding::Nothing,
    };
    let shape = match code.chars().next()? {
        '*' => FieldCardinality::List,
        '%' => FieldCardinality::Map,
        '^' => FieldCardinality::Inline,
        _ => FieldCardinality::One,
    };
    let of = match code.trim_matches(['*', '%', '^', '!', '+', '?']) {
        "s" => FieldType::Text,
        "b" => FieldType::Bool,
        "i" => FieldType::Integer,
        "y" => FieldType::Bytes,
        "d" => FieldType::Double,
        "T" => FieldType::Time,
        "U" => FieldType::MicroTime,
        "q" => FieldType::Quantity,
        "x" => FieldType::IntOrText,
        "j" => FieldType::Json,
        "e" => FieldType::Texts,
        message => FieldType::Message(message.strip_prefix('=')?),
    };
    Some(FieldDefinition { number, name, shape, of, keeps_zero, when_unset })
}

//! The JSONPath subset that CRDs use for printer columns, the `scale` subresource and `selectableFields`.
//!
//! Supports `.a.b`, `['a.b']`, `[0]`, `[*]` and `[?(@.a=="b")]`. A path that matches nothing gives an empty result.

use serde_json::Value;

#[derive(Clone, Debug, PartialEq)]
enum PathSegment {
    Field(String),
    Index(i64),
    All,
    Where { path: Vec<String>, equal: bool, value: String },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct JsonPath(Vec<PathSegment>);

impl JsonPath {
    /// Parses a JSONPath expression. Returns `None` for unsupported syntax.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let text = text.strip_prefix('{').and_then(|t| t.strip_suffix('}')).unwrap_or(text);
        let mut rest = text.strip_prefix('$').unwrap_or(text);
        let mut steps = Vec::new();
        while !rest.is_empty() {
            if let Some(bracket) = rest.strip_prefix('[') {
                let end = closing_bracket_index(bracket)?;
                steps.push(parse_bracket_segment(&bracket[..end])?);
                rest = &bracket[end + 1..];
            } else {
                let field = rest.strip_prefix('.').unwrap_or(rest);
                let end = field_name_end_index(field);
                match &field[..end] {
                    "" => {}
                    "*" => steps.push(PathSegment::All),
                    name => steps.push(PathSegment::Field(name.replace('\\', ""))),
                }
                rest = &field[end..];
            }
        }
        Some(Self(steps))
    }

    pub(crate) fn find<'a>(&self, root: &'a Value) -> Vec<&'a Value> {
        let mut found = vec![root];
        for step in &self.0 {
            found = found.into_iter().flat_map(|value| step.select(value)).collect();
        }
        found
    }
}

impl PathSegment {
    fn select<'a>(&self, value: &'a Value) -> Vec<&'a Value> {
        let items = || value.as_array().into_iter().flatten();
        match self {
            Self::Field(name) => value.get(name).into_iter().collect(),
            Self::Index(index) => {
                let length = value.as_array().map_or(0, Vec::len);
                let length = i64::try_from(length).unwrap_or(i64::MAX);
                let index = if *index < 0 { length + index } else { *index };
                usize::try_from(index).ok().and_then(|index| value.get(index)).into_iter().collect()
            }
            Self::All => match value {
                Value::Object(fields) => fields.values().collect(),
                _ => items().collect(),
            },
            Self::Where { path, equal, value: expected } => items()
                .filter(|item| {
                    let found = path.iter().try_fold(*item, |item, name| item.get(name));
                    found.is_some_and(|found| (json_to_plain_text(found) == *expected) == *equal)
                })
                .collect(),
        }
    }
}

/// Formats `value` as text: the contents of a JSON string, or the JSON encoding of any other type.
pub(crate) fn json_to_plain_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Returns the index at which a field name ends: the next unescaped `.` or `[`.
fn field_name_end_index(text: &str) -> usize {
    let escaped = |at: usize| text[..at].ends_with('\\');
    let ends = text.match_indices(['.', '[']).map(|(at, _)| at);
    ends.filter(|at| !escaped(*at)).min().unwrap_or(text.len())
}

/// Given the `text` after a `[`, returns the index of the matching `]`. Ignores brackets inside quotes.
fn closing_bracket_index(text: &str) -> Option<usize> {
    let (mut quote, mut depth) = (None, 0);
    for (at, c) in text.char_indices() {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (None, '\'' | '"') => quote = Some(c),
            (None, '[') => depth += 1,
            (None, ']') if depth == 0 => return Some(at),
            (None, ']') => depth -= 1,
            _ => {}
        }
    }
    None
}

fn parse_bracket_segment(text: &str) -> Option<PathSegment> {
    if text == "*" {
        return Some(PathSegment::All);
    }
    if let Some(name) = unquote(text) {
        return Some(PathSegment::Field(name.to_owned()));
    }
    if let Some(condition) = text.strip_prefix("?(").and_then(|text| text.strip_suffix(')')) {
        let (equal, (path, value)) = match condition.split_once("!=") {
            Some(parts) => (false, parts),
            None => (true, condition.split_once("==")?),
        };
        let path = path.trim().strip_prefix("@.")?.split('.').map(str::to_owned).collect();
        let value = value.trim();
        let value = unquote(value).unwrap_or(value).to_owned();
        return Some(PathSegment::Where { path, equal, value });
    }
    text.parse().ok().map(PathSegment::Index)
}

fn unquote(text: &str) -> Option<&str> {
    ['\'', '"'].iter().find_map(|&quote| text.strip_prefix(quote)?.strip_suffix(quote))
}

/// Returns the value at a dotted path of field names.
pub(crate) fn get_field<'a>(object: &'a Value, path: &str) -> Option<&'a Value> {
    let mut names = path.split('.').filter(|name| !name.is_empty());
    names.try_fold(object, |object, name| object.get(name))
}

/// Sets the value at a dotted path, creating missing parent objects.
pub(crate) fn set_field(object: &mut Value, path: &str, value: Value) {
    let mut place = object;
    for name in path.split('.').filter(|name| !name.is_empty()) {
        place = super::metadata::ensure_object(place).entry(name).or_insert(Value::Null);
    }
    *place = value;
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn paths_select_expected_values() {
        let object = json!({
            "metadata": {"labels": {"app.kubernetes.io/name": "etcd"}},
            "status": {"conditions": [
                {"type": "Ready", "status": "True"},
                {"type": "Available", "status": "False"},
            ], "members": [{"name": "a"}, {"name": "b"}]},
        });
        for (path, expected) in [
            (".status.conditions[?(@.type==\"Available\")].status", vec![json!("False")]),
            (".status.conditions[?(@.type!='Available')].status", vec![json!("True")]),
            ("{.status.members[*].name}", vec![json!("a"), json!("b")]),
            (".status.members[-1].name", vec![json!("b")]),
            (".metadata.labels['app.kubernetes.io/name']", vec![json!("etcd")]),
            (".metadata.labels.app\\.kubernetes\\.io/name", vec![json!("etcd")]),
            (".status.nothing", vec![]),
        ] {
            let found = JsonPath::parse(path).unwrap().find(&object).into_iter().cloned();
            assert_eq!(found.collect::<Vec<_>>(), expected, "{path}");
        }
    }
}

//! Formats values for the cells of the tables that `kubectl get` prints.

pub(super) mod age;

use serde_json::Value;

pub(super) fn non_empty_str_or<'a>(value: &'a Value, fallback: &'a str) -> &'a str {
    value.as_str().filter(|text| !text.is_empty()).unwrap_or(fallback)
}

pub(super) fn comma_separated_or_fallback<'a>(
    texts: impl Iterator<Item = &'a str>,
    fallback: &str,
) -> String {
    let joined = texts.collect::<Vec<_>>().join(",");
    if joined.is_empty() { fallback.to_owned() } else { joined }
}

/// Formats labels or a selector as `a=b,c=d`, or `<none>` if empty.
pub(super) fn format_labels(map: &Value) -> String {
    let pairs = map.as_object().into_iter().flatten();
    let pairs = pairs.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()));
    let shown = pairs.collect::<Vec<_>>().join(",");
    if shown.is_empty() { "<none>".to_owned() } else { shown }
}

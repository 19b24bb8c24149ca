//! A single-line YAML mapping, the form in which scenario files write patches and manifests.

use std::{fmt, str::FromStr};

use serde_json::Value;

use super::placeholder;

/// A YAML mapping in flow style. It keeps its original text, which is sent to the API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct YamlFlowMapping {
    text: String,
    value: Value,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid YAML mapping: {0}")]
pub struct InvalidYaml(String);

impl YamlFlowMapping {
    /// Writes `value` so that a scenario file keeps every character: nothing looks like a placeholder or a curly quote.
    pub(crate) fn literal(value: Value) -> Self {
        let mut text = String::new();
        // All these characters occur only within double quotes.
        for c in format_flow_style(&value).replace("${", "\\u0024{").chars() {
            match c {
                ' '..='~' => text.push(c),
                _ => text.push_str(&format!("\\U{:08x}", u32::from(c))),
            }
        }
        Self { text, value }
    }

    /// Returns the mapping as JSON, with placeholders unexpanded.
    #[must_use]
    pub(crate) fn value(&self) -> &Value {
        &self.value
    }
}

impl FromStr for YamlFlowMapping {
    type Err = InvalidYaml;

    fn from_str(text: &str) -> Result<Self, InvalidYaml> {
        let explain = |error: serde_saphyr::Error| {
            let hint = if text.contains("${") { ". Put placeholders in double quotes" } else { "" };
            let error = error.to_string();
            let error = error.lines().next().unwrap_or_default().trim_start_matches("error: ");
            // The parser counts from the start of the mapping, not of the scenario line.
            match error.strip_prefix("line 1 column ").and_then(|rest| rest.split_once(": ")) {
                Some((at, why)) => InvalidYaml(format!("{why} (character {at} of the YAML){hint}")),
                None => InvalidYaml(format!("{error}{hint}")),
            }
        };
        placeholder::check_placeholder_names(text)
            .map_err(|unknown| InvalidYaml(unknown.to_string()))?;
        // Kubernetes reads YAML 1.1, in which a file mode such as 0400 is octal.
        let options = serde_saphyr::options! { legacy_octal_numbers: true };
        let value: Value = serde_saphyr::from_str_with_options(text, options).map_err(explain)?;
        if let Some(key) = find_missing_space_after_colon(&value) {
            return Err(InvalidYaml(format!("put a space after the colon in `{key}`")));
        }
        if !text.starts_with('{') || !value.is_object() {
            return Err(InvalidYaml(format!("put braces around `{text}`, as in `{{size: 3}}`")));
        }
        Ok(Self { text: text.to_owned(), value })
    }
}

/// Finds a key that lacks the space after its colon. YAML reads `{size:5}` as the key `size:5` with a null value, which
/// a merge patch would silently ignore.
fn find_missing_space_after_colon(value: &Value) -> Option<&str> {
    match value {
        Value::Array(items) => items.iter().find_map(find_missing_space_after_colon),
        Value::Object(fields) => fields.iter().find_map(|(key, value)| match value {
            Value::Null => key.contains(':').then_some(key.as_str()),
            nested => find_missing_space_after_colon(nested),
        }),
        _ => None,
    }
}

impl From<Value> for YamlFlowMapping {
    fn from(value: Value) -> Self {
        Self { text: format_flow_style(&value), value }
    }
}

impl fmt::Display for YamlFlowMapping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

fn format_flow_style(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            let fields = fields
                .iter()
                .map(|(key, it)| format!("{}: {}", format_scalar(key), format_flow_style(it)));
            format!("{{{}}}", fields.collect::<Vec<_>>().join(", "))
        }
        Value::Array(items) => {
            format!("[{}]", items.iter().map(format_flow_style).collect::<Vec<_>>().join(", "))
        }
        Value::String(text) => format_scalar(text),
        other => other.to_string(),
    }
}

/// Formats a string as a YAML scalar, quoting it unless every YAML version reads it as a string.
fn format_scalar(text: &str) -> String {
    const YAML_KEYWORDS: [&str; 11] =
        ["true", "false", "null", "yes", "no", "on", "off", "y", "n", "inf", "nan"];
    let is_plain = text.starts_with(|it: char| it.is_ascii_alphabetic())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || "-./".contains(it))
        && !YAML_KEYWORDS.iter().any(|it| it.eq_ignore_ascii_case(text));
    if is_plain { text.to_owned() } else { Value::from(text).to_string() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn printed_values_keep_their_types() {
        let value =
            json!({"a": ["no", "3", 3, true, "x y", "${time}", {}], "b/c": null, "d": "a: \"b\""});
        let printed = YamlFlowMapping::from(value.clone()).to_string();
        assert_eq!(printed.parse::<YamlFlowMapping>().map(|it| it.value), Ok(value), "{printed}");
    }

    #[test]
    fn a_literal_keeps_placeholders_and_curly_quotes_as_text() {
        let literal = YamlFlowMapping::literal(json!({"a": "${HOME} \\${time} \u{201c}é\u{201d}"}));
        assert!(literal.text.is_ascii() && !literal.text.contains("${"), "{literal}");
        assert_eq!(literal.text.parse(), Ok(literal));
    }

    #[test]
    fn a_leading_zero_means_octal() {
        let parsed = "{mode: 0400}".parse::<YamlFlowMapping>();
        assert_eq!(parsed.map(|it| it.value), Ok(json!({"mode": 256})));
    }

    #[test]
    fn only_a_mapping_with_known_placeholders_is_accepted() {
        for text in [
            "size",
            "[1]",
            "{size: [}",
            "{a: {size:5}}",
            "{a: ${revision}}",
            "{size: \"${sizes}\"}",
        ] {
            assert!(text.parse::<YamlFlowMapping>().is_err(), "{text}");
        }
    }
}

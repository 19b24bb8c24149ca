//! Formats JSON values like Go's `%v`, for error messages that quote part of a patch.

use serde_json::Value;

/// Formats a JSON value like Go's `%v`, for example `map[a:1 b:[x y]]`.
pub(super) fn format_like_go(value: &Value) -> String {
    match value {
        Value::Null => "<nil>".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(format_like_go).collect();
            format!("[{}]", items.join(" "))
        }
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, it)| format!("{name}:{}", format_like_go(it)));
            format!("map[{}]", fields.collect::<Vec<_>>().join(" "))
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn maps_and_lists_print_as_in_go() {
        let value = json!({"b": [1, "x"], "a": {"c": null}});
        assert_eq!(format_like_go(&value), "map[a:map[c:<nil>] b:[1 x]]");
    }
}

//! Validates the parts of a spec that use a Kubernetes type, such as the PodSpec in `spec.podTemplate.spec`.
//!
//! Finds unknown fields, which the API server would reject or silently prune.

use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

/// Returns an error message if `input` does not deserialize as `T`, or has a field that `T` lacks.
pub(super) fn find_strict_decode_problem<T: Serialize + DeserializeOwned>(
    input: &Value,
) -> Option<String> {
    match serde_json::from_value::<T>(input.clone()) {
        Ok(read) => find_dropped_field(input, &json!(read))
            .map(|field| format!("{} is not a valid field", field.trim_start_matches('.'))),
        Err(error) => Some(error.to_string()),
    }
}

/// Returns the path of the first non-empty field of `original` that is missing from `round_tripped`.
fn find_dropped_field(original: &Value, round_tripped: &Value) -> Option<String> {
    let is_empty = |value: &Value| match value {
        Value::Null => true,
        Value::Object(fields) => fields.is_empty(),
        Value::Array(items) => items.is_empty(),
        _ => false,
    };
    // The path is built only once a field is found. Building every path would take quadratic time with long keys.
    match (original, round_tripped) {
        (Value::Object(original), round_tripped) => {
            original.iter().filter(|(_, value)| !is_empty(value)).find_map(|(name, value)| {
                let rest = match round_tripped.get(name) {
                    Some(round_tripped) => find_dropped_field(value, round_tripped)?,
                    None => String::new(),
                };
                Some(format!(".{name}{rest}"))
            })
        }
        (Value::Array(original), Value::Array(round_tripped)) => {
            let mut pairs = original.iter().zip(round_tripped).enumerate();
            pairs.find_map(|(at, (original, round_tripped))| {
                find_dropped_field(original, round_tripped).map(|rest| format!("[{at}]{rest}"))
            })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PodSpec;

    use super::*;

    #[test]
    fn unknown_field_is_reported_by_path() {
        let why = |spec: Value| find_strict_decode_problem::<PodSpec>(&spec).unwrap_or_default();
        let good =
            json!({"containers": [{"name": "a", "args": [], "env": [{"name": "A", "value": ""}]}]});
        assert_eq!(why(good), "");
        let typo = json!({"containers": [{"name": "a", "imagePullPolcy": "Always"}]});
        assert_eq!(why(typo), "containers[0].imagePullPolcy is not a valid field");
        assert!(why(json!({"containers": "a"})).contains("invalid type"));
    }
}

//! Reduces a response to chosen fields, for objects whose names, order and number of writes vary between runs.
//!
//! Invariants: lists are sorted, and timestamps, UIDs, template hashes and generated name suffixes are masked.

use serde_json::{Map, Value};

use crate::two_arms::pattern::{Pattern, pattern};

static MASKS: [(Pattern, &str); 4] = [
    (pattern!(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ"), "T"),
    (pattern!(r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b"), "UID"),
    (pattern!(r"\b[4-9bcdf]{7,10}\b"), "HASH"),
    (pattern!(r"-[bcdfghjklmnpqrstvwxz24-9]{5}\b"), "-RANDOM"),
];

/// Returns the `fields` of the object in `body`, or of each item if it is a list. `fields` has paths such as
/// `spec.replicas`, separated by commas. A path continues into each element of an array.
pub(crate) fn select_fields(body: &str, fields: &str) -> String {
    let mask = |text: String, (pattern, mask): &(Pattern, &str)| {
        pattern.replace_all(&text, *mask).into_owned()
    };
    let masked = MASKS.iter().fold(body.to_owned(), mask);
    let Ok(response) = serde_json::from_str::<Value>(&masked) else { return masked };
    let select = |object: &Value| {
        let found = fields.split(',').map(|path| (path.to_owned(), follow(object, path)));
        Value::Object(found.filter(|(_, value)| !value.is_null()).collect::<Map<_, _>>())
    };
    let mut selected = match response["items"].as_array() {
        Some(items) => items.iter().map(select).collect(),
        None => select(&response),
    };
    sort_arrays(&mut selected);
    selected.to_string()
}

/// Returns the keys of the JSON text `body` in the order in which they appear, without those of `fieldsV1`.
pub(crate) fn key_order(body: &str) -> String {
    static KEY: Pattern = pattern!(r#""(\w+)":"#);
    let keys: Vec<String> = KEY.captures_iter(body).map(|it| it[1].to_owned()).collect();
    keys.join(" ")
}

fn follow(value: &Value, path: &str) -> Value {
    match (value, path.split_once('.')) {
        (Value::Array(items), _) => items.iter().map(|item| follow(item, path)).collect(),
        (_, Some((field, rest))) => follow(&value[field], rest),
        (_, None) => value[path].clone(),
    }
}

fn sort_arrays(value: &mut Value) {
    match value {
        Value::Array(items) => {
            items.iter_mut().for_each(sort_arrays);
            items.sort_by_cached_key(Value::to_string);
        }
        Value::Object(fields) => fields.values_mut().for_each(sort_arrays),
        _ => {}
    }
}

#[test]
fn a_list_is_reduced_masked_and_sorted() {
    let body = r#"{"items":[{"a":{"b":"web-5d8f7c9b64-x2k9p"},"c":1},{"a":[{"b":2},{"b":1}]}]}"#;
    assert_eq!(select_fields(body, "a.b,d"), r#"[{"a.b":"web-HASH-RANDOM"},{"a.b":[1,2]}]"#);
}

//! Dotted paths and JSON merge patches (RFC 7386) on JSON documents.

use serde_json::{Map, Value};

/// Returns the value at a dotted path such as `backup.store.s3`, or `None` if it is missing or null.
pub fn get<'a>(document: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.').try_fold(document, |value, key| value.get(key)).filter(|it| !it.is_null())
}

/// Sets the value at a dotted path, creating parent objects as needed.
pub fn set(document: &mut Value, path: &str, value: Value) {
    let place = path.split('.').fold(document, |parent, key| {
        if !parent.is_object() {
            *parent = Value::Object(Map::new());
        }
        &mut parent[key]
    });
    *place = value;
}

/// Removes the value at a dotted path, and any parent objects that become empty.
pub fn remove(document: &mut Value, path: &str) {
    let Some(object) = document.as_object_mut() else { return };
    match path.split_once('.') {
        None => drop(object.remove(path)),
        Some((key, rest)) => {
            let Some(child) = object.get_mut(key) else { return };
            remove(child, rest);
            if child.as_object().is_some_and(Map::is_empty) {
                object.remove(key);
            }
        }
    }
}

/// Returns the dotted path of the first leaf value in a document.
pub fn first_leaf_path(document: &Value) -> String {
    let first = |value| Value::as_object(value)?.iter().next();
    let keys = std::iter::successors(first(document), |(_, value)| first(value));
    keys.map(|(key, _)| key.as_str()).collect::<Vec<_>>().join(".")
}

/// Whether `path` is `ancestor` or lies below it.
pub fn is_within(path: &str, ancestor: &str) -> bool {
    path.strip_prefix(ancestor).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Returns the JSON merge patch that turns `before` into `after`.
pub fn diff(before: &Value, after: &Value) -> Value {
    let (Value::Object(before), Value::Object(after)) = (before, after) else {
        return after.clone();
    };
    let removed = before.keys().filter(|key| !after.contains_key(*key));
    let changed = after.iter().filter(|(key, value)| before.get(*key) != Some(value));
    let changed = changed.map(|(key, value)| {
        (key.clone(), before.get(key).map_or_else(|| value.clone(), |old| diff(old, value)))
    });
    Value::Object(removed.map(|key| (key.clone(), Value::Null)).chain(changed).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_diff_applied_as_a_merge_patch_gives_the_second_document() {
        let before = json!({"a": {"b": 1, "c": [1, 2]}, "d": 2, "same": true});
        let after = json!({"a": {"c": [3], "e": {}}, "f": "x", "same": true});
        let patch = diff(&before, &after);
        assert_eq!(patch, json!({"a": {"b": null, "c": [3], "e": {}}, "d": null, "f": "x"}));
        let mut patched = before;
        json_patch::merge(&mut patched, &patch);
        assert_eq!(patched, after);
    }

    #[test]
    fn removing_the_last_field_removes_its_parents() {
        let mut document = json!({"size": 3});
        set(&mut document, "tls.issuerRef.name", json!("a"));
        assert_eq!(get(&document, "tls.issuerRef"), Some(&json!({"name": "a"})));
        remove(&mut document, "tls.issuerRef.name");
        assert_eq!(document, json!({"size": 3}));
    }
}

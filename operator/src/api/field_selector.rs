//! Looks up fields by path in the parts of a spec that are kept as untyped JSON, such as `spec.podTemplate.spec`.

use serde_json::{Map, Value};

/// Finds the non-null fields of `object` that match `pattern`, such as `volumes[].secret.secretName`. `[]` matches
/// every item of an array.
///
/// Returns (field path, value) pairs. Each field path starts with `object_path`.
pub(super) fn select_fields<'a>(
    object: &'a Map<String, Value>,
    object_path: &str,
    pattern: &str,
) -> Vec<(String, &'a Value)> {
    let (first, rest) = pattern.split_once('.').unwrap_or((pattern, ""));
    let name = first.trim_end_matches("[]");
    let mut found: Vec<(String, &Value)> = match object.get(name) {
        None => return Vec::new(),
        Some(value) if name == first => vec![(format!("{object_path}.{name}"), value)],
        Some(list) => {
            let items = list.as_array().into_iter().flatten().enumerate();
            items.map(|(at, item)| (format!("{object_path}.{name}[{at}]"), item)).collect()
        }
    };
    if rest.is_empty() {
        found.retain(|(_, value)| !value.is_null());
        return found;
    }
    let objects = found.into_iter().filter_map(|(path, value)| Some((path, value.as_object()?)));
    objects.flat_map(|(path, object)| select_fields(object, &path, rest)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pattern_descends_into_objects_and_arrays() {
        let spec = json!({"a": [{"b": {"c": 1}}, 5, {"b": {"c": null}}, {"b": {"c": 2}}]});
        let found = select_fields(spec.as_object().unwrap(), "spec", "a[].b.c");
        let found: Vec<_> = found.iter().map(|(path, value)| format!("{path}={value}")).collect();
        assert_eq!(found, ["spec.a[0].b.c=1", "spec.a[3].b.c=2"]);
    }
}

//! Hides a planted bug's changes from the operator.
//!
//! An operator with a real bug wants what it writes. If it saw the altered object instead, it would try to correct the
//! object for ever, and the run would fail for that reason and not for the one that the bug describes.

use std::collections::BTreeMap;

use serde_json::Value;

/// A field that the bug altered. `Value::Null` stands for an absent field.
#[derive(Debug)]
struct AlteredField {
    path: Vec<String>,
    written: Value,
    stored: Value,
}

/// The altered fields of each object, by resource and name.
#[derive(Debug, Default)]
pub(super) struct Disguise(BTreeMap<(String, String), Vec<AlteredField>>);

impl Disguise {
    /// Records that the operator wrote `written`, and that the API server received `stored`.
    pub(super) fn record(&mut self, resource: &str, written: &Value, stored: &Value) {
        let Some(name) = written["metadata"]["name"].as_str() else { return };
        let fields = self.0.entry((resource.to_owned(), name.to_owned())).or_default();
        // Earlier versions may still be on their way to the operator, so keep the fields that identify those.
        fields.retain(|it| *field_at(stored, &it.path) != it.stored);
        collect_differences(&mut Vec::new(), written, stored, fields);
    }

    /// Rewrites an object, a list or a watch event to what the operator wrote. Returns `None` if nothing changes.
    pub(super) fn apply(&self, resource: &str, body: &[u8]) -> Option<Vec<u8>> {
        let received: Value = serde_json::from_slice(body).ok()?;
        let mut shown = received.clone();
        if let Some(Value::Array(items)) = shown.get_mut("items") {
            items.iter_mut().for_each(|item| self.restore(resource, item));
        } else if let Some(object) = shown.get_mut("object") {
            self.restore(resource, object);
        } else {
            self.restore(resource, &mut shown);
        }
        let end = if body.ends_with(b"\n") { "\n" } else { "" };
        (shown != received).then(|| format!("{shown}{end}").into_bytes())
    }

    fn restore(&self, resource: &str, object: &mut Value) {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let fields = self.0.get(&(resource.to_owned(), name.to_owned())).into_iter().flatten();
        let altered: Vec<_> =
            fields.filter(|it| *field_at(object, &it.path) == it.stored).collect();
        for field in altered {
            set_field(object, &field.path, &field.written);
        }
    }
}

fn collect_differences(
    path: &mut Vec<String>,
    written: &Value,
    stored: &Value,
    found: &mut Vec<AlteredField>,
) {
    let keys: Vec<String> = match (written, stored) {
        _ if written == stored => return,
        (Value::Object(written), Value::Object(stored)) => {
            let added = stored.keys().filter(|key| !written.contains_key(*key));
            written.keys().chain(added).cloned().collect()
        }
        (Value::Array(written), Value::Array(stored)) if written.len() == stored.len() => {
            (0..written.len()).map(|index| index.to_string()).collect()
        }
        _ => {
            let (path, written, stored) = (path.clone(), written.clone(), stored.clone());
            return found.push(AlteredField { path, written, stored });
        }
    };
    for key in keys {
        let (written, stored) = (child(written, &key), child(stored, &key));
        path.push(key);
        collect_differences(path, written, stored, found);
        path.pop();
    }
}

fn child<'a>(value: &'a Value, key: &str) -> &'a Value {
    match (value, key.parse::<usize>()) {
        (Value::Array(_), Ok(index)) => &value[index],
        _ => &value[key],
    }
}

fn field_at<'a>(value: &'a Value, path: &[String]) -> &'a Value {
    path.iter().fold(value, |value, key| child(value, key))
}

fn set_field(value: &mut Value, path: &[String], new: &Value) -> Option<()> {
    match (value, path) {
        (Value::Object(fields), [key]) if new.is_null() => fields.remove(key).map(drop),
        (Value::Object(fields), [key]) => fields.insert(key.clone(), new.clone()).map(drop),
        (Value::Object(fields), [key, rest @ ..]) => set_field(fields.get_mut(key)?, rest, new),
        (Value::Array(items), [index, rest @ ..]) => {
            set_field(items.get_mut(index.parse::<usize>().ok()?)?, rest, new)
        }
        (value, _) => {
            value.clone_from(new);
            Some(())
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_operator_reads_back_what_it_wrote() {
        let object = |spec: Value| json!({"metadata": {"name": "a"}, "spec": spec});
        let written = object(json!({"list": [{"a": 1}, 2], "removed": true}));
        let stored = object(json!({"list": [{"a": 5}, 2], "added": true}));
        let mut disguise = Disguise::default();
        disguise.record("pods", &written, &stored);
        let shown = |resource, body: Value| {
            let body = disguise.apply(resource, body.to_string().as_bytes())?;
            serde_json::from_slice::<Value>(&body).ok()
        };
        assert_eq!(shown("pods", stored.clone()), Some(written.clone()));
        assert_eq!(shown("pods", json!({"items": [stored]})), Some(json!({"items": [written]})));
        assert_eq!(shown("pods", json!({"object": stored})), Some(json!({"object": written})));
        assert_eq!(shown("services", stored), None);
        // Another writer's change stays visible.
        assert_eq!(shown("pods", object(json!({"list": [{"a": 7}, 2], "removed": false}))), None);
    }
}

//! Accessors for the metadata, owner references and conditions of Kubernetes objects stored as JSON. Missing fields
//! read as empty.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Map, Value, json};

use crate::api::condition;
pub(crate) use crate::api::condition::upsert_condition as set_condition;
pub(crate) use crate::timestamp::format_time;

/// The predecessor of `spec.storageClassName`.
pub(crate) const STORAGE_CLASS_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-class";

/// Returns the StorageClass of a PVC or a volume. The annotation of old charts takes precedence.
pub(crate) fn storage_class_of(object: &Value) -> &str {
    let annotated = object.annotation(STORAGE_CLASS_ANNOTATION);
    annotated.unwrap_or_else(|| object.text("/spec/storageClassName"))
}

/// The namespace and name that identify an object within its resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ObjectKey {
    /// The namespace, or an empty string for a cluster-scoped object.
    pub namespace: String,
    pub name: String,
}

impl ObjectKey {
    #[must_use]
    pub(crate) fn from_object(object: &Value) -> Self {
        Self::new(object.namespace(), object.name())
    }

    #[must_use]
    pub(crate) fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.to_owned(), name: name.to_owned() }
    }
}

impl std::fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.namespace.is_empty() {
            f.write_str(&self.name)
        } else {
            write!(f, "{}/{}", self.namespace, self.name)
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    pub api_version: String,
    pub kind: String,
    /// The owner's name. The owner is in the dependent's namespace or is cluster-scoped.
    pub name: String,
    /// The owner's UID, which distinguishes it from a recreated object of the same name.
    pub uid: String,
    pub controller: bool,
    /// Whether foreground deletion of the owner waits for the dependent (`blockOwnerDeletion`).
    pub blocks_deletion: bool,
}

/// Metadata and field accessors for a Kubernetes object in JSON form.
pub trait Meta {
    fn name(&self) -> &str;
    fn namespace(&self) -> &str;
    fn uid(&self) -> &str;
    fn resource_version(&self) -> &str;
    /// Returns `metadata.generation`, or 0 if it is absent.
    fn generation(&self) -> i64;
    fn finalizers(&self) -> Vec<&str>;
    fn label(&self, key: &str) -> Option<&str>;
    fn annotation(&self, key: &str) -> Option<&str>;
    fn created_at(&self) -> Option<Timestamp>;
    fn is_terminating(&self) -> bool;
    /// Returns `metadata.deletionTimestamp`, which for a pod is the end of its grace period.
    fn deletion_time(&self) -> Option<Timestamp>;
    fn has_finalizer(&self, finalizer: &str) -> bool;
    fn owners(&self) -> Vec<Owner>;
    fn controller(&self) -> Option<Owner>;
    fn controller_uid(&self) -> Option<&str>;
    fn condition(&self, kind: &str) -> Option<&Value>;
    fn condition_is_true(&self, kind: &str) -> bool;
    /// Returns the array at a JSON pointer, or an empty slice if it is absent.
    fn items(&self, pointer: &str) -> &[Value];
    /// Returns the string at a JSON pointer, or an empty string if it is absent.
    fn text(&self, pointer: &str) -> &str;
}

impl Meta for Value {
    fn name(&self) -> &str {
        self["metadata"]["name"].as_str().unwrap_or_default()
    }

    fn namespace(&self) -> &str {
        self["metadata"]["namespace"].as_str().unwrap_or_default()
    }

    fn uid(&self) -> &str {
        self["metadata"]["uid"].as_str().unwrap_or_default()
    }

    fn resource_version(&self) -> &str {
        self["metadata"]["resourceVersion"].as_str().unwrap_or_default()
    }

    fn generation(&self) -> i64 {
        self["metadata"]["generation"].as_i64().unwrap_or(0)
    }

    fn finalizers(&self) -> Vec<&str> {
        self.items("/metadata/finalizers").iter().filter_map(Value::as_str).collect()
    }

    fn label(&self, key: &str) -> Option<&str> {
        self["metadata"]["labels"][key].as_str()
    }

    fn annotation(&self, key: &str) -> Option<&str> {
        self["metadata"]["annotations"][key].as_str()
    }

    fn created_at(&self) -> Option<Timestamp> {
        timestamp_from_json(&self["metadata"]["creationTimestamp"])
    }

    fn is_terminating(&self) -> bool {
        self["metadata"]["deletionTimestamp"].is_string()
    }

    fn deletion_time(&self) -> Option<Timestamp> {
        timestamp_from_json(&self["metadata"]["deletionTimestamp"])
    }

    fn has_finalizer(&self, finalizer: &str) -> bool {
        self.items("/metadata/finalizers").iter().any(|entry| entry == finalizer)
    }

    fn owners(&self) -> Vec<Owner> {
        let owners = self.items("/metadata/ownerReferences").iter().map(|entry| Owner {
            api_version: entry.text("/apiVersion").to_owned(),
            kind: entry.text("/kind").to_owned(),
            name: entry.text("/name").to_owned(),
            uid: entry.text("/uid").to_owned(),
            controller: entry["controller"].as_bool().unwrap_or_default(),
            blocks_deletion: entry["blockOwnerDeletion"].as_bool().unwrap_or_default(),
        });
        owners.collect()
    }

    fn controller(&self) -> Option<Owner> {
        self.owners().into_iter().find(|owner| owner.controller)
    }

    fn controller_uid(&self) -> Option<&str> {
        let mut owners = self.items("/metadata/ownerReferences").iter();
        let owner = owners.find(|owner| owner["controller"] == true)?;
        Some(owner["uid"].as_str().unwrap_or_default())
    }

    fn condition(&self, kind: &str) -> Option<&Value> {
        condition::find_condition(self, kind)
    }

    fn condition_is_true(&self, kind: &str) -> bool {
        condition::has_true_condition(self, kind)
    }

    fn items(&self, pointer: &str) -> &[Value] {
        value_at(self, pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
    }

    fn text(&self, pointer: &str) -> &str {
        value_at(self, pointer).and_then(Value::as_str).unwrap_or_default()
    }
}

/// Like [`Value::pointer`], which allocates two strings for each segment.
pub(crate) fn value_at<'a>(value: &'a Value, pointer: &str) -> Option<&'a Value> {
    if !pointer.starts_with('/') || pointer.contains('~') {
        return value.pointer(pointer);
    }
    pointer[1..].split('/').try_fold(value, |value, segment| match value {
        Value::Array(items) => items.get(segment.parse::<usize>().ok()?),
        _ => value.get(segment),
    })
}

#[must_use]
pub(crate) fn timestamp_to_json(time: Timestamp) -> Value {
    format_time(time).into()
}

/// Parses a timestamp. A time after the year 9000 reads as that year, so that adding a duration cannot overflow.
#[must_use]
pub fn timestamp_from_json(value: &Value) -> Option<Timestamp> {
    const LATEST: Timestamp = Timestamp::constant(221_845_392_000, 0);
    Some(value.as_str()?.parse::<Timestamp>().ok()?.min(LATEST))
}

/// Converts a field's number of seconds. Like Go's `Duration`, the result is at most 292 years.
pub(crate) fn duration_from_seconds(seconds: i64) -> SignedDuration {
    const MAX_SECONDS: i64 = i64::MAX / 1_000_000_000;
    SignedDuration::from_secs(seconds.clamp(-MAX_SECONDS, MAX_SECONDS))
}

#[must_use]
pub(crate) fn controller_reference(api_version: &str, kind: &str, owner: &Value) -> Value {
    json!({
        "apiVersion": api_version, "kind": kind, "name": owner.name(), "uid": owner.uid(),
        "controller": true, "blockOwnerDeletion": true,
    })
}

pub(crate) fn with_conditions(
    object: &Value,
    updates: impl IntoIterator<Item = Value>,
    now: Timestamp,
) -> Value {
    let mut conditions = object.items("/status/conditions").to_vec();
    for condition in updates {
        set_condition(&mut conditions, condition, now);
    }
    let mut updated = object.clone();
    updated["status"]["conditions"] = conditions.into();
    updated
}

/// Adds a finalizer if it is not there yet.
pub(crate) fn add_finalizer(object: &mut Value, finalizer: &str) {
    if object.has_finalizer(finalizer) {
        return;
    }
    let finalizers = &mut object["metadata"]["finalizers"];
    match finalizers.as_array_mut() {
        Some(list) => list.push(finalizer.into()),
        None => *finalizers = json!([finalizer]),
    }
}

pub(crate) fn remove_finalizer(object: &mut Value, finalizer: &str) {
    let Some(list) = object["metadata"]["finalizers"].as_array_mut() else { return };
    list.retain(|entry| entry != finalizer);
    if list.is_empty()
        && let Some(metadata) = object["metadata"].as_object_mut()
    {
        metadata.remove("finalizers");
    }
}

/// Returns the JSON object at `path`, creating it and its parents if they are missing.
pub(crate) fn ensure_object_at<'a>(
    value: &'a mut Value,
    path: &[&str],
) -> &'a mut Map<String, Value> {
    let mut here = value;
    for field in path {
        here = &mut here[*field];
    }
    if !here.is_object() {
        *here = Value::Object(Map::new());
    }
    here.as_object_mut().expect("the value was just set to an object")
}

/// Returns a lower bound on the bytes of `value` in JSON or protobuf.
pub(crate) fn least_encoded_bytes(value: &Value) -> usize {
    // Protobuf omits the names of fields, but not the keys of maps.
    const LONGEST_FIELD_NAME: usize = 64;
    1 + match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(least_encoded_bytes).sum(),
        Value::Object(fields) => (fields.iter())
            .map(|(name, it)| {
                name.len().saturating_sub(LONGEST_FIELD_NAME) + least_encoded_bytes(it)
            })
            .sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timestamp_at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn a_condition_keeps_its_time_until_its_status_changes() {
        let mut conditions = Vec::new();
        let steps = [(1, "False", "A", 1), (2, "False", "B", 1), (3, "True", "C", 3)];
        for (second, status, reason, since) in steps {
            let condition = json!({"type": "Ready", "status": status, "reason": reason});
            set_condition(&mut conditions, condition, timestamp_at(second));
            assert_eq!(conditions.len(), 1);
            assert_eq!(conditions[0]["reason"], reason);
            let transition = timestamp_from_json(&conditions[0]["lastTransitionTime"]);
            assert_eq!(transition, Some(timestamp_at(since)));
        }
    }

    #[test]
    fn times_are_written_in_whole_seconds() {
        let time = timestamp_at(7) + jiff::SignedDuration::from_millis(999);
        assert_eq!(timestamp_to_json(time), "1970-01-01T00:00:07Z");
    }

    #[test]
    fn removing_the_last_finalizer_removes_the_list() {
        let mut object = json!({"metadata": {"name": "a"}});
        add_finalizer(&mut object, "x/y");
        add_finalizer(&mut object, "x/y");
        assert_eq!(object["metadata"]["finalizers"], json!(["x/y"]));
        remove_finalizer(&mut object, "x/y");
        assert_eq!(object, json!({"metadata": {"name": "a"}}));
    }
}

//! Reads and writes the entries of `metadata.managedFields`.
//!
//! Invariants: entries are written in the API server's sort order, and none is empty.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Map, Value, json};

use super::{Manager, field_set::FieldSet, fields_v1};

/// The `operation` of a `managedFields` entry: server-side apply or any other write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    Apply,
    Update,
}

/// The key that identifies a field manager. `api_version` is empty for appliers, because an applier remains the same
/// manager across API versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ManagerId {
    pub(super) manager: String,
    pub(super) operation: Operation,
    pub(super) api_version: String,
    pub(super) subresource: String,
}

impl ManagerId {
    pub(super) fn new(manager: &Manager, operation: Operation) -> Self {
        let name = if manager.name.is_empty() { "unknown" } else { &manager.name };
        Self {
            manager: name.to_owned(),
            operation,
            api_version: match operation {
                Operation::Apply => String::new(),
                Operation::Update => manager.api_version.clone(),
            },
            subresource: manager.subresource.clone(),
        }
    }
}

/// The fields that one manager owns, with the API version and time of its last change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ManagedFieldsEntry {
    pub(super) set: FieldSet,
    pub(super) api_version: String,
    /// The time of the manager's last change. `None` if it only shares fields and never changed a value.
    pub(super) time: Option<Timestamp>,
}

/// The decoded `managedFields` of an object.
pub(super) type ManagedFields = BTreeMap<ManagerId, ManagedFieldsEntry>;

/// Decodes an object's `managedFields`. Returns no managers if the field is missing or malformed.
pub(super) fn read(object: &Value) -> ManagedFields {
    let entries = object.pointer("/metadata/managedFields");
    entries.and_then(decode).unwrap_or_default()
}

/// Whether the client requests a reset of `managedFields` by sending `[]` or `[{}]`.
pub(super) fn requests_reset(object: &Value) -> bool {
    match object.pointer("/metadata/managedFields") {
        Some(Value::Array(entries)) => {
            entries.is_empty() || entries.as_slice() == [Value::Object(Map::new())]
        }
        _ => false,
    }
}

/// Sets an object's `managedFields`, or removes the field if there are no managers.
pub(super) fn write(object: &mut Value, managers: &ManagedFields) {
    write_entries(object, managers.iter().collect());
}

/// Sets an object's `managedFields` from a list that may hold several entries per manager.
pub(super) fn write_entries(object: &mut Value, entries: Vec<(&ManagerId, &ManagedFieldsEntry)>) {
    let Some(object) = object.as_object_mut() else {
        return;
    };
    if entries.is_empty() {
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("managedFields");
        }
        return;
    }
    let metadata = object.entry("metadata").or_insert_with(|| json!({}));
    if let Some(metadata) = metadata.as_object_mut() {
        metadata.insert("managedFields".to_owned(), encode(entries));
    }
}

fn decode(entries: &Value) -> Option<ManagedFields> {
    entries.as_array()?.iter().map(decode_entry).collect()
}

fn decode_entry(entry: &Value) -> Option<(ManagerId, ManagedFieldsEntry)> {
    let text = |name| entry.get(name).and_then(Value::as_str).unwrap_or_default();
    let operation = match text("operation") {
        "Apply" => Operation::Apply,
        "Update" => Operation::Update,
        _ => return None,
    };
    let api_version = text("apiVersion").to_owned();
    if api_version.is_empty() || text("fieldsType") != "FieldsV1" {
        return None;
    }
    let mut set =
        entry.get("fieldsV1").map_or_else(|| Some(FieldSet::default()), fields_v1::decode)?;
    set.member = false;
    let identity = ManagerId {
        manager: text("manager").to_owned(),
        operation,
        api_version: match operation {
            Operation::Apply => String::new(),
            Operation::Update => api_version.clone(),
        },
        subresource: text("subresource").to_owned(),
    };
    let time = text("time").parse().ok();
    Some((identity, ManagedFieldsEntry { set, api_version, time }))
}

fn encode(mut entries: Vec<(&ManagerId, &ManagedFieldsEntry)>) -> Value {
    entries.sort_by_key(|(identity, entry)| {
        (
            identity.operation,
            entry.time.map_or(0, Timestamp::as_second),
            identity.manager.clone(),
            entry.api_version.clone(),
            identity.subresource.clone(),
        )
    });
    let entries = entries.into_iter().map(|(identity, entry)| encode_entry(identity, entry));
    Value::Array(entries.collect())
}

fn encode_entry(identity: &ManagerId, entry: &ManagedFieldsEntry) -> Value {
    let operation = match identity.operation {
        Operation::Apply => "Apply",
        Operation::Update => "Update",
    };
    let mut encoded = Map::new();
    encoded.insert("manager".to_owned(), identity.manager.as_str().into());
    encoded.insert("operation".to_owned(), operation.into());
    encoded.insert("apiVersion".to_owned(), entry.api_version.as_str().into());
    if let Some(time) = entry.time {
        encoded.insert("time".to_owned(), format_time(time).into());
    }
    encoded.insert("fieldsType".to_owned(), "FieldsV1".into());
    encoded.insert("fieldsV1".to_owned(), fields_v1::encode(&entry.set));
    if !identity.subresource.is_empty() {
        encoded.insert("subresource".to_owned(), identity.subresource.as_str().into());
    }
    Value::Object(encoded)
}

/// Formats a time as RFC 3339 in whole UTC seconds, like all metadata timestamps.
pub(super) fn format_time(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

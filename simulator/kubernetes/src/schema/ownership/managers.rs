//! Reads and writes the entries of `metadata.managedFields`.
//!
//! Invariants: entries are written in the API server's sort order, and none is empty.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Manager, field_set::FieldSet, fields_v1};
use crate::object::{Meta, timestamp_to_json};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ManagerOperation {
    Apply,
    Update,
}

/// Identifies one `managedFields` entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ManagerId {
    pub(super) manager: String,
    pub(super) operation: ManagerOperation,
    /// The API version of an `Update` entry. Empty for an `Apply` entry, which covers all versions.
    pub(super) api_version: String,
    pub(super) subresource: String,
}

impl ManagerId {
    pub(super) fn new(manager: &Manager, operation: ManagerOperation) -> Self {
        let name = if manager.name.is_empty() { "unknown" } else { &manager.name };
        let id = Self {
            manager: name.to_owned(),
            operation,
            api_version: String::new(),
            subresource: manager.subresource.clone(),
        };
        id.with_api_version(&manager.api_version)
    }

    /// Sets the API version in the ID of an `Update` entry of `managedFields`. Has no effect for an `Apply` entry,
    /// whose ID does not include a version.
    pub(super) fn with_api_version(self, api_version: &str) -> Self {
        match self.operation {
            ManagerOperation::Apply => self,
            ManagerOperation::Update => Self { api_version: api_version.to_owned(), ..self },
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ManagedFieldsEntry {
    pub(super) set: FieldSet,
    pub(super) api_version: String,
    /// When the manager last changed a value. `None` if it has only applied values that were already set.
    pub(super) time: Option<Timestamp>,
}

pub(super) type ManagedFields = BTreeMap<ManagerId, ManagedFieldsEntry>;

/// Decodes an object's `managedFields`. Returns no managers if the field is missing or malformed.
pub(super) fn read_managed_fields(object: &Value) -> ManagedFields {
    let entries = object.items("/metadata/managedFields").iter();
    entries.map(decode_entry).collect::<Option<ManagedFields>>().unwrap_or_default()
}

/// Whether the client requests a reset of `managedFields` by sending `[]` or `[{}]`.
pub(super) fn is_managed_fields_reset_requested(object: &Value) -> bool {
    let entries = &object["metadata"]["managedFields"];
    *entries == json!([]) || *entries == json!([{}])
}

/// Sets an object's `managedFields`, or removes the field if there are no managers.
pub(super) fn write_managed_fields(object: &mut Value, managers: &ManagedFields) {
    write_managed_fields_entries(object, managers.iter().collect());
}

/// Sets an object's `managedFields` to `entries`, which may contain the same `ManagerId` more than once. A write to the
/// `Scale` subresource can produce such duplicates.
pub(super) fn write_managed_fields_entries(
    object: &mut Value,
    entries: Vec<(&ManagerId, &ManagedFieldsEntry)>,
) {
    let Some(object) = object.as_object_mut() else { return };
    if entries.is_empty() {
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("managedFields");
        }
        return;
    }
    let metadata = object.entry("metadata").or_insert_with(|| json!({}));
    if let Some(metadata) = metadata.as_object_mut() {
        metadata.insert("managedFields".to_owned(), encode_managed_fields(entries));
    }
}

fn decode_entry(entry: &Value) -> Option<(ManagerId, ManagedFieldsEntry)> {
    let text = |name| entry.get(name).and_then(Value::as_str).unwrap_or_default();
    let operation = match text("operation") {
        "Apply" => ManagerOperation::Apply,
        "Update" => ManagerOperation::Update,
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
        api_version: String::new(),
        subresource: text("subresource").to_owned(),
    };
    let time = text("time").parse().ok();
    Some((identity.with_api_version(&api_version), ManagedFieldsEntry { set, api_version, time }))
}

fn encode_managed_fields(mut entries: Vec<(&ManagerId, &ManagedFieldsEntry)>) -> Value {
    entries.sort_by_key(|&(id, entry)| {
        let time = entry.time.map_or(0, Timestamp::as_second);
        (id.operation, time, &id.manager, &entry.api_version, &id.subresource)
    });
    let entries = entries.into_iter().map(|(identity, entry)| encode_entry(identity, entry));
    Value::Array(entries.collect())
}

fn encode_entry(identity: &ManagerId, entry: &ManagedFieldsEntry) -> Value {
    let operation = match identity.operation {
        ManagerOperation::Apply => "Apply",
        ManagerOperation::Update => "Update",
    };
    let mut encoded = json!({
        "manager": identity.manager, "operation": operation, "apiVersion": entry.api_version,
        "fieldsType": "FieldsV1",
    });
    encoded["fieldsV1"] = fields_v1::encode(&entry.set);
    if let Some(time) = entry.time {
        encoded["time"] = timestamp_to_json(time);
    }
    if !identity.subresource.is_empty() {
        encoded["subresource"] = identity.subresource.as_str().into();
    }
    encoded
}

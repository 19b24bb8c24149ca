//! The PersistentVolume resource, and helpers shared with PVCs.
//!
//! Invariants: a new volume has the `kubernetes.io/pv-protection` finalizer.

use std::borrow::Cow::Borrowed;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Kind, fill, items};
use crate::{
    api::{
        Resource,
        metadata::{self, fields},
        wire::table::{age, joined, text_or},
    },
    object::Meta,
};

/// The built-in PersistentVolume resource.
pub static PERSISTENT_VOLUMES: Resource = Resource::built_in(&Kind {
    id: "persistentvolumes",
    names: ["persistentvolumes", "persistentvolume", "PersistentVolume"],
    short_names: &[Borrowed("pv")],
    namespaced: false,
    status: true,
    returns_deleted: true,
    default: |volume| {
        let spec = fields(&mut volume["spec"]);
        fill(spec, "volumeMode", "Filesystem");
        fill(spec, "persistentVolumeReclaimPolicy", "Retain");
    },
    admit: |_, volume| {
        protect(volume, "kubernetes.io/pv-protection");
        Ok(())
    },
    begin: |volume| volume["status"] = json!({"phase": "Pending"}),
    columns: &[
        ("Name", 0),
        ("Capacity", 0),
        ("Access Modes", 0),
        ("Reclaim Policy", 0),
        ("Status", 0),
        ("Claim", 0),
        ("StorageClass", 0),
        ("VolumeAttributesClass", 0),
        ("Reason", 0),
        ("Age", 0),
        ("VolumeMode", 1),
    ],
    cells,
    ..Kind::USUAL
});

/// Adds `finalizer` to the object unless it is already present.
pub(super) fn protect(object: &mut Value, finalizer: &str) {
    if object.finalizers().contains(&finalizer) {
        return;
    }
    let held = metadata::of(object).entry("finalizers").or_insert_with(|| json!([]));
    if let Value::Array(held) = held {
        held.push(finalizer.into());
    }
}

fn cells(now: Timestamp, volume: &Value) -> Vec<Value> {
    let spec = &volume["spec"];
    let claim = &spec["claimRef"];
    let claim = match (text_or(&claim["namespace"], ""), text_or(&claim["name"], "")) {
        ("", "") => String::new(),
        (namespace, name) => format!("{namespace}/{name}"),
    };
    vec![
        volume.name().into(),
        size(&spec["capacity"]["storage"]).into(),
        modes(&spec["accessModes"]).into(),
        text_or(&spec["persistentVolumeReclaimPolicy"], "").into(),
        phase(volume).into(),
        claim.into(),
        text_or(&spec["storageClassName"], "").into(),
        text_or(&spec["volumeAttributesClassName"], "<unset>").into(),
        text_or(&volume["status"]["reason"], "").into(),
        age::of(now, volume),
        text_or(&spec["volumeMode"], "<unset>").into(),
    ]
}

pub(super) fn phase(object: &Value) -> &str {
    let phase = text_or(&object["status"]["phase"], "");
    if object.is_terminating() { "Terminating" } else { phase }
}

pub(super) fn size(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

/// Formats access modes as kubectl abbreviates them, such as `RWO`.
pub(super) fn modes(value: &Value) -> String {
    let short = |mode| match mode {
        "ReadWriteOnce" => "RWO",
        "ReadOnlyMany" => "ROX",
        "ReadWriteMany" => "RWX",
        "ReadWriteOncePod" => "RWOP",
        other => other,
    };
    joined(items(value).filter_map(Value::as_str).map(short), "")
}

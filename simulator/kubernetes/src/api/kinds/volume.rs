//! The PersistentVolume resource, and helpers shared with PVCs.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    KindDefinition, age, array_items, check_required, check_unchanged, comma_separated_or_fallback,
    discovered, ensure_object, non_empty_str_or, object_field_mut, set_if_empty,
};
use crate::{
    api::{AdmissionPlugin, Resource, StatusCause, jsonpath::json_to_plain_text},
    object::{Meta, add_finalizer, storage_class_of},
};

pub static PERSISTENT_VOLUMES: Resource = Resource::from_built_in_kind(&KindDefinition {
    returns_deleted: true,
    default: |volume| {
        let spec = ensure_object(&mut volume["spec"]);
        set_if_empty(spec, "volumeMode", "Filesystem");
        set_if_empty(spec, "persistentVolumeReclaimPolicy", "Retain");
        if let Some(path) = object_field_mut(spec, "hostPath") {
            path.entry("type").or_insert_with(|| "".into());
        }
    },
    admit: |api, volume| {
        if api.is_enabled(AdmissionPlugin::StorageObjectInUseProtection) {
            add_finalizer(volume, "kubernetes.io/pv-protection");
        }
        Ok(())
    },
    prepare_create: |volume| volume["status"] = json!({"phase": "Pending"}),
    validate,
    validate_update,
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
    cells: table_cells,
    ..discovered::CORE_V1_PERSISTENTVOLUMES
});

fn validate(volume: &Value) -> Vec<StatusCause> {
    let spec = &volume["spec"];
    let mut causes = check_required(volume, &["spec.accessModes", "spec.capacity"]);
    if sources(volume).next().is_none() {
        causes.push(StatusCause::required("spec", "must specify a volume type"));
    }
    if spec["local"].is_object() && spec["nodeAffinity"].is_null() {
        causes.push(StatusCause::required(
            "spec.nodeAffinity",
            "Local volume requires node affinity",
        ));
    }
    causes
}

fn validate_update(volume: &Value, live: &Value) -> Vec<StatusCause> {
    let mut causes = check_unchanged(volume, live, &["spec.volumeMode"]);
    if !sources(volume).eq(sources(live)) {
        let why = "spec.persistentvolumesource is immutable after creation";
        causes.push(StatusCause::forbidden("spec.persistentvolumesource", why));
    }
    causes
}

/// Returns the fields that say where the volume's data is, such as `csi`.
fn sources(volume: &Value) -> impl Iterator<Item = (&String, &Value)> {
    volume["spec"].as_object().into_iter().flatten().filter(|(name, value)| {
        value.is_object() && !matches!(name.as_str(), "capacity" | "claimRef" | "nodeAffinity")
    })
}

fn table_cells(now: Timestamp, volume: &Value) -> Vec<Value> {
    let spec = &volume["spec"];
    let claim = match (spec.text("/claimRef/namespace"), spec.text("/claimRef/name")) {
        ("", "") => String::new(),
        (namespace, name) => format!("{namespace}/{name}"),
    };
    vec![
        volume.name().into(),
        storage_size_table_cell(&spec["capacity"]["storage"]).into(),
        format_access_modes(&spec["accessModes"]).into(),
        non_empty_str_or(&spec["persistentVolumeReclaimPolicy"], "").into(),
        displayed_phase(volume).into(),
        claim.into(),
        storage_class_of(volume).into(),
        non_empty_str_or(&spec["volumeAttributesClassName"], "<unset>").into(),
        non_empty_str_or(&volume["status"]["reason"], "").into(),
        age::age_cell(now, volume),
        non_empty_str_or(&spec["volumeMode"], "<unset>").into(),
    ]
}

pub(super) fn displayed_phase(object: &Value) -> &str {
    let phase = non_empty_str_or(&object["status"]["phase"], "");
    if object.is_terminating() { "Terminating" } else { phase }
}

pub(super) fn storage_size_table_cell(value: &Value) -> String {
    if value.is_null() { String::new() } else { json_to_plain_text(value) }
}

/// Formats access modes as kubectl abbreviates them, such as `RWO`.
pub(super) fn format_access_modes(value: &Value) -> String {
    let short = |mode| match mode {
        "ReadWriteOnce" => "RWO",
        "ReadOnlyMany" => "ROX",
        "ReadWriteMany" => "RWX",
        "ReadWriteOncePod" => "RWOP",
        other => other,
    };
    comma_separated_or_fallback(array_items(value).filter_map(Value::as_str).map(short), "")
}

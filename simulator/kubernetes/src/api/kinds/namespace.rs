//! The Namespace kind. A terminating namespace remains until its objects are deleted.

use serde_json::{Value, json};

use super::{KindDefinition, age, array_items, discovered, ensure_object, non_empty_str_or};
use crate::{
    api::{Resource, StatusCause, metadata, names},
    object::Meta,
};

pub(crate) static NAMESPACES: Resource = Resource::from_built_in_kind(&KindDefinition {
    undeletable: &["default", "kube-system", "kube-public"],
    check_name: names::check_dns_label,
    default: |namespace| {
        let name = namespace.name().to_owned();
        let labels = metadata::metadata_mut(namespace).entry("labels").or_insert(Value::Null);
        ensure_object(labels).insert("kubernetes.io/metadata.name".to_owned(), name.into());
    },
    prepare_create: |namespace| {
        namespace["spec"] = json!({"finalizers": ["kubernetes"]});
        namespace["status"] = json!({"phase": "Active"});
    },
    prepare_update: |namespace, live| {
        metadata::set_or_remove(ensure_object(namespace), "spec", live.get("spec").cloned())
    },
    validate_status,
    mark: Some(|_, namespace| namespace["status"]["phase"] = "Terminating".into()),
    is_held: |namespace| array_items(&namespace["spec"]["finalizers"]).next().is_some(),
    selectable: &["status.phase"],
    columns: &[("Name", 0), ("Status", 0), ("Age", 0)],
    cells: |now, namespace| {
        let phase = non_empty_str_or(&namespace["status"]["phase"], "");
        vec![namespace.name().into(), phase.into(), age::age_cell(now, namespace)]
    },
    ..discovered::CORE_V1_NAMESPACES
});

fn validate_status(namespace: &Value) -> Vec<StatusCause> {
    let (expected, when) =
        if namespace.is_terminating() { ("Terminating", "not empty") } else { ("Active", "empty") };
    let phase = namespace["status"]["phase"].as_str().unwrap_or("Active");
    let why = format!("may only be '{expected}' if `deletionTimestamp` is {when}");
    Vec::from_iter(
        (phase != expected).then(|| StatusCause::invalid_string_value("status.Phase", phase, why)),
    )
}

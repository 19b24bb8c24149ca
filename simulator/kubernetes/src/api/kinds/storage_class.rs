//! The StorageClass resource: defaults, validation and table columns.

use jiff::Timestamp;
use serde_json::Value;

use super::{
    KindDefinition, age, check_required, check_unchanged, check_value_is_one_of, discovered,
    ensure_object, non_empty_str_or, set_if_empty,
};
use crate::{
    api::{Resource, StatusCause},
    object::Meta,
};

pub static STORAGE_CLASSES: Resource = Resource::from_built_in_kind(&KindDefinition {
    returns_deleted: true,
    default: |class| {
        let class = ensure_object(class);
        set_if_empty(class, "reclaimPolicy", "Delete");
        set_if_empty(class, "volumeBindingMode", "Immediate");
    },
    validate,
    validate_update,
    columns: &[
        ("Name", 0),
        ("Provisioner", 0),
        ("ReclaimPolicy", 0),
        ("VolumeBindingMode", 0),
        ("AllowVolumeExpansion", 0),
        ("Age", 0),
    ],
    cells: table_cells,
    ..discovered::STORAGE_V1_STORAGECLASSES
});

pub(super) fn is_default_storage_class(class: &Value) -> bool {
    class["metadata"]["annotations"]["storageclass.kubernetes.io/is-default-class"] == "true"
}

fn validate(class: &Value) -> Vec<StatusCause> {
    let mut causes = check_required(class, &["provisioner"]);
    check_value_is_one_of(
        &class["reclaimPolicy"],
        "reclaimPolicy",
        &["Delete", "Retain"],
        &mut causes,
    );
    causes
}

fn validate_update(class: &Value, live: &Value) -> Vec<StatusCause> {
    let changed = ["parameters", "provisioner", "reclaimPolicy"]
        .into_iter()
        .filter(|it| class[it] != live[it]);
    let forbidden =
        changed.map(|it| StatusCause::forbidden(it, format!("updates to {it} are forbidden.")));
    forbidden.chain(check_unchanged(class, live, &["volumeBindingMode"])).collect()
}

fn table_cells(now: Timestamp, class: &Value) -> Vec<Value> {
    let mut name = class.name().to_owned();
    if is_default_storage_class(class) {
        name.push_str(" (default)");
    }
    vec![
        name.into(),
        non_empty_str_or(&class["provisioner"], "").into(),
        non_empty_str_or(&class["reclaimPolicy"], "Delete").into(),
        non_empty_str_or(&class["volumeBindingMode"], "Immediate").into(),
        class["allowVolumeExpansion"].as_bool().unwrap_or(false).into(),
        age::age_cell(now, class),
    ]
}

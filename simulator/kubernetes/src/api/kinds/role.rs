//! The Role and ClusterRole resources. The `rbac` module enforces them.

use jiff::Timestamp;
use serde_json::Value;

use super::{KindDefinition, array_items, discovered};
use crate::{
    api::{Resource, StatusCause, names},
    object::Meta,
};

pub(crate) static ROLES: Resource =
    Resource::from_built_in_kind(&role_kind(discovered::RBAC_V1_ROLES));

pub(crate) static CLUSTER_ROLES: Resource =
    Resource::from_built_in_kind(&role_kind(discovered::RBAC_V1_CLUSTERROLES));

const fn role_kind(discovered: KindDefinition) -> KindDefinition {
    KindDefinition {
        created_by_update: true,
        check_name: names::why_invalid_path_segment,
        validate,
        columns: &[("Name", 0), ("Created At", 0)],
        cells: table_cells,
        ..discovered
    }
}

fn validate(role: &Value) -> Vec<StatusCause> {
    let mut causes = Vec::new();
    for (index, rule) in array_items(&role["rules"]).enumerate() {
        let at = |field: &str| format!("rules[{index}].{field}");
        let has = |field: &str| array_items(&rule[field]).next().is_some();
        if !has("verbs") {
            let why = "verbs must contain at least one value";
            causes.push(StatusCause::required(at("verbs"), why));
        }
        if has("nonResourceURLs") {
            let invalid =
                |why| StatusCause::invalid(at("nonResourceURLs"), &rule["nonResourceURLs"], why);
            if role["kind"] == "Role" {
                causes.push(invalid("namespaced rules cannot apply to non-resource URLs"));
            }
            if has("apiGroups") || has("resources") || has("resourceNames") {
                let why = "rules cannot apply to both regular resources and non-resource URLs";
                causes.push(invalid(why));
            }
            continue;
        }
        for (field, item) in [("apiGroups", "api group"), ("resources", "resource")] {
            if !has(field) {
                let why = format!("resource rules must supply at least one {item}");
                causes.push(StatusCause::required(at(field), why));
            }
        }
    }
    causes
}

pub(super) fn table_cells(_: Timestamp, object: &Value) -> Vec<Value> {
    vec![object.name().into(), object.text("/metadata/creationTimestamp").into()]
}

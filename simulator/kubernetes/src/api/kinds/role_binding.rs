//! The RoleBinding and ClusterRoleBinding resources.

use jiff::Timestamp;
use serde_json::Value;

use super::{
    KindDefinition, age, array_items, array_objects_mut, check_value_is_one_of, discovered,
    ensure_object, object_field_mut, set_if_empty,
};
use crate::{
    api::{Resource, StatusCause, names},
    object::Meta,
};

pub(crate) static ROLE_BINDINGS: Resource =
    Resource::from_built_in_kind(&role_binding_kind(discovered::RBAC_V1_ROLEBINDINGS));

pub(crate) static CLUSTER_ROLE_BINDINGS: Resource =
    Resource::from_built_in_kind(&role_binding_kind(discovered::RBAC_V1_CLUSTERROLEBINDINGS));

const RBAC_GROUP: &str = "rbac.authorization.k8s.io";

const fn role_binding_kind(discovered: KindDefinition) -> KindDefinition {
    KindDefinition {
        created_by_update: true,
        check_name: names::why_invalid_path_segment,
        default: set_defaults,
        validate,
        validate_update,
        columns: &[
            ("Name", 0),
            ("Role", 0),
            ("Age", 0),
            ("Users", 1),
            ("Groups", 1),
            ("ServiceAccounts", 1),
        ],
        cells: table_cells,
        ..discovered
    }
}

fn set_defaults(binding: &mut Value) {
    let binding = ensure_object(binding);
    if let Some(role) = object_field_mut(binding, "roleRef") {
        set_if_empty(role, "apiGroup", RBAC_GROUP);
    }
    for subject in array_objects_mut(binding, "subjects") {
        if subject.get("kind").is_some_and(|kind| kind != "ServiceAccount") {
            set_if_empty(subject, "apiGroup", RBAC_GROUP);
        }
    }
}

fn validate(binding: &Value) -> Vec<StatusCause> {
    let (role, is_namespaced) = (&binding["roleRef"], binding["kind"] == "RoleBinding");
    let mut causes = Vec::new();
    check_value_is_one_of(&role["apiGroup"], "roleRef.apiGroup", &[RBAC_GROUP], &mut causes);
    let kinds: &[&str] = if is_namespaced { &["Role", "ClusterRole"] } else { &["ClusterRole"] };
    check_value_is_one_of(&role["kind"], "roleRef.kind", kinds, &mut causes);
    if role.text("/name").is_empty() {
        causes.push(StatusCause::required("roleRef.name", ""));
    }
    for (index, subject) in array_items(&binding["subjects"]).enumerate() {
        let at = |field: &str| format!("subjects[{index}].{field}");
        if subject.text("/name").is_empty() {
            causes.push(StatusCause::required(at("name"), ""));
        }
        let group = match subject.text("/kind") {
            "ServiceAccount" => "",
            "User" | "Group" => RBAC_GROUP,
            other => {
                let known = ["ServiceAccount", "User", "Group"];
                causes.push(StatusCause::unsupported(at("kind"), other, &known));
                continue;
            }
        };
        check_value_is_one_of(&subject["apiGroup"], &at("apiGroup"), &[group], &mut causes);
        if group.is_empty() && !is_namespaced && subject.text("/namespace").is_empty() {
            causes.push(StatusCause::required(at("namespace"), ""));
        }
    }
    causes
}

fn validate_update(binding: &Value, live: &Value) -> Vec<StatusCause> {
    let role = &binding["roleRef"];
    if *role == live["roleRef"] {
        return Vec::new();
    }
    let shown = format!(
        "{{\"APIGroup\":{},\"Kind\":{},\"Name\":{}}}",
        role["apiGroup"], role["kind"], role["name"]
    );
    vec![StatusCause::invalid("roleRef", shown, "cannot change roleRef")]
}

fn table_cells(now: Timestamp, binding: &Value) -> Vec<Value> {
    let role = &binding["roleRef"];
    let subjects = |kind: &str| {
        let chosen = array_items(&binding["subjects"]).filter(|subject| subject["kind"] == kind);
        let names = chosen.map(|subject| match (kind, subject["namespace"].as_str()) {
            ("ServiceAccount", Some(space)) => format!("{space}/{}", subject.text("/name")),
            _ => subject.text("/name").to_owned(),
        });
        Value::from(names.collect::<Vec<_>>().join(", "))
    };
    vec![
        binding.name().into(),
        format!("{}/{}", role.text("/kind"), role.text("/name")).into(),
        age::age_cell(now, binding),
        subjects("User"),
        subjects("Group"),
        subjects("ServiceAccount"),
    ]
}

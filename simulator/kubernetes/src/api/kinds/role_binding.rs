//! The RoleBinding and ClusterRoleBinding resources.

use jiff::Timestamp;
use serde_json::Value;

use super::{Kind, each, fill, items, part};
use crate::{
    api::{
        Resource,
        metadata::fields,
        names,
        wire::table::{age, text_or},
    },
    object::Meta,
};

/// The built-in RoleBinding resource.
pub static ROLE_BINDINGS: Resource = Resource::built_in(&Kind {
    id: "rolebindings.rbac.authorization.k8s.io",
    names: ["rolebindings", "rolebinding", "RoleBinding"],
    ..EITHER
});

/// The built-in ClusterRoleBinding resource.
pub static CLUSTER_ROLE_BINDINGS: Resource = Resource::built_in(&Kind {
    id: "clusterrolebindings.rbac.authorization.k8s.io",
    names: ["clusterrolebindings", "clusterrolebinding", "ClusterRoleBinding"],
    namespaced: false,
    ..EITHER
});

const RBAC: &str = "rbac.authorization.k8s.io";

const EITHER: Kind = Kind {
    api: (RBAC, "v1"),
    created_by_update: true,
    check_name: names::path_segment,
    default,
    columns: &[
        ("Name", 0),
        ("Role", 0),
        ("Age", 0),
        ("Users", 1),
        ("Groups", 1),
        ("ServiceAccounts", 1),
    ],
    cells,
    ..Kind::USUAL
};

fn default(binding: &mut Value) {
    let binding = fields(binding);
    if let Some(role) = part(binding, "roleRef") {
        fill(role, "apiGroup", RBAC);
    }
    for subject in each(binding, "subjects") {
        if subject.get("kind").is_some_and(|kind| kind != "ServiceAccount") {
            fill(subject, "apiGroup", RBAC);
        }
    }
}

fn cells(now: Timestamp, binding: &Value) -> Vec<Value> {
    let role = &binding["roleRef"];
    let subjects = |kind: &str| {
        let named: Vec<String> = items(&binding["subjects"])
            .filter(|subject| subject["kind"] == kind)
            .map(|subject| match (kind, subject["namespace"].as_str()) {
                ("ServiceAccount", Some(space)) => {
                    format!("{space}/{}", text_or(&subject["name"], ""))
                }
                _ => text_or(&subject["name"], "").to_owned(),
            })
            .collect();
        Value::from(named.join(", "))
    };
    vec![
        binding.name().into(),
        format!("{}/{}", text_or(&role["kind"], ""), text_or(&role["name"], "")).into(),
        age::of(now, binding),
        subjects("User"),
        subjects("Group"),
        subjects("ServiceAccount"),
    ]
}

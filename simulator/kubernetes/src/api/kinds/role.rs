//! The Role and ClusterRole resources. They are stored but not enforced: every request is allowed.

use jiff::Timestamp;
use serde_json::Value;

use super::Kind;
use crate::{
    api::{Resource, names},
    object::Meta,
};

pub static ROLES: Resource = Resource::from_built_in_kind(&Kind {
    id: "roles.rbac.authorization.k8s.io",
    names: ["roles", "role", "Role"],
    ..ROLE_KIND_DEFAULTS
});

pub static CLUSTER_ROLES: Resource = Resource::from_built_in_kind(&Kind {
    id: "clusterroles.rbac.authorization.k8s.io",
    names: ["clusterroles", "clusterrole", "ClusterRole"],
    namespaced: false,
    ..ROLE_KIND_DEFAULTS
});

const ROLE_KIND_DEFAULTS: Kind = Kind {
    api: ("rbac.authorization.k8s.io", "v1"),
    created_by_update: true,
    check_name: names::check_name_is_path_segment,
    columns: &[("Name", 0), ("Created At", 0)],
    cells: table_cells,
    ..Kind::DEFAULTS
};

pub(super) fn table_cells(_: Timestamp, object: &Value) -> Vec<Value> {
    let created = object.text("/metadata/creationTimestamp");
    vec![object.name().into(), created.into()]
}

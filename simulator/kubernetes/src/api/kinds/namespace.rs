//! The Namespace kind. A terminating namespace remains until its objects are deleted.

use std::borrow::Cow::Borrowed;

use serde_json::{Value, json};

use super::{Kind, array_items};
use crate::{
    api::{
        Resource,
        metadata::{self, ensure_object},
        names,
        wire::table::{age, text_or},
    },
    object::Meta,
};

/// The core/v1 Namespace resource.
pub static NAMESPACES: Resource = Resource::built_in(&Kind {
    id: "namespaces",
    names: ["namespaces", "namespace", "Namespace"],
    short_names: &[Borrowed("ns")],
    namespaced: false,
    status: true,
    subresources: &[("finalize", ["", "", ""], &["update"])],
    deleted_together: false,
    indispensable: &["default", "kube-system", "kube-public"],
    check_name: names::check_dns_label,
    default: |namespace| {
        let name = namespace.name().to_owned();
        let labels = metadata::metadata_mut(namespace).entry("labels").or_insert(Value::Null);
        ensure_object(labels).insert("kubernetes.io/metadata.name".to_owned(), name.into());
    },
    begin: |namespace| {
        namespace["spec"] = json!({"finalizers": ["kubernetes"]});
        namespace["status"] = json!({"phase": "Active"});
    },
    keep: |namespace, live| {
        metadata::set_or_remove(ensure_object(namespace), "spec", live.get("spec").cloned())
    },
    mark: Some(|_, namespace| namespace["status"]["phase"] = "Terminating".into()),
    is_held: |namespace| array_items(&namespace["spec"]["finalizers"]).next().is_some(),
    selectable: &["status.phase"],
    columns: &[("Name", 0), ("Status", 0), ("Age", 0)],
    cells: |now, namespace| {
        let phase = text_or(&namespace["status"]["phase"], "");
        vec![namespace.name().into(), phase.into(), age::age_cell(now, namespace)]
    },
    ..Kind::DEFAULTS
});

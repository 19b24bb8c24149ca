//! The kinds of objects that are known from the start.
//!
//! Owns: the list of them, and the steps of a write that are alike for all.
//! Always holds: what the server knows of one kind stands in its file alone.

mod claim;
mod config_map;
mod controller_revision;
mod data;
mod definition;
mod deployment;
mod disruption_budget;
mod endpoint_slice;
mod endpoints;
mod event;
mod job;
mod kind;
mod lease;
mod limit_range;
mod metadata_rules;
mod namespace;
mod network_policy;
mod node;
mod pod;
mod priority_class;
mod replica_set;
mod resource_quota;
mod role;
mod role_binding;
mod secret;
mod service;
mod service_account;
mod stateful_set;
mod storage_class;
mod volume;
mod warnings;
mod workload;

use serde_json::{Map, Value};

use super::{
    ApiError, Cause, Resource,
    metadata::{fields, set},
};

pub(super) use data::base64;
pub(crate) use data::bytes;
pub(super) use definition::CLEANUP;
pub(super) use kind::{Column, Kind, Subresource};
pub(super) use priority_class::system_classes;

macro_rules! built_ins {
    ($($module:ident::$name:ident),* $(,)?) => {
        /// The built-in resources.
        pub mod list {
            use super::Resource;

            $(pub use super::$module::$name;)*

            /// Every resource that is known from the start.
            pub static BUILT_INS: &[&Resource] = &[$(&$name),*];
        }
    };
}

built_ins! {
    config_map::CONFIG_MAPS,
    endpoints::ENDPOINTS,
    event::EVENTS,
    limit_range::LIMIT_RANGES,
    namespace::NAMESPACES,
    node::NODES,
    claim::PERSISTENT_VOLUME_CLAIMS,
    volume::PERSISTENT_VOLUMES,
    pod::PODS,
    resource_quota::RESOURCE_QUOTAS,
    secret::SECRETS,
    service_account::SERVICE_ACCOUNTS,
    service::SERVICES,
    controller_revision::CONTROLLER_REVISIONS,
    deployment::DEPLOYMENTS,
    replica_set::REPLICA_SETS,
    stateful_set::STATEFUL_SETS,
    job::JOBS,
    lease::LEASES,
    endpoint_slice::ENDPOINT_SLICES,
    event::EVENTS_V1,
    network_policy::NETWORK_POLICIES,
    disruption_budget::POD_DISRUPTION_BUDGETS,
    priority_class::PRIORITY_CLASSES,
    storage_class::STORAGE_CLASSES,
    role::ROLES,
    role_binding::ROLE_BINDINGS,
    role::CLUSTER_ROLES,
    role_binding::CLUSTER_ROLE_BINDINGS,
    definition::CUSTOM_RESOURCE_DEFINITIONS,
}

/// Gives a new object the state that only the server may set.
pub(super) fn begin(r: &Resource, object: &mut Value) {
    if r.status {
        fields(object).remove("status");
    }
    (r.rules.begin)(object);
}

/// Keeps what a write through this subresource may not touch.
pub(super) fn keep(
    r: &Resource,
    subresource: &str,
    object: &mut Value,
    live: &Value,
) -> Result<(), ApiError> {
    let keep = |fields: &mut Map<String, Value>, name: &str| {
        set(fields, name, live.get(name).cloned());
    };
    let fields = fields(object);
    match subresource {
        "" => {
            if r.status {
                keep(fields, "status");
            }
            (r.rules.keep)(object, live);
        }
        "status" if r.status => {
            let names = fields.keys().chain(live.as_object().into_iter().flat_map(Map::keys));
            let others: Vec<String> = names
                .filter(|name| !matches!(name.as_str(), "metadata" | "status"))
                .cloned()
                .collect();
            for name in others {
                keep(fields, &name);
            }
        }
        "finalize" => keep(fields, "status"),
        "binding" => {}
        _ => return Err(ApiError::unknown_path()),
    }
    Ok(())
}

/// What is wrong with an object, whatever it was before.
pub(super) fn validate(r: &Resource, object: &Value) -> Vec<Cause> {
    [metadata_rules::validate(r, object), (r.rules.validate)(object)].concat()
}

/// Whether the part that `metadata.generation` counts is different.
pub(super) fn desired_state_changed(r: &Resource, object: &Value, live: &Value) -> bool {
    let counted = |name: &str| match name {
        "apiVersion" | "kind" | "metadata" => false,
        "status" => !r.status,
        _ => true,
    };
    let fields = |object| {
        let all = Value::as_object(object).into_iter().flatten();
        all.filter(|(name, _)| counted(name))
    };
    !fields(object).eq(fields(live))
}

/// Sets a field that is absent, null, or (for texts and numbers) Go's zero.
fn fill(fields: &mut Map<String, Value>, name: &str, value: impl Into<Value>) {
    let absent = match fields.get(name) {
        None | Some(Value::Null) => true,
        Some(Value::String(text)) => text.is_empty(),
        _ => false,
    };
    if absent {
        fields.insert(name.to_owned(), value.into());
    }
}

/// The objects of a list field.
fn each<'a>(
    fields: &'a mut Map<String, Value>,
    name: &str,
) -> impl Iterator<Item = &'a mut Map<String, Value>> {
    let list = fields.get_mut(name).and_then(Value::as_array_mut);
    list.into_iter().flatten().filter_map(Value::as_object_mut)
}

/// A field that is an object, if it is there.
fn part<'a>(fields: &'a mut Map<String, Value>, name: &str) -> Option<&'a mut Map<String, Value>> {
    fields.get_mut(name).and_then(Value::as_object_mut)
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

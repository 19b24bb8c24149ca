//! The built-in resource kinds, one per file, and the write steps that are common to all of them.

mod claim;
mod config_map;
mod controller_revision;
mod crd;
mod data;
mod deployment;
mod disruption_budget;
mod endpoint_slice;
mod endpoints;
mod event;
mod job;
mod kind;
mod lease;
mod limit_range;
mod metadata_validation;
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
    ApiError, ApiResult, Resource, StatusCause,
    metadata::{ensure_object, set_or_remove},
    wire::table::{age, comma_separated_or_fallback, format_labels, non_empty_str_or},
};

pub(super) use crd::CRD_CLEANUP_FINALIZER;
pub(crate) use data::decode_base64;
pub(super) use data::encode_base64;
pub(super) use kind::{KindDefinition, SubresourceDefinition, TableColumn};
pub(super) use priority_class::system_priority_classes;

type JsonFields = Map<String, Value>;

macro_rules! built_ins {
    ($($module:ident::$name:ident),* $(,)?) => {
        /// Re-exports every built-in resource, such as `PODS`, and lists them all in `BUILT_INS`.
        pub mod list {
            use super::Resource;

            $(pub use super::$module::$name;)*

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
    crd::CUSTOM_RESOURCE_DEFINITIONS,
}

/// Resets a new object's status and sets the fields that only the server may set.
pub(super) fn prepare_for_create(resource: &Resource, object: &mut Value) {
    if resource.status {
        ensure_object(object).remove("status");
    }
    (resource.rules.prepare_create)(object);
}

/// Resets the fields that an update may not change to their values in the stored object `live`.
///
/// The fields depend on `subresource`. For example, a write to `status` cannot change `spec`.
pub(super) fn prepare_for_update(
    resource: &Resource,
    subresource: &str,
    object: &mut Value,
    live: &Value,
) -> ApiResult<()> {
    let keep = |fields: &mut JsonFields, name: &str| {
        set_or_remove(fields, name, live.get(name).cloned());
    };
    let fields = ensure_object(object);
    match subresource {
        "" => {
            if resource.status {
                keep(fields, "status");
            }
            (resource.rules.prepare_update)(object, live);
        }
        "status" if resource.status => {
            let names = fields.keys().chain(live.as_object().into_iter().flat_map(Map::keys));
            let fixed = names.filter(|name| !matches!(name.as_str(), "metadata" | "status"));
            for name in fixed.cloned().collect::<Vec<_>>() {
                keep(fields, &name);
            }
        }
        "finalize" => keep(fields, "status"),
        "binding" => {}
        _ => return Err(ApiError::unknown_api_path()),
    }
    Ok(())
}

pub(super) fn validate_object(resource: &Resource, object: &Value) -> Vec<StatusCause> {
    [metadata_validation::validate(resource, object), (resource.rules.validate)(object)].concat()
}

/// Whether the update changes fields that increment `metadata.generation`.
pub(super) fn increments_generation(resource: &Resource, object: &Value, live: &Value) -> bool {
    let counted = |name: &str| match name {
        "apiVersion" | "kind" | "metadata" => false,
        "status" => !resource.status,
        _ => true,
    };
    let fields = |object| {
        let all = Value::as_object(object).into_iter().flatten();
        all.filter(|(name, _)| counted(name))
    };
    !fields(object).eq(fields(live))
}

/// Sets a field to `value` if it is absent, null or an empty string.
fn set_if_empty(fields: &mut JsonFields, name: &str, value: impl Into<Value>) {
    if fields.get(name).is_none_or(|given| given.is_null() || *given == "") {
        fields.insert(name.to_owned(), value.into());
    }
}

fn array_objects_mut<'a>(
    fields: &'a mut JsonFields,
    name: &str,
) -> impl Iterator<Item = &'a mut JsonFields> {
    let list = fields.get_mut(name).and_then(Value::as_array_mut);
    list.into_iter().flatten().filter_map(Value::as_object_mut)
}

fn object_field_mut<'a>(fields: &'a mut JsonFields, name: &str) -> Option<&'a mut JsonFields> {
    fields.get_mut(name).and_then(Value::as_object_mut)
}

fn check_value_is_one_of(
    value: &Value,
    field_path: &str,
    supported: &[&str],
    causes: &mut Vec<StatusCause>,
) {
    let value = value.as_str().unwrap_or_default();
    if !supported.contains(&value) {
        causes.push(StatusCause::unsupported(field_path, value, supported));
    }
}

fn check_not_negative(value: &Value, field_path: &str, causes: &mut Vec<StatusCause>) {
    if let Some(value) = value.as_i64().filter(|value| *value < 0) {
        causes.push(StatusCause::invalid(field_path, value, "must be greater than or equal to 0"));
    }
}

fn array_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

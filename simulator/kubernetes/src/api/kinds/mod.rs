//! The built-in resource kinds, one per file, and the write steps that are common to all of them.

mod autoscaler;
mod claim;
mod config_map;
mod controller_revision;
mod crd;
mod cron_job;
mod daemon_set;
mod data;
mod deployment;
#[rustfmt::skip]
mod discovered;
mod disruption_budget;
mod endpoint_slice;
mod endpoints;
mod event;
mod field_types;
mod ingress;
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
mod replication_controller;
mod resource_quota;
mod role;
mod role_binding;
mod secret;
mod service;
mod service_account;
mod signing_request;
mod stateful_set;
mod storage_class;
mod stored_only;
mod type_rules;
mod unstored;
mod volume;
mod warnings;
mod webhook_configuration;
mod workload;

use serde_json::{Map, Value};

use super::{
    ApiError, ApiResult, Resource, StatusCause,
    metadata::{ensure_object, set_or_remove},
    types::decode::empty_status,
    wire::table::{age, comma_separated_or_fallback, format_labels, non_empty_str_or},
};

pub(super) use crd::CRD_CLEANUP_FINALIZER;
pub(crate) use data::decode_base64;
pub(super) use data::encode_base64;
pub(super) use kind::{KindDefinition, SubresourceDefinition, TableColumn};
pub(crate) use node::NOT_READY_TAINT;
pub(crate) use pod::qos_class as pod_qos_class;
pub(super) use priority_class::system_priority_classes;

type JsonFields = Map<String, Value>;

macro_rules! built_ins {
    ($($visibility:vis $module:ident::$name:ident),* $(,)?) => {
        /// Re-exports built-in resources, such as `PODS`, and lists them all in `BUILT_INS`.
        pub mod list {
            use super::Resource;

            $($visibility use super::$module::$name;)*

            pub static BUILT_INS: &[&Resource] = &[$(&$name),*];
        }
    };
}

built_ins! {
    pub config_map::CONFIG_MAPS,
    pub endpoints::ENDPOINTS,
    pub event::EVENTS,
    pub limit_range::LIMIT_RANGES,
    pub namespace::NAMESPACES,
    pub node::NODES,
    pub claim::PERSISTENT_VOLUME_CLAIMS,
    pub volume::PERSISTENT_VOLUMES,
    pub pod::PODS,
    pub resource_quota::RESOURCE_QUOTAS,
    pub secret::SECRETS,
    pub service_account::SERVICE_ACCOUNTS,
    pub service::SERVICES,
    pub controller_revision::CONTROLLER_REVISIONS,
    pub deployment::DEPLOYMENTS,
    pub replica_set::REPLICA_SETS,
    pub stateful_set::STATEFUL_SETS,
    pub job::JOBS,
    pub lease::LEASES,
    pub endpoint_slice::ENDPOINT_SLICES,
    pub event::EVENTS_V1,
    pub network_policy::NETWORK_POLICIES,
    pub disruption_budget::POD_DISRUPTION_BUDGETS,
    pub priority_class::PRIORITY_CLASSES,
    pub storage_class::STORAGE_CLASSES,
    pub role::ROLES,
    pub role_binding::ROLE_BINDINGS,
    pub role::CLUSTER_ROLES,
    pub role_binding::CLUSTER_ROLE_BINDINGS,
    pub crd::CUSTOM_RESOURCE_DEFINITIONS,
    pub(crate) daemon_set::DAEMON_SETS,
    pub(crate) webhook_configuration::MUTATING_WEBHOOK_CONFIGURATIONS,
    pub(crate) webhook_configuration::VALIDATING_WEBHOOK_CONFIGURATIONS,
    autoscaler::HORIZONTAL_POD_AUTOSCALERS,
    autoscaler::HORIZONTAL_POD_AUTOSCALERS_V1,
    cron_job::CRON_JOBS,
    ingress::INGRESSES,
    ingress::INGRESS_CLASSES,
    replication_controller::REPLICATION_CONTROLLERS,
    replication_controller::POD_TEMPLATES,
    signing_request::CERTIFICATE_SIGNING_REQUESTS,
    stored_only::API_SERVICES,
    stored_only::COMPONENT_STATUSES,
    stored_only::CSI_DRIVERS,
    stored_only::CSI_NODES,
    stored_only::CSI_STORAGE_CAPACITIES,
    stored_only::DEVICE_CLASSES,
    stored_only::FLOW_SCHEMAS,
    stored_only::IP_ADDRESSES,
    stored_only::PRIORITY_LEVEL_CONFIGURATIONS,
    stored_only::RESOURCE_CLAIMS,
    stored_only::RESOURCE_CLAIM_TEMPLATES,
    stored_only::RESOURCE_SLICES,
    stored_only::RUNTIME_CLASSES,
    stored_only::SERVICE_CIDRS,
    stored_only::VALIDATING_ADMISSION_POLICIES,
    stored_only::VALIDATING_ADMISSION_POLICY_BINDINGS,
    stored_only::VOLUME_ATTACHMENTS,
    stored_only::VOLUME_ATTRIBUTES_CLASSES,
    pub(crate) unstored::BINDINGS,
    unstored::LOCAL_SUBJECT_ACCESS_REVIEWS,
    unstored::SELF_SUBJECT_ACCESS_REVIEWS,
    unstored::SELF_SUBJECT_REVIEWS,
    unstored::SELF_SUBJECT_RULES_REVIEWS,
    unstored::SUBJECT_ACCESS_REVIEWS,
    unstored::TOKEN_REVIEWS,
}

/// Resets a new object's status and sets the fields that only the server may set.
pub(super) fn prepare_for_create(resource: &Resource, object: &mut Value) {
    if resource.status && !resource.rules.keeps_initial_status {
        let status = empty_status(&resource.api_version(), &resource.kind);
        set_or_remove(ensure_object(object), "status", status);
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
            (resource.rules.prepare_status)(object, live);
        }
        "approval" => signing_request::prepare_approval(object, live),
        "finalize" => keep(fields, "status"),
        "binding" => {}
        _ => return Err(ApiError::unknown_api_path()),
    }
    Ok(())
}

pub(super) fn validate_object(resource: &Resource, object: &Value) -> Vec<StatusCause> {
    let mut causes = metadata_validation::validate(resource, object);
    causes.extend((resource.rules.validate)(object));
    field_types::validate(resource, object, &mut causes);
    causes
}

/// Moves the errors of an embedded object below its field, such as `spec.jobTemplate`.
fn below_field(field_path: &str, causes: Vec<StatusCause>) -> impl Iterator<Item = StatusCause> {
    causes.into_iter().map(move |it| {
        let dot = if it.field.is_empty() || it.field.starts_with('[') { "" } else { "." };
        StatusCause { field: format!("{field_path}{dot}{}", it.field), ..it }
    })
}

/// Reports each field at the dotted `paths` that is missing or empty.
fn check_required(object: &Value, paths: &[&str]) -> Vec<StatusCause> {
    let is_missing = |path: &&&str| {
        let value = path.split('.').fold(object, |value, field| &value[field]);
        value.is_null() || *value == "" || value.as_array().is_some_and(Vec::is_empty)
    };
    paths.iter().filter(is_missing).map(|path| StatusCause::required(*path, "")).collect()
}

/// Reports each field at the dotted `paths` that differs from the stored object `live`.
fn check_unchanged(object: &Value, live: &Value, paths: &[&str]) -> Vec<StatusCause> {
    let changed = paths.iter().filter_map(|path| {
        let [new, old] = [object, live].map(|it| path.split('.').fold(it, |it, field| &it[field]));
        (new != old).then(|| StatusCause::invalid(*path, new, "field is immutable"))
    });
    changed.collect()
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

fn set_if_zero(fields: &mut JsonFields, name: &str, value: i64) {
    if fields.get(name).is_none_or(|given| *given == 0) {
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

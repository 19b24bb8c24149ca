//! Checks and storage calls shared by all write operations.
//!
//! Invariants: a dry run changes nothing.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use crate::{
    api::{
        ApiError, ApiResult, ApiServer, Resource, StatusCause,
        metadata::ensure_object,
        resource::{BUILT_INS, CUSTOM_RESOURCE_DEFINITIONS as DEFINITIONS, NAMESPACES},
        resource_type::is_built_in,
        wire::response::encode_json,
        write_options::WriteContext,
    },
    object::{Meta, least_encoded_bytes},
};

/// The maximum request size that etcd accepts (`--max-request-bytes`).
const ETCD_MAX_REQUEST_BYTES: usize = 1536 * 1024;
const DEFAULT_STORAGE_QUOTA_BYTES: usize = 2 << 30;
const MIN_REQUEST_BYTES_FOR_EXACT_SIZE: usize = 4 * 1024;

/// Rejects a client's object that is too large for the API server's etcd.
pub(crate) fn check_object_size(
    writer: &WriteContext,
    resource: &Resource,
    object: &Value,
) -> ApiResult<()> {
    let bytes = match writer.size {
        0 => return Ok(()),
        MIN_REQUEST_BYTES_FOR_EXACT_SIZE.. if !is_built_in(resource) => encode_json(object).len(),
        _ => least_encoded_bytes(object),
    };
    if bytes > ETCD_MAX_REQUEST_BYTES {
        return Err(ApiError::new(500, "", "etcdserver: request is too large"));
    }
    Ok(())
}

#[derive(Clone, Debug)]
pub(crate) struct WriteOutcome {
    pub(crate) object: Arc<Value>,
    pub(crate) warnings: Vec<String>,
}

impl WriteOutcome {
    /// Attaches `warnings` to the result of a write, whether it succeeded or failed.
    pub(crate) fn from_result(
        result: Result<Arc<Value>, ApiError>,
        warnings: Vec<String>,
    ) -> ApiResult<Self> {
        match result {
            Ok(object) => Ok(Self { object, warnings }),
            Err(error) => Err(error.with_warnings(warnings)),
        }
    }
}

impl ApiServer {
    /// Unlike etcd, a full store accepts a write that adds nothing, so that finalizers can be removed.
    pub(super) fn check_storage_quota(&self, resource: &Resource, object: &Value) -> ApiResult {
        let quota = self.options.storage_quota_bytes.unwrap_or(DEFAULT_STORAGE_QUOTA_BYTES);
        if !self.store.would_grow_beyond(quota, &resource.id, object) {
            return Ok(());
        }
        Err(ApiError::new(500, "", "etcdserver: mvcc: database space exceeded"))
    }

    /// Returns whether the running attempt must change nothing, and notes that it would have.
    fn withhold_change(&mut self) -> bool {
        self.has_withheld_change.as_mut().map(|it| *it = true).is_some()
    }

    /// Gives an object a new `resourceVersion`, as a change by another client would.
    pub(crate) fn raise_resource_version(
        &mut self,
        now: Timestamp,
        resource_id: &str,
        (namespace, name): (&str, &str),
    ) {
        if let Some(object) = self.store.get(resource_id, namespace, name).map(|it| (**it).clone())
        {
            self.store.put(now, resource_id, object);
        }
    }

    /// Stores an object that is in a storage version, unless this is a dry run.
    pub(crate) fn store_unless_dry_run(
        &mut self,
        writer: &WriteContext,
        resource: &Resource,
        object: Value,
    ) -> Arc<Value> {
        if writer.dry_run || self.withhold_change() {
            return Arc::new(object);
        }
        let stored = self.store.put(writer.now, &resource.id, object);
        if resource.id == DEFINITIONS.id {
            self.register_crd(writer.now, &stored);
        }
        stored
    }

    /// Removes the object from storage, unless this is a dry run.
    pub(crate) fn remove_from_store(
        &mut self,
        writer: &WriteContext,
        resource: &Resource,
        final_state: Value,
    ) -> Arc<Value> {
        if writer.dry_run || self.withhold_change() {
            return Arc::new(final_state);
        }
        let name = final_state.name().to_owned();
        let fallback = Arc::new(final_state.clone());
        let removed = self.store.remove(writer.now, &resource.id, final_state).unwrap_or(fallback);
        if resource.id == DEFINITIONS.id {
            self.registry.unregister_crd(&name);
            self.crd_queue.enqueue(writer.now, &name);
        }
        removed
    }

    /// Rejects an object whose namespace does not exist or is terminating.
    pub(crate) fn check_namespace_is_active(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
    ) -> ApiResult<()> {
        if !resource.namespaced
            || !self.get_in_storage_version(&NAMESPACES, "", namespace)?.is_terminating()
        {
            return Ok(());
        }
        let why = format!(
            "unable to create new content in namespace {namespace} because it is being terminated"
        );
        let error = ApiError::forbidden(resource, name, why);
        let mut details = error.details().cloned().unwrap_or_default();
        let message = format!("namespace {namespace} is being terminated");
        details["causes"] = serde_json::json!([
            {"reason": "NamespaceTerminating", "message": message, "field": "metadata.namespace"}
        ]);
        Err(error.with_details(details))
    }
}

/// Sets `apiVersion` and `kind` if they are missing, and rejects values that do not match `resource`.
pub(crate) fn ensure_type_meta(resource: &Resource, object: &mut Value) -> ApiResult<()> {
    let (version, expected) = (resource.api_version(), &resource.kind);
    let object = ensure_object(object);
    let mut given = |name: &str, expected: &str| {
        let value = object.entry(name).or_insert(Value::Null);
        if value.as_str().is_none_or(str::is_empty) {
            *value = expected.into();
        }
        value.as_str().unwrap_or_default().to_owned()
    };
    let (given_version, kind) = (given("apiVersion", &version), given("kind", &resource.kind));
    if given_version == version && kind == *resource.kind {
        return Ok(());
    }
    let (group, plain) = given_version.split_once('/').unwrap_or(("", &given_version));
    let known =
        BUILT_INS.iter().any(|it| it.group == group && it.version == plain && it.kind == *kind);
    if is_built_in(resource) {
        let why = if known {
            let prefix = resource.group.split('.').next().unwrap_or_default();
            let internal = if resource.group.is_empty() { "core" } else { prefix };
            format!("converting ({plain}.{kind}) to ({internal}.{expected}): unknown conversion")
        } else {
            format!(
                "no kind {kind:?} is registered for version {given_version:?} in scheme \"pkg/runtime/scheme.go:110\""
            )
        };
        let why = format!("{kind} in version {plain:?} cannot be handled as a {expected}: {why}");
        return Err(ApiError::bad_request(why));
    }
    if given_version != version {
        let why = format!(
            "the API version in the data ({given_version}) does not match the expected API version ({version})"
        );
        return Err(ApiError::bad_request(why));
    }
    let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    let cause = StatusCause::invalid_string_value("kind", &kind, format!("must be {expected}"));
    let given = Resource { kind: kind.into(), ..resource.clone() };
    Err(ApiError::invalid(&given, &name, &[cause]))
}

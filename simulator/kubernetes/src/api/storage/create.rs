//! The create operation: naming, defaulting, admission, validation and server-set metadata.
//!
//! Invariants: a new object has a `uid` and a `creationTimestamp`, and no `deletionTimestamp`. Kind-specific rules are
//! in `kinds`.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    owners,
    store::object_key,
    write::{WriteContext, WriteOutcome, check_custom_resource_size, ensure_type_meta},
};
use crate::{
    api::{
        ApiError, ApiResult, ApiServer, Resource, StatusCause, kinds, metadata, names,
        resource::{NAMESPACES, SERVICE_ACCOUNTS},
    },
    object::Meta,
};

const MAX_NAMING_ATTEMPTS: usize = 8;

impl ApiServer {
    /// Creates an object in its `metadata.namespace`.
    ///
    /// # Errors
    ///
    /// Fails if the object already exists or is invalid, or if its namespace is missing or terminating.
    pub fn create(
        &mut self,
        now: Timestamp,
        actor: &str,
        resource: &Resource,
        object: Value,
    ) -> Result<Arc<Value>, ApiError> {
        self.create_object(&WriteContext::new(now, actor), resource, object)
            .map(|written| written.object)
    }

    pub(crate) fn create_object(
        &mut self,
        writer: &WriteContext,
        resource: &Resource,
        mut object: Value,
    ) -> ApiResult<WriteOutcome> {
        ensure_type_meta(resource, &mut object)?;
        let mut warnings = self.decode_request_object(writer, resource, &mut object)?;
        warnings.extend(owners::dedup_owner_references(writer, &mut object));
        let result = self.create_decoded_object(writer, resource, object);
        if let Ok(object) = &result {
            warnings.extend((resource.rules.warn)(object));
        }
        WriteOutcome::from_result(result, warnings)
    }

    fn create_decoded_object(
        &mut self,
        writer: &WriteContext,
        resource: &Resource,
        mut object: Value,
    ) -> ApiResult<Arc<Value>> {
        let is_name_generated =
            object.name().is_empty() && !object.text("/metadata/generateName").is_empty();
        self.assign_generated_name(resource, &mut object);
        (resource.rules.default)(&mut object);
        let (namespace, name) = object_key(&object);
        self.check_namespace_is_active(resource, &namespace, &name)?;
        self.check_crd_is_active(resource, &name)?;
        metadata::metadata_mut(&mut object).remove("deletionTimestamp");
        if !writer.tracked {
            object = self.update_managed_fields(writer, resource, "", None, &object);
        }
        if is_name_generated {
            // A real server generates the name after mutating admission, whose errors therefore show only the prefix.
            object["metadata"]["name"] = object["metadata"]["generateName"].clone();
        }
        (resource.rules.admit)(self, &mut object)?;
        if is_name_generated {
            object["metadata"]["name"] = name.as_str().into();
        }
        self.check_no_escalation(writer, resource, &object, None)?;
        let resource_version = object.resource_version().to_owned();
        self.set_server_metadata(writer.now, resource, &mut object);
        kinds::prepare_for_create(resource, &mut object);
        self.validate_and_allocate(resource, &mut object)?;
        self.run_validating_admission(writer, resource, &object, None)?;
        if let Some(live) = self.store.get(&resource.id, &namespace, &name) {
            let mut error = ApiError::already_exists(resource, &name);
            if live.is_terminating() {
                error.message = format!("object is being deleted: {}", error.message);
            }
            return Err(error);
        }
        if !matches!(resource_version.as_str(), "" | "0") {
            let why = "resourceVersion should not be set on objects to be created";
            return Err(ApiError::new(500, "", why));
        }
        check_custom_resource_size(writer, resource, &object)?;
        let object = self.store_unless_dry_run(writer, resource, object);
        // A real controller creates a namespace's `default` ServiceAccount within milliseconds, and pods need it.
        if resource.id == NAMESPACES.id && !writer.dry_run {
            let account = json!({"metadata": {"namespace": name, "name": "default"}});
            let controller = WriteContext::new(writer.now, "kube-controller-manager");
            self.create_object(&controller, &SERVICE_ACCOUNTS, account)?;
        }
        Ok(object)
    }

    fn assign_generated_name(&mut self, resource: &Resource, object: &mut Value) {
        let base = object.text("/metadata/generateName").to_owned();
        let unnamed = object.name().is_empty();
        let namespace = object.namespace().to_owned();
        let metadata = metadata::metadata_mut(object);
        if unnamed && !base.is_empty() {
            let mut name = names::generate_name(&base, &mut self.rng);
            for _ in 1..MAX_NAMING_ATTEMPTS {
                if self.store.get(&resource.id, &namespace, &name).is_none() {
                    break;
                }
                name = names::generate_name(&base, &mut self.rng);
            }
            metadata.insert("name".into(), name.into());
        }
        if !resource.namespaced {
            metadata.remove("namespace");
        }
    }

    fn set_server_metadata(&mut self, now: Timestamp, resource: &Resource, object: &mut Value) {
        let uid = names::generate_uid(&mut self.rng);
        let metadata = metadata::metadata_mut(object);
        for field in ["deletionGracePeriodSeconds", "selfLink", "resourceVersion"] {
            metadata.remove(field);
        }
        metadata.insert("uid".into(), uid.into());
        metadata.insert("creationTimestamp".into(), metadata::format_time(now).into());
        if resource.generation {
            metadata.insert("generation".into(), 1.into());
        }
    }

    fn validate_and_allocate(&mut self, resource: &Resource, object: &mut Value) -> ApiResult<()> {
        let mut causes = Vec::from_iter(check_name(resource, object));
        causes.extend(kinds::validate_object(resource, object));
        causes.extend(self.validate_custom_resource(resource, object, None));
        if causes.is_empty() {
            causes = (resource.rules.allocate)(self, object);
        }
        if causes.is_empty() {
            return Ok(());
        }
        Err(ApiError::invalid(resource, object.name(), &causes))
    }
}

fn check_name(resource: &Resource, object: &Value) -> Option<StatusCause> {
    let (at, name) = ("metadata.name", object.name());
    if name.is_empty() {
        return Some(StatusCause::required(at, "name or generateName is required"));
    }
    (resource.rules.check_name)(name).map(|why| StatusCause::invalid_string_value(at, name, why))
}

//! Serves custom resources and validates them against their CRD. The `kinds::crd` module validates the CRDs themselves.
//!
//! Invariants: a custom kind is served once its names are accepted, which means that no other CRD in its group uses
//! them. It is served until its CRD is removed.

mod controller;
pub(super) mod queue;

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::{
    ApiError, ApiResult, ApiServer, Resource, StatusCause, jsonpath,
    resource::CUSTOM_RESOURCE_DEFINITIONS as DEFINITIONS,
};
use crate::object::Meta;

/// For this long after a CRD becomes `Established`, the API server delays each request to create one of its custom
/// resources. The delay has the same length.
const CREATE_UNDER_NEW_CRD_DELAY: SignedDuration = SignedDuration::from_secs(2);

impl ApiServer {
    /// Queues a newly written CRD for reconciliation. Also starts serving its custom resources if the CRD's
    /// `NamesAccepted` or `Established` condition is true.
    pub(super) fn register_crd(&mut self, now: Timestamp, definition: &Arc<Value>) {
        if ["NamesAccepted", "Established"].iter().any(|kind| definition.condition_is_true(kind)) {
            self.registry.register_crd(definition);
        }
        self.crd_queue.enqueue(now, definition.name());
    }

    /// Returns the time until which a request to create a custom resource is delayed because its CRD is new.
    ///
    /// Returns `None` if there is no delay. See [`CREATE_UNDER_NEW_CRD_DELAY`].
    pub(super) fn end_of_create_delay_for_new_crd(
        &self,
        request_time: Timestamp,
        resource: &Resource,
    ) -> Option<Timestamp> {
        let definition = self.store.get(&DEFINITIONS.id, "", &resource.id)?;
        let established = definition.condition("Established")?["lastTransitionTime"].as_str()?;
        let established: Timestamp = established.parse().ok()?;
        (request_time < established + CREATE_UNDER_NEW_CRD_DELAY)
            .then_some(request_time + CREATE_UNDER_NEW_CRD_DELAY)
    }

    pub(super) fn check_crd_is_active(&self, resource: &Resource, name: &str) -> ApiResult<()> {
        let definition = self.store.get(&DEFINITIONS.id, "", &resource.id);
        if definition.is_some_and(|definition| definition.condition_is_true("Terminating")) {
            let why = "create not allowed while custom resource definition is terminating";
            return Err(ApiError::forbidden(resource, name, why));
        }
        Ok(())
    }

    pub(super) fn validate_custom_resource(
        &self,
        resource: &Resource,
        object: &Value,
        live: Option<&Value>,
    ) -> Vec<StatusCause> {
        let Some(version) = self.registry.find_crd_version(resource) else { return Vec::new() };
        let errors = version.schema.validate(object, live);
        let mut causes: Vec<StatusCause> = errors
            .iter()
            .map(|error| StatusCause::new(error.kind.reason(), &error.field, error.message()))
            .collect();
        let replicas = version.scale.as_ref().and_then(|scale| {
            let at = format!(".{}", scale.spec);
            match jsonpath::get_field(object, &scale.spec)? {
                Value::Null => None,
                value if value.as_i64().is_some_and(|number| number < 0) => {
                    Some(StatusCause::invalid(at, value, "should be a non-negative integer"))
                }
                value if value.is_i64() || value.is_u64() => None,
                Value::String(text) => {
                    let why = format!(
                        "{at} accessor error: {text} is of the type string, expected int64"
                    );
                    Some(StatusCause::invalid(at, 0, why))
                }
                other => {
                    let why = format!("{at} accessor error: {other} is not of the type int64");
                    Some(StatusCause::invalid(at, 0, why))
                }
            }
        });
        if let Some(cause) = replicas {
            // A real server lists this error before the note that validation rules were not checked.
            let last = causes.iter().position(|cause| cause.field == "<nil>");
            causes.insert(last.unwrap_or(causes.len()), cause);
        }
        causes
    }
}

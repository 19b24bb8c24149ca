//! The API client through which simulated controllers and kubelets read and write objects.
//!
//! Invariants: every write adds one entry to the simulation trace, under the component's name. An update carries the
//! `resourceVersion` that was read, so it cannot overwrite a concurrent change.

use std::{fmt::Display, sync::Arc};

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    events::EventRecorder,
    object::{Meta, ObjectKey, controller_reference},
};
pub(crate) use crate::api::ApiResult;
use crate::api::{ApiError, ApiServer, DeleteOptions, Propagation, Resource, resource::PODS};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ControlPlaneTraceEntry {
    /// The component that acted, such as `statefulset-controller` or `kubelet/node-1`.
    pub who: String,
    pub what: String,
}

/// The client that a controller uses during one reconcile. It reads and writes objects, records Kubernetes Events, and
/// adds entries to the simulation's log (the trace).
///
/// A failed write returns the API server's error, such as a conflict if the object changed after it was read.
pub(crate) struct ControllerClient<'a> {
    api: &'a mut ApiServer,
    recorder: &'a mut EventRecorder,
    notes: &'a mut Vec<ControlPlaneTraceEntry>,
    now: Timestamp,
    manager: &'static str,
    who: String,
    is_waiting_for_webhook: bool,
}

impl<'a> ControllerClient<'a> {
    /// Creates a client for one reconcile at time `now`. The client logs its actions to `trace_entries` under
    /// `component_name`. `manager` is the field manager of its writes.
    pub(crate) fn new(
        api: &'a mut ApiServer,
        recorder: &'a mut EventRecorder,
        trace_entries: &'a mut Vec<ControlPlaneTraceEntry>,
        now: Timestamp,
        manager: &'static str,
        component_name: impl Into<String>,
    ) -> Self {
        Self {
            api,
            recorder,
            notes: trace_entries,
            now,
            manager,
            who: component_name.into(),
            is_waiting_for_webhook: false,
        }
    }

    /// Returns the time of this reconcile.
    #[must_use]
    pub(crate) fn now(&self) -> Timestamp {
        self.now
    }

    #[must_use]
    pub(crate) fn api(&self) -> &ApiServer {
        self.api
    }

    #[must_use]
    pub(crate) fn get(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
    ) -> Option<Arc<Value>> {
        self.api.get(resource, namespace, name)
    }

    pub(crate) fn get_by_key(&self, resource: &Resource, key: &ObjectKey) -> Option<Arc<Value>> {
        self.get(resource, &key.namespace, &key.name)
    }

    #[must_use]
    pub(crate) fn list(&self, resource: &Resource, namespace: Option<&str>) -> Vec<Arc<Value>> {
        self.api.list(resource, namespace)
    }

    pub(crate) fn create(&mut self, resource: &Resource, object: Value) -> ApiResult<Arc<Value>> {
        let about = format!("create {} {}", resource.singular, ObjectKey::from_object(&object));
        let manager = self.manager;
        self.write(&about, object, |api, now, object| api.create(now, manager, resource, object))
    }

    /// Replaces an object, except for its status.
    pub(crate) fn update(&mut self, resource: &Resource, object: Value) -> ApiResult<Arc<Value>> {
        self.update_subresource(resource, "", object)
    }

    pub(crate) fn update_status(
        &mut self,
        resource: &Resource,
        object: Value,
    ) -> ApiResult<Arc<Value>> {
        self.update_subresource(resource, "status", object)
    }

    /// Updates the given subresource of an object, or the object itself if `subresource` is empty.
    pub(crate) fn update_subresource(
        &mut self,
        resource: &Resource,
        subresource: &str,
        object: Value,
    ) -> ApiResult<Arc<Value>> {
        let part = if subresource.is_empty() { "" } else { "/" };
        let key = ObjectKey::from_object(&object);
        let about = format!("update {}{part}{subresource} {key}", resource.singular);
        let manager = self.manager;
        self.write(&about, object, |api, now, object| {
            api.update(now, manager, resource, subresource, object)
        })
    }

    /// Deletes an object with a UID precondition and background propagation.
    pub(crate) fn delete(&mut self, resource: &Resource, object: &Value) -> ApiResult<Arc<Value>> {
        let options = DeleteOptions {
            propagation: Some(Propagation::Background),
            uid: Some(object.uid().to_owned()),
            ..DeleteOptions::default()
        };
        self.delete_with_options(resource, object.namespace(), object.name(), &options)
    }

    /// Deletes a pod with a UID precondition and no grace period.
    pub(crate) fn force_delete_pod(&mut self, pod: &Value) -> ApiResult {
        let options = DeleteOptions {
            grace_period_seconds: Some(0),
            uid: Some(pod.uid().to_owned()),
            ..DeleteOptions::default()
        };
        self.delete_with_options(&PODS, pod.namespace(), pod.name(), &options).map(drop)
    }

    /// Deletes an object by name, without preconditions.
    pub(crate) fn delete_named(
        &mut self,
        resource: &Resource,
        namespace: &str,
        name: &str,
    ) -> ApiResult<Arc<Value>> {
        self.delete_with_options(resource, namespace, name, &DeleteOptions::default())
    }

    pub(crate) fn delete_with_options(
        &mut self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        options: &DeleteOptions,
    ) -> ApiResult<Arc<Value>> {
        let about = format!("delete {} {}", resource.singular, ObjectKey::new(namespace, name));
        let manager = self.manager;
        self.write(&about, Value::Null, |api, now, _| {
            api.delete(now, manager, resource, namespace, name, options)
        })
    }

    /// Makes `owner` the controller of `object` by adding an owner reference. `object` must have no controller yet.
    pub(crate) fn adopt(
        &mut self,
        resource: &Resource,
        object: &Value,
        owner: &Value,
    ) -> ApiResult<Arc<Value>> {
        let (api_version, kind) = (owner.text("/apiVersion"), owner.text("/kind"));
        let reference = controller_reference(api_version, kind, owner);
        let mut adopted = object.clone();
        match adopted["metadata"]["ownerReferences"].as_array_mut() {
            Some(owners) => owners.push(reference),
            None => adopted["metadata"]["ownerReferences"] = json!([reference]),
        }
        self.update(resource, adopted)
    }

    pub(crate) fn remove_owner_reference(
        &mut self,
        resource: &Resource,
        object: &Value,
        owner_uid: &str,
    ) -> ApiResult<Arc<Value>> {
        let mut released = object.clone();
        if let Some(owners) = released["metadata"]["ownerReferences"].as_array_mut() {
            owners.retain(|owner| owner["uid"] != owner_uid);
        }
        self.update(resource, released)
    }

    pub(crate) fn record_event(&mut self, involved_object: &Value, reason: &str, message: &str) {
        if !self.is_waiting_for_webhook {
            self.recorder.record(self.api, self.now, involved_object, ("Normal", reason), message);
        }
    }

    pub(crate) fn record_warning(&mut self, involved_object: &Value, reason: &str, message: &str) {
        if !self.is_waiting_for_webhook {
            self.recorder.record(self.api, self.now, involved_object, ("Warning", reason), message);
        }
    }

    pub(crate) fn record_container_event(
        &mut self,
        pod: &Value,
        container: &str,
        type_and_reason: (&str, &str),
        message: &str,
    ) {
        let field = format!("spec.containers{{{container}}}");
        self.recorder.record_for_field(self.api, self.now, pod, &field, type_and_reason, message);
    }

    pub(crate) fn trace(&mut self, message: impl Display) {
        self.notes
            .push(ControlPlaneTraceEntry { who: self.who.clone(), what: message.to_string() });
    }

    /// Whether a write waits for a webhook. The rest of the reconcile then has no effect, and must be repeated.
    pub(crate) fn is_waiting_for_webhook(&self) -> bool {
        self.is_waiting_for_webhook
    }

    /// Passes `object` to `write`, and traces the result.
    fn write<T>(
        &mut self,
        description: &str,
        object: Value,
        write: impl FnOnce(&mut ApiServer, Timestamp, Value) -> ApiResult<T>,
    ) -> ApiResult<T> {
        let result = match self.api.check_no_write_outage(self.manager) {
            _ if self.is_waiting_for_webhook => None,
            Err(error) => Some(Err(error)),
            // The kubelets do not repeat their writes, so they cannot wait for a webhook.
            Ok(api) if self.manager == "kubelet" => Some(write(api, self.now, object)),
            Ok(api) => api.write_for_controller(self.now, &self.who, description, object, write),
        };
        let Some(result) = result else {
            self.is_waiting_for_webhook = true;
            return Err(ApiError::new(503, "ServiceUnavailable", "waiting for a webhook"));
        };
        match &result {
            Ok(_) => self.trace(description),
            Err(error) => self.trace(format_args!("{description}: {error}")),
        }
        result
    }
}

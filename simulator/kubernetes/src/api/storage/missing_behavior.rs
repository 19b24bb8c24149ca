//! Tells the user when a new object is only stored, or has skipped an admission check that the simulator lacks.

use serde_json::{Value, json};

use crate::{
    api::{
        ApiServer, Resource,
        resource::{EVENTS, NAMESPACES, PODS},
        write_options::WriteContext,
    },
    object::{Meta, timestamp_to_json},
};

/// The reason of every Event about something that the simulator lacks.
pub(crate) const NOT_MODELLED_REASON: &str = "NotModelled";
/// The component that records the Events about kinds that are only stored.
pub(crate) const API_SERVER_COMPONENT: &str = "kube-apiserver";

impl ApiServer {
    pub(super) fn warn_about_pod_security(
        &self,
        resource: &Resource,
        object: &Value,
    ) -> Option<String> {
        let namespace = self
            .store
            .get(&NAMESPACES.id, "", object.namespace())
            .filter(|_| resource.id == PODS.id)?;
        let level = namespace
            .label("pod-security.kubernetes.io/enforce")
            .filter(|it| *it != "privileged")?;
        Some(format!(
            "not modelled: Pod Security admission. The pod was not checked against the level {level:?}"
        ))
    }

    /// Records an Event if the new `object` is only stored, and returns the same text as a warning.
    pub(super) fn report_missing_behavior(
        &mut self,
        writer: &WriteContext,
        resource: &Resource,
        object: &Value,
    ) -> Option<String> {
        let (kind, missing) = (&resource.kind, resource.rules.missing_behavior?);
        let message =
            format!("not modelled: the simulator stores this {kind}, but does not {missing}");
        let namespace = Some(object.namespace()).filter(|it| !it.is_empty());
        let now = timestamp_to_json(writer.now);
        let event = json!({
            "metadata": {"generateName": format!("{}.", resource.singular), "namespace": namespace.unwrap_or("default")},
            "involvedObject": {
                "apiVersion": resource.api_version(), "kind": kind, "namespace": namespace, "name": object.name(), "uid": object.uid(),
            },
            "type": "Warning", "reason": NOT_MODELLED_REASON, "message": message,
            "source": {"component": API_SERVER_COMPONENT},
            "firstTimestamp": now, "lastTimestamp": now, "count": 1,
        });
        if !writer.dry_run {
            // The warning remains even if the Event is rejected, for example by a quota.
            let _ = self.create_object(
                &WriteContext::internal(writer.now, API_SERVER_COMPONENT),
                &EVENTS,
                event,
            );
        }
        Some(message)
    }
}

//! The `pods/binding` subresource, which assigns a pod to a node.
//!
//! Invariants: a pod is bound only once. Binding sets `spec.nodeName` without recording it in `managedFields`.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    rest::{ApiCall, HandlerResult, ResourcePath},
    write::{created_response, replace_condition},
};
use crate::{
    api::{
        ApiError, ApiResult, ApiServer, Resource, metadata, resource::PODS,
        write_options::WriteContext,
    },
    object::Meta,
};

impl ApiServer {
    /// Binds a pod to a node.
    ///
    /// # Errors
    ///
    /// Fails if the pod does not exist, is terminating, or is already bound.
    pub fn bind(
        &mut self,
        now: Timestamp,
        actor: &str,
        (namespace, name): (&str, &str),
        node: &str,
    ) -> Result<(), ApiError> {
        self.bind_pod(WriteContext::new(now, actor), (namespace, name), node, "")
    }

    fn bind_pod(
        &mut self,
        mut writer: WriteContext,
        (namespace, name): (&str, &str),
        node: &str,
        uid: &str,
    ) -> ApiResult<()> {
        let pod = self.get_in_storage_version(&PODS, namespace, name)?;
        let stored = pod.uid();
        if !uid.is_empty() && uid != stored {
            let why = format!(
                "Precondition failed: UID in precondition: {uid}, UID in object meta: {stored}"
            );
            return Err(ApiError::conflict(&PODS, name, why));
        }
        let bound = bind_copy_of_pod_to_node(pod, node, &metadata::format_time(writer.now))?;
        (writer.tracked, writer.is_internal) = (true, true);
        self.update_object(&writer, &PODS, "binding", bound).map(drop)
    }

    pub(crate) fn handle_binding(
        &mut self,
        call: &ApiCall,
        target: &ResourcePath,
    ) -> HandlerResult {
        let (writer, binding) = self.parse_binding_or_eviction(call, target, "Binding")?;
        let node = binding["target"]["name"].as_str().unwrap_or_default();
        if node.is_empty() {
            let why = "Binding.core \"\" is invalid: target.name: Required value";
            return Err(ApiError::new(422, "Invalid", why));
        }
        self.bind_pod(writer, (target.namespace(), binding.name()), node, binding.uid())?;
        Ok(created_response())
    }
}

fn bind_copy_of_pod_to_node(pod: &Value, node: &str, now: &str) -> ApiResult<Value> {
    let name = pod.name();
    let conflict = |why: String| {
        let r = Resource { plural: "pods/binding".into(), ..PODS.clone() };
        Err(ApiError::conflict(&r, name, why))
    };
    if pod.is_terminating() {
        return conflict(format!("pod {name} is being deleted, cannot be assigned to a host"));
    }
    if let Some(bound) = pod["spec"]["nodeName"].as_str().filter(|bound| !bound.is_empty()) {
        return conflict(format!("pod {name} is already assigned to node {bound:?}"));
    }
    let mut pod = pod.clone();
    pod["spec"]["nodeName"] = node.into();
    let scheduled = json!({"type": "PodScheduled", "status": "True", "lastTransitionTime": now});
    replace_condition(&mut pod, scheduled);
    Ok(pod)
}

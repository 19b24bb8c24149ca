//! Simulates two third-party admission add-ons: a service mesh webhook that injects a sidecar, and a policy that
//! rejects pods without an owner.
//!
//! Invariants: the add-ons act only when a pod is created, including in dry runs. Existing pods are unaffected.

use serde_json::{Value, json};

use super::denial::denied_by_policy;
use crate::{
    api::{ApiResult, ApiServer, Resource, resource::PODS},
    object::Meta,
};

/// Image of the sidecar that the service mesh injects. The sidecar never exits on its own.
pub const MESH_IMAGE: &str = "mesh-proxy:v1";

pub(crate) const MESH_CONTAINER: &str = "mesh-proxy";

/// The label or annotation key with which a pod opts out of sidecar injection. See "Installing the Sidecar" in the
/// Istio documentation.
const SIDECAR_INJECT_KEY: &str = "sidecar.istio.io/inject";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AdmissionAddOns {
    /// Whether a service mesh injects a sidecar into each new pod.
    pub mesh: bool,
    /// Whether a policy rejects pods without an owner, like Kyverno's "Prevent Bare Pods".
    pub owned_pods_only: bool,
}

impl ApiServer {
    pub fn set_admission_add_ons(&mut self, add_ons: AdmissionAddOns) {
        self.add_ons = add_ons;
    }

    /// Injects the service mesh sidecar into a new pod, as the first container.
    ///
    /// Linkerd also puts its proxy first. So does Istio, if it is configured to start the proxy before the application.
    pub(crate) fn inject_sidecar(&self, pod: &mut Value) {
        let has_sidecar =
            || pod.items("/spec/containers").iter().any(|it| it["name"] == MESH_CONTAINER);
        if !self.add_ons.mesh || opts_out_of_sidecar_injection(pod) || has_sidecar() {
            return;
        }
        let proxy = json!({
            "name": MESH_CONTAINER, "image": MESH_IMAGE,
            "resources": {"requests": {"cpu": "10m", "memory": "40Mi"}},
        });
        if let Some(containers) = pod["spec"]["containers"].as_array_mut() {
            containers.insert(0, proxy);
            (PODS.rules.default)(pod);
        }
    }

    /// Rejects a pod without `ownerReferences` if the `owned_pods_only` add-on is enabled. The error imitates a denial
    /// by a ValidatingAdmissionPolicy.
    pub(super) fn check_pod_has_owner_if_required(
        &self,
        resource: &Resource,
        object: &Value,
    ) -> ApiResult<()> {
        let has_owner = !object.items("/metadata/ownerReferences").is_empty();
        if !self.add_ons.owned_pods_only || resource.id != PODS.id || has_owner {
            return Ok(());
        }
        let why = "Bare Pods are not allowed. They must be managed by Pod controllers.";
        Err(denied_by_policy(resource, object, "prevent-bare-pods", why))
    }
}

fn opts_out_of_sidecar_injection(pod: &Value) -> bool {
    let values = ["labels", "annotations"].map(|part| &pod["metadata"][part][SIDECAR_INJECT_KEY]);
    values.iter().any(|value| **value == "false")
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::api::ApiError;

    fn create_pod(add_ons: AdmissionAddOns, metadata: Value) -> Result<Value, ApiError> {
        let mut api = ApiServer::new(1);
        api.set_admission_add_ons(add_ons);
        let mut pod = json!({
            "metadata": {"namespace": "default", "name": "a"},
            "spec": {"containers": [{"name": "own", "image": "i"}]},
        });
        for (field, value) in metadata.as_object().into_iter().flatten() {
            pod["metadata"][field] = value.clone();
        }
        let created = api.create(Timestamp::UNIX_EPOCH, "test", &PODS, pod);
        created.map(|pod| (*pod).clone())
    }

    #[test]
    fn mesh_injects_sidecar_unless_pod_opts_out() {
        let mesh = AdmissionAddOns { mesh: true, ..AdmissionAddOns::default() };
        let names = |metadata| {
            let pod = create_pod(mesh, metadata).expect("created");
            pod.items("/spec/containers").iter().map(|it| it["name"].clone()).collect::<Vec<_>>()
        };
        assert_eq!(names(json!({})), [MESH_CONTAINER, "own"]);
        let without = json!({"annotations": {SIDECAR_INJECT_KEY: "false"}});
        assert_eq!(names(without), ["own"]);
    }

    #[test]
    fn policy_rejects_only_ownerless_pods() {
        let policy = AdmissionAddOns { owned_pods_only: true, ..AdmissionAddOns::default() };
        let error = create_pod(policy, json!({})).expect_err("refused");
        assert_eq!((error.code, error.reason), (422, "Invalid"));
        assert!(error.message.starts_with("pods \"a\" is forbidden: "));
        let owner =
            json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "s", "uid": "u"});
        assert!(create_pod(policy, json!({"ownerReferences": [owner]})).is_ok());
    }
}

//! Lets scenarios run against a third-party etcd operator, by translating manifests, patches and observations. An
//! adapter file describes that operator's custom resource.
//!
//! Invariant: checks that are specific to this project's operator are not applied to other operators.

use chaos::{
    Observation,
    adapter::{Adapter, ChangeableClusterSetting},
    inspect::ClientEndpoint,
    world::{WorldOperationError, WorldResult},
};
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::{Cluster, ObservationWithEndpoint, User};

/// Maps each kind of cluster change to the EtcdCluster spec field that it sets, as a JSON pointer such as `/size`.
const SPEC_FIELDS: [(ChangeableClusterSetting, &str); 5] = [
    (ChangeableClusterSetting::Size, "/size"),
    (ChangeableClusterSetting::Version, "/version"),
    (ChangeableClusterSetting::Memory, "/resources/limits/memory"),
    (ChangeableClusterSetting::Volume, "/storage/size"),
    (ChangeableClusterSetting::Image, "/image"),
];

impl User {
    /// Validates the manifests and patches in a third-party operator's adapter file, using a dry run with strict field
    /// validation. Otherwise the API server would silently drop a misspelt field, and the scenario would pass without
    /// testing the change.
    pub(super) async fn check_adapter_has_no_unknown_fields(
        &self,
        cluster: &Cluster,
        cluster_manifest: &Value,
    ) -> WorldResult {
        let Some(adapter) = self.world.adapter() else { return Ok(()) };
        let examples = [
            ("name", json!(cluster.name)),
            ("size", json!(cluster.size)),
            ("version", json!(cluster.version.to_string())),
            ("memory", json!("1Gi")),
            ("volume", json!("1Gi")),
            ("image", json!(self.etcd_image())),
        ];
        let changes = adapter.change.iter();
        let changes =
            changes.map(|(key, it)| (format!("change.{}", key.name()), it.render(&examples)));
        let dry_run = PatchParams::default().dry_run().validation_strict();
        let create = ("create".to_owned(), cluster_manifest.clone());
        for (key, patch) in [create].into_iter().chain(changes) {
            if let Err(kube::Error::Api(status)) =
                self.clusters_api().patch(&cluster.name, &dry_run, &Patch::Merge(patch)).await
                && let Some(at) = status.message.find("unknown field")
            {
                let doing = format!("apply the entry `{key}` of the adapter file");
                let why = status.message[at..].to_owned();
                return Err(WorldOperationError::Kubernetes { doing, why });
            }
        }
        Ok(())
    }
}

pub(super) fn translate_manifest(adapter: &Adapter, etcd_cluster: &Value, image: &str) -> Value {
    let (name, spec) = (&etcd_cluster["metadata"]["name"], &etcd_cluster["spec"]);
    let mut manifest = adapter.create.render(&[
        ("name", name.clone()),
        ("size", spec["size"].clone()),
        ("version", spec["version"].clone()),
        ("image", image.into()),
        ("retention", spec["storage"]["retentionPolicy"].clone()),
    ]);
    let mut metadata = manifest["metadata"].as_object().cloned().unwrap_or_default();
    metadata.extend(etcd_cluster["metadata"].as_object().cloned().unwrap_or_default());
    manifest["metadata"] = metadata.into();
    manifest["apiVersion"] = adapter.cluster.api_version.as_str().into();
    manifest["kind"] = adapter.cluster.kind.as_str().into();
    manifest
}

/// Converts a patch of an EtcdCluster's spec into a patch for another operator's resource. `None` if unsupported.
pub(super) fn translate_patch(adapter: &Adapter, name: &str, spec: &Value) -> Option<Value> {
    let (change, value) =
        SPEC_FIELDS.iter().find_map(|(change, at)| Some((change, spec.pointer(at)?)))?;
    let template = adapter.change.get(change)?;
    Some(template.render(&[("name", name.into()), (change.name(), value.clone())]))
}

/// Adjusts `observation` so that the checks also work for a third-party operator.
///
/// - Clears `forbidden_acts`, because the rules behind those violations apply only to this project's operator.
/// - Ignores pod memory limits and volume sizes that the spec does not set, so that any default is accepted.
/// - Fills in an empty `endpoint` host with the address of a ready pod, taken from `addresses`.
pub(super) fn adapt_observation(
    mut observation: Observation,
    endpoint: Option<ClientEndpoint>,
    addresses: &[Option<String>],
) -> ObservationWithEndpoint {
    observation.forbidden_acts.clear();
    if let Some(resource) = &observation.resource {
        // If the spec sets no value, accept the operator's default.
        for pod in &mut observation.pods {
            pod.memory_limit.take_if(|_| resource.memory_limit.is_none());
            pod.volume_size.take_if(|_| resource.volume_size.is_none());
        }
    }
    let endpoint = endpoint.and_then(|mut endpoint| {
        if endpoint.host.is_empty() {
            endpoint.host = preferred_pod_address(&observation, addresses)?;
        }
        Some(endpoint)
    });
    (observation, endpoint)
}

/// Returns the address of a ready pod, preferring one that serves linearizable reads and is not terminating.
fn preferred_pod_address(
    observation: &Observation,
    addresses: &[Option<String>],
) -> Option<String> {
    let ready = observation.pods.iter().zip(addresses).filter(|(pod, _)| pod.ready);
    let best = ready.min_by_key(|(pod, _)| {
        let list = pod.member.as_ref().and_then(|member| member.list.as_ref());
        (!list.is_some_and(|list| list.linearizable), pod.deleting)
    });
    best?.1.clone()
}

//! Translates manifests, patches and observations for a third-party operator, using its adapter.
//!
//! Invariants: rules specific to this project's operator are not applied to other operators.

use chaos::{
    Observation,
    adapter::{Adapter, ClusterChange},
    inspect::ClientEndpoint,
    world::{WorldOperationError, WorldResult},
};
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::{Cluster, ObservationWithEndpoint, User};

/// The JSON pointer into the EtcdCluster spec for each kind of change.
const SPEC_FIELDS: [(ClusterChange, &str); 5] = [
    (ClusterChange::Size, "/size"),
    (ClusterChange::Version, "/version"),
    (ClusterChange::Memory, "/resources/limits/memory"),
    (ClusterChange::Volume, "/storage/size"),
    (ClusterChange::Image, "/image"),
];

impl User {
    /// Dry-runs the adapter's manifests with strict validation. Otherwise the API server would drop a misspelt field
    /// silently, and the change would pass without effect.
    pub(super) async fn check_adapter_fields(
        &self,
        cluster: &Cluster,
        created: &Value,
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
        let changes = adapter
            .change
            .iter()
            .map(|(key, it)| (format!("change.{}", key.name()), it.render(&examples)));
        let only_tried = PatchParams::default().dry_run().validation_strict();
        for (key, patch) in [("create".to_owned(), created.clone())].into_iter().chain(changes) {
            if let Err(kube::Error::Api(refusal)) =
                self.clusters_api().patch(&cluster.name, &only_tried, &Patch::Merge(patch)).await
                && let Some(at) = refusal.message.find("unknown field")
            {
                let (doing, why) =
                    (format!("use `{key}` of the adapter"), refusal.message[at..].to_owned());
                return Err(WorldOperationError::Kubernetes { doing, why });
            }
        }
        Ok(())
    }
}

/// Translates an EtcdCluster manifest into the adapter's equivalent.
pub(super) fn translate_manifest(adapter: &Adapter, ours: &Value, image: &str) -> Value {
    let (name, spec) = (&ours["metadata"]["name"], &ours["spec"]);
    let mut manifest = adapter.create.render(&[
        ("name", name.clone()),
        ("size", spec["size"].clone()),
        ("version", spec["version"].clone()),
        ("image", image.into()),
        ("retention", spec["storage"]["retentionPolicy"].clone()),
    ]);
    let mut metadata = manifest["metadata"].as_object().cloned().unwrap_or_default();
    metadata.extend(ours["metadata"].as_object().cloned().unwrap_or_default());
    manifest["metadata"] = metadata.into();
    manifest["apiVersion"] = adapter.cluster.api_version.as_str().into();
    manifest["kind"] = adapter.cluster.kind.as_str().into();
    manifest
}

/// Translates an EtcdCluster spec patch, or returns `None` if the adapter has no equivalent.
pub(super) fn translate_patch(adapter: &Adapter, name: &str, spec: &Value) -> Option<Value> {
    let (change, value) =
        SPEC_FIELDS.iter().find_map(|(change, at)| Some((change, spec.pointer(at)?)))?;
    Some(
        adapter
            .change
            .get(change)?
            .render(&[("name", name.into()), (change.name(), value.clone())]),
    )
}

/// Adjusts an observation for a third-party operator. If the endpoint has no host, uses the best of the pod
/// `addresses`.
pub(super) fn adapt_observation(
    mut look: Observation,
    way: Option<ClientEndpoint>,
    addresses: &[Option<String>],
) -> ObservationWithEndpoint {
    look.forbidden_acts.clear();
    if let Some(resource) = &look.resource {
        // If the spec sets no value, accept the operator's default.
        for pod in &mut look.pods {
            pod.memory_limit.take_if(|_| resource.memory_limit.is_none());
            pod.volume_size.take_if(|_| resource.volume_size.is_none());
        }
    }
    let way = way.and_then(|way| match way.host.as_str() {
        "" => Some(ClientEndpoint { host: best_address(&look, addresses)?, ..way }),
        _ => Some(way),
    });
    (look, way)
}

/// Returns the address of a ready pod, preferring one that serves linearizable reads and is not terminating.
fn best_address(look: &Observation, addresses: &[Option<String>]) -> Option<String> {
    let ready = look.pods.iter().zip(addresses).filter(|(pod, _)| pod.ready);
    let best = ready.min_by_key(|(pod, _)| {
        let list = pod.member.as_ref().and_then(|member| member.list.as_ref());
        (!list.is_some_and(|list| list.linearizable), pod.deleting)
    });
    best?.1.clone()
}

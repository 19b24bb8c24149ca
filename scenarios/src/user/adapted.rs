//! What a user writes and sees, where an adapter stands between.
//!
//! Owns: which field of ours is which placeholder, and where clients go when no Service is named.
//! Always holds: rules of our own design judge nobody else.

use chaos::Observation;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::{Cluster, Seen, User};
use crate::{
    adapter::{Adapter, Change},
    kubectl::WayIn,
    world::{Done, WorldFailed},
};

/// Where our spec has what can be changed.
const FIELDS: [(Change, &str); 5] = [
    (Change::Size, "/size"),
    (Change::Version, "/version"),
    (Change::Memory, "/resources/limits/memory"),
    (Change::Volume, "/storage/size"),
    (Change::Image, "/image"),
];

impl User {
    /// An API server drops a misspelt field without a word, and a change that changes nothing is soon done.
    pub(super) async fn has_the_adapters_fields(&self, cluster: &Cluster, created: &Value) -> Done {
        let Some(adapter) = self.world.adapter() else { return Ok(()) };
        let examples = [
            ("name", json!(cluster.name)),
            ("size", json!(cluster.size)),
            ("version", json!(cluster.version.to_string())),
            ("memory", json!("1Gi")),
            ("volume", json!("1Gi")),
            ("image", json!(self.image())),
        ];
        let changes = adapter
            .change
            .iter()
            .map(|(key, it)| (format!("change.{}", key.name()), it.filled(&examples)));
        let only_tried = PatchParams::default().dry_run().validation_strict();
        for (key, patch) in [("create".to_owned(), created.clone())].into_iter().chain(changes) {
            if let Err(kube::Error::Api(refusal)) =
                self.clusters().patch(&cluster.name, &only_tried, &Patch::Merge(patch)).await
                && let Some(at) = refusal.message.find("unknown field")
            {
                let (doing, why) =
                    (format!("use `{key}` of the adapter"), refusal.message[at..].to_owned());
                return Err(WorldFailed::Kubernetes { doing, why });
            }
        }
        Ok(())
    }
}

/// What says the same as this manifest of ours.
pub(super) fn manifest(adapter: &Adapter, ours: &Value, image: &str) -> Value {
    let (name, spec) = (&ours["metadata"]["name"], &ours["spec"]);
    let mut manifest = adapter.create.filled(&[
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

/// What says the same as this change of our spec, if anything does.
pub(super) fn patch(adapter: &Adapter, name: &str, spec: &Value) -> Option<Value> {
    let (change, value) =
        FIELDS.iter().find_map(|(change, at)| Some((change, spec.pointer(at)?)))?;
    Some(
        adapter
            .change
            .get(change)?
            .filled(&[("name", name.into()), (change.name(), value.clone())]),
    )
}

/// A look, with the address of each of its pods.
pub(super) fn seen(
    mut look: Observation,
    way: Option<WayIn>,
    addresses: &[Option<String>],
) -> Seen {
    look.forbidden_acts.clear();
    if let Some(resource) = &look.resource {
        // Where the user asks for nothing, the operator's defaults are right.
        for pod in &mut look.pods {
            pod.memory_limit.take_if(|_| resource.memory_limit.is_none());
            pod.volume_size.take_if(|_| resource.volume_size.is_none());
        }
    }
    let way = way.and_then(|way| match way.host.as_str() {
        "" => Some(WayIn { host: best_address(&look, addresses)?, ..way }),
        _ => Some(way),
    });
    (look, way)
}

/// Where a client that knows all pods ends up.
fn best_address(look: &Observation, addresses: &[Option<String>]) -> Option<String> {
    let ready = look.pods.iter().zip(addresses).filter(|(pod, _)| pod.ready);
    let best = ready.min_by_key(|(pod, _)| {
        let list = pod.member.as_ref().and_then(|member| member.list.as_ref());
        (!list.is_some_and(|list| list.linearizable), pod.deleting)
    });
    best?.1.clone()
}

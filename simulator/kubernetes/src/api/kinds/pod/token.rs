//! The service account token volume that admission adds to a pod.
//!
//! Invariants: if a container already mounts something at the token's path, that mount is not replaced.

use rand::rngs::SmallRng;
use serde_json::{Map, Value, json};

use crate::api::{
    kinds::{array_items, array_objects_mut},
    names,
};

const VOLUME_NAME_PREFIX: &str = "kube-api-access-";
const TOKEN_MOUNT_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Mounts a service account token volume in every container that has nothing mounted at the token path yet. Adds the
/// volume to the pod only if some container needs it.
pub(super) fn mount_token_volume(spec: &mut Map<String, Value>, rng: &mut SmallRng) {
    let volumes = spec.get("volumes").into_iter().flat_map(array_items);
    let existing =
        volumes.filter_map(|it| it["name"].as_str()).find(|it| it.starts_with(VOLUME_NAME_PREFIX));
    let has_volume = existing.is_some();
    let name =
        existing.map_or_else(|| names::generate_name(VOLUME_NAME_PREFIX, rng), str::to_owned);
    let mut mounted = false;
    for list in ["initContainers", "containers"] {
        for container in array_objects_mut(spec, list) {
            let mounts = container.entry("volumeMounts").or_insert_with(|| json!([]));
            if array_items(mounts).any(|mount| mount["mountPath"] == TOKEN_MOUNT_PATH) {
                continue;
            }
            if let Value::Array(mounts) = mounts {
                mounts.push(json!({"name": name, "readOnly": true, "mountPath": TOKEN_MOUNT_PATH}));
                mounted = true;
            }
        }
    }
    if !mounted || has_volume {
        return;
    }
    if let Value::Array(volumes) = spec.entry("volumes").or_insert_with(|| json!([])) {
        volumes.push(token_volume(&name));
    }
}

fn token_volume(name: &str) -> Value {
    let namespace = json!({"apiVersion": "v1", "fieldPath": "metadata.namespace"});
    json!({"name": name, "projected": {"defaultMode": 420, "sources": [
        {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
        {"configMap": {
            "name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}],
        }},
        {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": namespace}]}},
    ]}})
}

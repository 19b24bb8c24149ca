//! Kubernetes objects as they should be.
//!
//! Owns: rendering. Everything here is a pure function of what is wanted and what was decided.
//! Always holds: nothing is read, nothing is written; the same input gives the same bytes.

mod agent_identity;
pub(crate) mod agent_keys;
pub mod agent_pod;
mod agent_template;
pub mod data_of;
pub mod drift;
pub mod follow_pod;
pub(crate) mod image_check;
pub mod member_config;
pub mod network_policy;
pub mod pod;
pub mod rendering;
pub(crate) mod seed_pod;
pub mod services;
pub mod stateful_set;
pub mod tls;

use std::collections::BTreeMap;

pub use pod::template_hash;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{api::PodMetadata, desired::Desired};

/// Name under which the operator owns fields.
pub const FIELD_MANAGER: &str = "etcd-operator";

/// Metadata of an object that belongs to the cluster and goes with it.
pub(crate) fn metadata(desired: &Desired, name: &str) -> Value {
    let identity = &desired.identity;
    json!({
        "name": name,
        "namespace": identity.namespace,
        "labels": identity.labels(),
        "ownerReferences": [owner(desired)],
    })
}

/// Adds what a user wants at an object. The operator's own keys are reserved.
pub(crate) fn add(metadata: &mut Value, user: &PodMetadata) {
    for (field, more) in [("labels", &user.labels), ("annotations", &user.annotations)] {
        for (key, value) in more {
            metadata[field][key] = json!(value);
        }
    }
}

/// The label by which Velero leaves an object out. A copy of a namespace with the members' configuration in
/// it would start them a second time, on copies of their volumes, and they would join the cluster that they
/// were copied from: their data tells them where it is.
const NOT_COPIED: &str = "velero.io/exclude-from-backup";

/// The annotation of a cluster that began with other defaults than those of etcd.
pub(crate) const DEFAULTS_ANNOTATION: &str = "etcd.etcd.io/defaults";

/// The annotation of a StatefulSet with the spec that its cluster follows.
pub(crate) const FOLLOWED_ANNOTATION: &str = "etcd.etcd.io/followed-spec";

/// The same for objects without which no member starts.
pub(crate) fn metadata_of_members(desired: &Desired, name: &str) -> Value {
    let mut metadata = metadata(desired, name);
    metadata["labels"][NOT_COPIED] = json!("true");
    if let Some(word) = desired.defaults.word() {
        metadata["annotations"] = json!({DEFAULTS_ANNOTATION: word});
    }
    metadata
}

/// The change of annotations alone, of exactly the object that was seen.
pub(crate) fn annotated(uid: impl Serialize, revision: impl Serialize, with: Value) -> Value {
    json!({"metadata": {"uid": uid, "resourceVersion": revision, "annotations": with}})
}

/// The reference by which Kubernetes deletes an object with its cluster.
pub(crate) fn owner(desired: &Desired) -> Value {
    json!({
        "apiVersion": "etcd.etcd.io/v1alpha1",
        "kind": "EtcdCluster",
        "name": desired.identity.name,
        "uid": desired.identity.uid,
        "controller": true,
        "blockOwnerDeletion": true,
    })
}

/// The ConfigMap with every member's configuration file.
#[must_use]
pub fn config_map(desired: &Desired, files: &BTreeMap<String, String>) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata_of_members(desired, &desired.identity.config_map()),
        "data": files,
    })
}

/// The budget that keeps voluntary evictions from costing quorum. `voters` is the larger of live
/// and wanted, so that a cluster that shrinks is protected until it has shrunk. One or two members cannot
/// move without an outage: a budget that forbade it would only have drains of their nodes never end.
#[must_use]
pub fn budget(desired: &Desired, voters: u32) -> Value {
    let voters = usize::try_from(voters).unwrap_or(usize::MAX);
    let least = crate::quorum::quorum(voters).min(voters.saturating_sub(1));
    json!({
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": metadata(desired, &desired.identity.name),
        "spec": {
            "minAvailable": least,
            "selector": {"matchLabels": desired.identity.labels()},
        },
    })
}

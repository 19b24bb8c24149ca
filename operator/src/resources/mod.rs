//! Renders the Kubernetes objects of a cluster.
//!
//! Invariant: rendering has no side effects. The same desired state and planned changes always give identical objects.

pub(crate) mod backup;
pub mod drift;
pub(crate) mod join_secret;
pub(crate) mod kept_template;
pub mod member_annotation;
pub mod member_config;
pub(crate) mod network_policy;
pub(crate) mod placement;
pub mod pod;
pub mod rendering;
pub(crate) mod seed_pod;
pub mod services;
pub mod stateful_set;
pub(crate) mod tls;
pub(crate) mod user_metadata;
pub(crate) mod wal_commit;

use std::collections::BTreeMap;

pub(crate) use pod::template_hash;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    api::{PodMetadata, VELERO_EXCLUDE_LABEL},
    cluster::desired::Desired,
};

pub const FIELD_MANAGER: &str = "etcd-operator";

/// Returns the metadata of an object that the cluster owns and that is garbage collected with it.
pub(crate) fn owned_object_metadata(desired: &Desired, name: &str) -> Value {
    let identity = &desired.identity;
    let mut metadata = json!({
        "name": name,
        "namespace": identity.namespace,
        "labels": identity.labels(),
        "ownerReferences": [owner_reference(desired)],
    });
    user_metadata::add_user_metadata(
        &mut metadata,
        &user_metadata::metadata_for_object(desired, name),
    );
    metadata
}

/// Adds the user's labels and annotations to `metadata`. `user` must not contain keys reserved for the operator.
pub(crate) fn add_user_labels_and_annotations(metadata: &mut Value, user: &PodMetadata) {
    for (field, more) in [("labels", &user.labels), ("annotations", &user.annotations)] {
        for (key, value) in more {
            metadata[field][key] = json!(value);
        }
    }
}

/// The annotation that records which set of default etcd settings (`EtcdDefaultsProfile`) a cluster was created with.
///
/// The PVCs always have it. The StatefulSet and ConfigMap have it only if that set differs from etcd's built-in
/// defaults.
pub(crate) const ETCD_DEFAULTS_PROFILE_ANNOTATION: &str = "etcd.etcd.io/defaults";

pub(crate) const LAST_VALID_SPEC_ANNOTATION: &str = "etcd.etcd.io/followed-spec";

/// Returns [`owned_object_metadata`] plus the label that excludes the object from Velero backups. Use it for objects
/// that members need in order to start. Otherwise a Velero restore would recreate those objects and could start
/// duplicate members.
pub(crate) fn metadata_with_velero_exclude_label(desired: &Desired, name: &str) -> Value {
    let mut metadata = owned_object_metadata(desired, name);
    metadata["labels"][VELERO_EXCLUDE_LABEL] = json!("true");
    if let Some(defaults) = desired.defaults.to_annotation_value() {
        metadata["annotations"][ETCD_DEFAULTS_PROFILE_ANNOTATION] = json!(defaults);
    }
    metadata
}

/// Returns a patch that changes only annotations, with the observed UID and `resourceVersion` as preconditions.
pub(crate) fn annotation_patch(
    uid: impl Serialize,
    version: impl Serialize,
    annotations: Value,
) -> Value {
    json!({"metadata": {"uid": uid, "resourceVersion": version, "annotations": annotations}})
}

pub(crate) fn owner_reference(desired: &Desired) -> Value {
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
pub(crate) fn config_map(desired: &Desired, files: &BTreeMap<String, String>) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata_with_velero_exclude_label(desired, &desired.identity.config_map_name()),
        "data": files,
    })
}

/// Renders the PodDisruptionBudget that keeps evictions from breaking quorum.
///
/// Pass the larger of the current and the desired voter count as `voters`, so that a shrinking cluster is protected
/// too.
///
/// With only one or two voters, any eviction breaks quorum. As an exception, the budget still allows one eviction then,
/// because a node drain could otherwise never finish.
#[must_use]
pub fn pod_disruption_budget(desired: &Desired, voters: u32) -> Value {
    let voters = usize::try_from(voters).unwrap_or(usize::MAX);
    let least = crate::cluster::quorum::quorum_size(voters).min(voters.saturating_sub(1));
    json!({
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": owned_object_metadata(desired, &desired.identity.name),
        "spec": {
            "minAvailable": least,
            "selector": {"matchLabels": desired.identity.labels()},
        },
    })
}

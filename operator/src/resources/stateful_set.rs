//! Renders the members' StatefulSet and PVCs, and the patches for them.
//!
//! Invariants: pods are created in parallel, and replaced only when the operator deletes one.

use jiff::Timestamp;
use k8s_openapi::{
    api::apps::v1::StatefulSet,
    api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements},
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::ObjectMeta},
};
use kube::ResourceExt;
use serde_json::{Value, json};

pub use super::rendering::{RENDERING, rendering};
use super::{
    FOLLOWED_ANNOTATION, add, annotated, data_of::DATA_OF, metadata_of_members, owner, pod,
    rendering::RENDERING_ANNOTATION,
};
use crate::{
    api::{PodMetadata, RetentionPolicy},
    desired::Desired,
    identity::CLUSTER_UID,
};

/// Returns the patch that sets only `replicas`, if the StatefulSet is unchanged since it was observed.
pub(crate) fn replicas_of(set: &StatefulSet, replicas: u32) -> Value {
    let ObjectMeta { uid, resource_version, .. } = &set.metadata;
    json!({
        "metadata": {"uid": uid, "resourceVersion": resource_version},
        "spec": {"replicas": replicas},
    })
}

/// The annotation that the operator sets to make the StatefulSet controller sync again when a pod is missing.
pub(crate) const LOOK_ANNOTATION: &str = "etcd.etcd.io/pod-missing-at";

/// Returns the patch that sets [`POD_MISSING_ANNOTATION`], if the StatefulSet is unchanged since it was observed.
pub(crate) fn look_at(set: &StatefulSet, time: &str) -> Value {
    let seen = &set.metadata;
    annotated(&seen.uid, &seen.resource_version, json!({LOOK_ANNOTATION: time}))
}

/// The annotation on a PVC whose data is preserved after its member was dropped, as in a quorum recovery. The value
/// says whether the volume or the PVC is kept.
pub(crate) const KEPT: &str = "etcd.etcd.io/kept";
pub(crate) const KEPT_VOLUME: &str = "volume";
pub(crate) const KEPT_CLAIM: &str = "claim";

/// The PVC annotation with the name of the backup that was restored onto the volume.
pub(crate) const RESTORED: &str = "etcd.etcd.io/restored";

/// The PVC annotation with the ID of the cluster that the restored data replaces.
pub(crate) const REPLACES: &str = "etcd.etcd.io/replaces-cluster";

/// The PVC annotation with the data directory of the replaced cluster, if that data was backed up.
pub(crate) const BACKED_UP: &str = "etcd.etcd.io/backed-up-data";

/// The PVC annotation with the name of the backup that is being written to the volume.
pub(crate) const RESTORING: &str = "etcd.etcd.io/restoring";

/// Returns the patch that marks a PVC as being restored. It fails if the PVC has changed since it was observed, for
/// example through a completed restore.
pub(crate) fn restoring_claim(uid: &str, revision: &str, backup: &str) -> Value {
    annotated(uid, revision, json!({RESTORING: backup}))
}

/// Returns the patch that marks a restore as complete, if the PVC is unchanged since it was observed.
pub(crate) fn restored_claim(
    uid: &str,
    revision: &str,
    backup: &str,
    replaces: Option<&String>,
    backed_up: Option<String>,
) -> Value {
    let annotations =
        json!({RESTORED: backup, REPLACES: replaces, BACKED_UP: backed_up, RESTORING: null});
    annotated(uid, revision, annotations)
}

/// The value of [`RESTORED_ANNOTATION`] that matches no restore target.
pub(crate) const DISCARDED: &str = "@withdrawn";

/// Returns the patch that makes the restored data on a PVC match no restore target.
pub(crate) fn discarded_claim(uid: &str, revision: &str) -> Value {
    annotated(uid, revision, json!({RESTORED: DISCARDED}))
}

/// The PVC annotation with the time at which a new cluster adopted the PVC.
pub(crate) const TAKEN_OVER: &str = "etcd.etcd.io/taken-over";

/// Returns the patch that assigns a PVC to the cluster with the UID `by`, if the PVC is unchanged since it was
/// observed.
pub(crate) fn taken_claim(uid: &str, revision: &str, by: &str, now: Timestamp) -> Value {
    json!({"metadata": {
        "uid": uid,
        "resourceVersion": revision,
        "labels": {CLUSTER_UID: by},
        "annotations": {TAKEN_OVER: now.to_string()},
    }})
}

/// The PVC annotation with the largest size that `spec.storage.size` has requested. It distinguishes a lowered spec
/// from a PVC that an autoresizer or a user has enlarged.
pub(crate) const LARGEST_SPEC_SIZE: &str = "etcd.etcd.io/largest-spec-size";

/// Returns the patch that sets a PersistentVolume's reclaim policy to `Retain`.
pub(crate) fn retained_volume() -> Value {
    json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
}

/// Returns the patch that sets [`KEPT_ANNOTATION`], if the PVC is unchanged since it was observed.
pub(crate) fn kept_claim(uid: &str, revision: &str, how: &str) -> Value {
    annotated(uid, revision, json!({KEPT: how}))
}

/// Renders the StatefulSet. `volumeClaimTemplates` is immutable, so for an existing StatefulSet the caller must keep
/// its current templates.
#[must_use]
pub fn stateful_set(desired: &Desired, replicas: u32, volume_size: &Quantity) -> Value {
    let identity = &desired.identity;
    let mut metadata = metadata_of_members(desired, &identity.name);
    metadata["annotations"][RENDERING_ANNOTATION] = json!(RENDERING.to_string());
    if let Some(followed) = &desired.followed {
        metadata["annotations"][FOLLOWED_ANNOTATION] = json!(followed);
    }
    json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": metadata,
        "spec": {
            "replicas": replicas,
            "serviceName": identity.peer_service(),
            "podManagementPolicy": "Parallel",
            "updateStrategy": {"type": "OnDelete"},
            "selector": {"matchLabels": identity.labels()},
            // Set explicitly, so that the operator owns the field. If another manager set it to `Delete`, scaling to 0
            // would delete all data.
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
            "template": pod::template(desired),
            "volumeClaimTemplates": [claim(desired, identity.volume(), volume_size)],
        },
    })
}

/// Renders a PVC that the operator creates instead of the StatefulSet controller. It has its owner reference from the
/// start, so it is deleted even with a cluster that was just created.
#[must_use]
pub fn own_claim(desired: &Desired, name: String, size: &Quantity) -> Value {
    let mut claim = json!(claim(desired, name, size));
    claim["metadata"]["ownerReferences"] = owners(desired);
    claim
}

/// The annotation that stops Argo CD from deleting a PVC. Argo CD prunes ownerless objects that carry an application's
/// label.
pub(crate) const NOT_PRUNED: (&str, &str) =
    ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false");

/// Whether a PVC has the Argo CD annotation and all of the user's labels and annotations.
pub(crate) fn is_marked(claim: &PersistentVolumeClaim, wanted: &PodMetadata) -> bool {
    let (labels, annotations) = (claim.labels(), claim.annotations());
    annotations.contains_key(NOT_PRUNED.0)
        && wanted.labels.iter().all(|(key, value)| labels.get(key) == Some(value))
        && wanted.annotations.iter().all(|(key, value)| annotations.get(key) == Some(value))
}

/// Renders a PVC of the given size, as used in the StatefulSet's `volumeClaimTemplates`.
#[must_use]
pub fn claim(desired: &Desired, name: String, size: &Quantity) -> PersistentVolumeClaim {
    let mut labels = desired.claims.labels.clone();
    labels.extend(desired.identity.labels());
    let mut annotations = desired.claims.annotations.clone();
    annotations.extend([NOT_PRUNED].map(|(key, value)| (key.to_owned(), value.to_owned())));
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(name),
            labels: Some(labels),
            annotations: Some(annotations),
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            storage_class_name: desired.storage_class.clone(),
            resources: Some(VolumeResourceRequirements {
                requests: Some([("storage".to_owned(), size.clone())].into()),
                ..VolumeResourceRequirements::default()
            }),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}

/// Renders a PVC's owner references and member annotation for server-side apply. The EtcdCluster owns the PVC, so that
/// deleting the StatefulSet by hand does not delete the data.
#[must_use]
pub fn claim_ownership(desired: &Desired, claim: &str, member: Option<&str>) -> Value {
    let mut annotations = json!({NOT_PRUNED.0: NOT_PRUNED.1});
    if let Some(member) = member {
        annotations[DATA_OF] = json!(member);
    }
    let mut metadata = json!({
        "name": claim,
        "namespace": desired.identity.namespace,
        "annotations": annotations,
        "ownerReferences": owners(desired),
    });
    add(&mut metadata, &desired.claims);
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata})
}

fn owners(desired: &Desired) -> Value {
    match desired.retention {
        RetentionPolicy::Delete => json!([owner(desired)]),
        RetentionPolicy::Retain => json!([]),
    }
}

/// Returns the patch that resizes a PVC, if it is unchanged since it was observed.
#[must_use]
pub fn claim_growth(uid: &str, revision: &str, size: &Quantity) -> Value {
    json!({
        "metadata": {"uid": uid, "resourceVersion": revision},
        "spec": {"resources": {"requests": {"storage": size}}},
    })
}

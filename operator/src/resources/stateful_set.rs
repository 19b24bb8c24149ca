//! The StatefulSet that runs the members, and their volume claims.
//!
//! Owns: how pods are made and what their volumes are.
//! Always holds: pods are made in parallel and replaced only when the operator deletes one.
//! Deliberately does not know: how many members there are; it is told.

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

/// The change of the number of pods alone, of exactly the one that was seen.
pub(crate) fn replicas_of(set: &StatefulSet, replicas: u32) -> Value {
    let ObjectMeta { uid, resource_version, .. } = &set.metadata;
    json!({
        "metadata": {"uid": uid, "resourceVersion": resource_version},
        "spec": {"replicas": replicas},
    })
}

/// The annotation that has the StatefulSet controller look at a StatefulSet.
pub(crate) const LOOK_ANNOTATION: &str = "etcd.etcd.io/pod-missing-at";

/// The change that sets it, of exactly the one that was seen.
pub(crate) fn look_at(set: &StatefulSet, time: &str) -> Value {
    let seen = &set.metadata;
    annotated(&seen.uid, &seen.resource_version, json!({LOOK_ANNOTATION: time}))
}

/// The annotation of a claim whose data a recovery went on without, and its two values.
pub(crate) const KEPT: &str = "etcd.etcd.io/kept";
pub(crate) const KEPT_VOLUME: &str = "volume";
pub(crate) const KEPT_CLAIM: &str = "claim";

/// The annotation of a claim whose volume has the data of a backup, with the backup's name: no member has to
/// begin empty on it.
pub(crate) const RESTORED: &str = "etcd.etcd.io/restored";

/// The annotation beside it, with the ID of the cluster in whose place that data is to begin.
pub(crate) const REPLACES: &str = "etcd.etcd.io/replaces-cluster";

/// The annotation beside these, with the folder that has the data of that cluster, if it was backed up.
pub(crate) const BACKED_UP: &str = "etcd.etcd.io/backed-up-data";

/// The annotation of a claim to whose volume a backup is being written.
pub(crate) const RESTORING: &str = "etcd.etcd.io/restoring";

/// The change that notes that down, of exactly the claim that was seen: one that has been restored since is another.
pub(crate) fn restoring_claim(uid: &str, revision: &str, backup: &str) -> Value {
    annotated(uid, revision, json!({RESTORING: backup}))
}

/// The change that says that it is done, of exactly the claim that was seen.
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

/// The value of [`RESTORED`] that matches no restore target.
pub(crate) const DISCARDED: &str = "@withdrawn";

/// The change that makes the restored data on a PVC match no restore target.
pub(crate) fn discarded_claim(uid: &str, revision: &str) -> Value {
    annotated(uid, revision, json!({RESTORED: DISCARDED}))
}

/// The annotation of a claim with the time since which it belongs to another cluster than the one it was made for.
pub(crate) const TAKEN_OVER: &str = "etcd.etcd.io/taken-over";

/// The change by which a claim belongs to another cluster, of exactly the claim that was seen.
pub(crate) fn taken_claim(uid: &str, revision: &str, by: &str, now: Timestamp) -> Value {
    json!({"metadata": {
        "uid": uid,
        "resourceVersion": revision,
        "labels": {CLUSTER_UID: by},
        "annotations": {TAKEN_OVER: now.to_string()},
    }})
}

/// The annotation of a claim with the largest size that `spec.storage.size` has requested. It distinguishes a lowered
/// spec from a claim that an autoresizer or a user has enlarged.
pub(crate) const LARGEST_SPEC_SIZE: &str = "etcd.etcd.io/largest-spec-size";

/// The change that has a volume outlive its claim.
pub(crate) fn retained_volume() -> Value {
    json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
}

/// The change that notes it down at the claim, of exactly the one that was seen.
pub(crate) fn kept_claim(uid: &str, revision: &str, how: &str) -> Value {
    annotated(uid, revision, json!({KEPT: how}))
}

/// The StatefulSet with this many pods. Kubernetes does not let `volumeClaimTemplates` be changed in one that
/// exists: there, they have to be those of that one.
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
            // Stated, since anybody may set what nobody states; then size 0 would delete all data.
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
            "template": pod::template(desired),
            "volumeClaimTemplates": [claim(desired, identity.volume(), volume_size)],
        },
    })
}

/// A claim made in place of the StatefulSet's. It belongs to the cluster from birth, so that it goes
/// with one that is deleted young.
#[must_use]
pub fn own_claim(desired: &Desired, name: String, size: &Quantity) -> Value {
    let mut claim = json!(claim(desired, name, size));
    claim["metadata"]["ownerReferences"] = owners(desired);
    claim
}

/// Argo CD takes an object without an owner, such as a claim, for a leftover of the application whose name is in its
/// label, and deletes it.
pub(crate) const NOT_PRUNED: (&str, &str) =
    ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false");

/// Whether a claim says so, and all that its user wants there.
pub(crate) fn is_marked(claim: &PersistentVolumeClaim, wanted: &PodMetadata) -> bool {
    let (labels, annotations) = (claim.labels(), claim.annotations());
    annotations.contains_key(NOT_PRUNED.0)
        && wanted.labels.iter().all(|(key, value)| labels.get(key) == Some(value))
        && wanted.annotations.iter().all(|(key, value)| annotations.get(key) == Some(value))
}

/// A claim of this size, as the template in the StatefulSet.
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

/// What a claim says about its fate, and whose data it has. The claim belongs to the cluster and not to the
/// StatefulSet: a StatefulSet deleted by hand must not take the data along.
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

/// The change that lets a claim grow, of exactly the claim that was seen.
#[must_use]
pub fn claim_growth(uid: &str, revision: &str, size: &Quantity) -> Value {
    json!({
        "metadata": {"uid": uid, "resourceVersion": revision},
        "spec": {"resources": {"requests": {"storage": size}}},
    })
}

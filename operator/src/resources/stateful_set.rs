//! Renders the members' StatefulSet and PVCs, and the patches for them.
//!
//! Invariants: pods are created in parallel, and replaced only when the operator deletes one.

use jiff::Timestamp;
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements},
    },
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::ObjectMeta},
};
use kube::ResourceExt;
use serde_json::{Value, json};

pub use super::rendering::{POD_TEMPLATE_RENDERER_VERSION, pod_template_renderer_version};
use super::{
    LAST_VALID_SPEC_ANNOTATION, add_user_labels_and_annotations, annotation_patch,
    member_annotation::{HELD_BACK_MEMBER_ANNOTATION, PVC_MEMBER_IDENTITY_ANNOTATION},
    metadata_with_velero_exclude_label, owner_reference, pod,
    rendering::POD_TEMPLATE_CODE_VERSION_ANNOTATION,
};
use crate::{
    api::{PodMetadata, RetentionPolicy},
    cluster::{desired::Desired, identity::CLUSTER_UID_LABEL},
};

/// Returns a patch that sets only `replicas`. The API server rejects the patch if the StatefulSet has changed since
/// `set` was read.
pub(crate) fn replicas_patch(set: &StatefulSet, replicas: u32) -> Value {
    let ObjectMeta { uid, resource_version, .. } = &set.metadata;
    json!({
        "metadata": {"uid": uid, "resourceVersion": resource_version},
        "spec": {"replicas": replicas},
    })
}

/// The annotation that the operator sets to make the StatefulSet controller sync again when a pod is missing.
pub(crate) const POD_MISSING_AT_ANNOTATION: &str = "etcd.etcd.io/pod-missing-at";

/// Returns a patch that sets [`POD_MISSING_AT_ANNOTATION`] to `time`, which makes the StatefulSet controller sync again.
/// The API server rejects the patch if the StatefulSet has changed since `set` was read.
pub(crate) fn patch_to_trigger_stateful_set_sync(set: &StatefulSet, time: &str) -> Value {
    let seen = &set.metadata;
    annotation_patch(&seen.uid, &seen.resource_version, json!({POD_MISSING_AT_ANNOTATION: time}))
}

/// The PVC annotation that preserves the data of a removed member, such as one that a quorum recovery dropped. The
/// value is `volume` to keep the PersistentVolume, or `claim` to keep the PVC.
pub(crate) const DATA_RETENTION_ANNOTATION: &str = "etcd.etcd.io/kept";
pub(crate) const RETAIN_PV_ANNOTATION_VALUE: &str = "volume";
pub(crate) const RETAIN_PVC_ANNOTATION_VALUE: &str = "claim";

/// The PVC annotation with the name of the backup that was restored onto the volume.
pub(crate) const RESTORED_BACKUP_NAME_ANNOTATION: &str = "etcd.etcd.io/restored";

/// The PVC annotation with the ID of the cluster that the restored data replaces.
pub(crate) const REPLACED_CLUSTER_ID_ANNOTATION: &str = "etcd.etcd.io/replaces-cluster";

/// The PVC annotation that names the data directory that a restore replaced. It is set only if that data was backed up,
/// and it allows the next restore to delete the directory.
pub(crate) const BACKED_UP_DATA_DIR_ANNOTATION: &str = "etcd.etcd.io/backed-up-data";
/// The PVC annotation with the size of the database that an in-place restore replaced and left on the volume.
pub(crate) const REPLACED_BYTES_ANNOTATION: &str = "etcd.etcd.io/replaced-bytes";

/// The PVC annotation with the name of the backup that is being written to the volume.
pub(crate) const RESTORE_IN_PROGRESS_ANNOTATION: &str = "etcd.etcd.io/restoring";

/// The PVC annotation that lists the data directories of unfinished and cancelled restores, which the next restore deletes.
pub(crate) const UNUSED_DATA_DIRS_ANNOTATION: &str = "etcd.etcd.io/unused-data";

/// The annotation of a PVC that the operator created for a member that had not joined yet.
pub(crate) const FOR_NEW_MEMBER_ANNOTATION: &str = "etcd.etcd.io/for-new-member";

/// Returns the patch that annotates a PVC to show that `backup` is being restored onto it. The patch fails if the PVC
/// has changed since it was observed. Otherwise a stale observation could mark a completed restore as running again.
pub(crate) fn patch_to_mark_restore_started(
    uid: &str,
    resource_version: &str,
    backup: &str,
    unused_dirs: &[String],
) -> Value {
    let annotations = json!({
        RESTORE_IN_PROGRESS_ANNOTATION: backup,
        UNUSED_DATA_DIRS_ANNOTATION: unused_dirs.join(" "),
    });
    annotation_patch(uid, resource_version, annotations)
}

/// Returns the patch that annotates a PVC to mark its restore as complete. The API server rejects the patch if the
/// PVC's UID or `resourceVersion` no longer equals `uid` or `resource_version`.
pub(crate) fn patch_to_mark_restore_completed(
    uid: &str,
    resource_version: &str,
    backup: &str,
    replaced_cluster_id: Option<&String>,
    backed_up_dir: Option<String>,
    replaced_bytes: Option<i64>,
) -> Value {
    let annotations = json!({
        RESTORED_BACKUP_NAME_ANNOTATION: backup,
        REPLACED_CLUSTER_ID_ANNOTATION: replaced_cluster_id,
        BACKED_UP_DATA_DIR_ANNOTATION: backed_up_dir,
        REPLACED_BYTES_ANNOTATION: replaced_bytes.map(|it| it.to_string()),
        RESTORE_IN_PROGRESS_ANNOTATION: null,
        UNUSED_DATA_DIRS_ANNOTATION: null,
    });
    annotation_patch(uid, resource_version, annotations)
}

/// Replaces the backup name in [`RESTORED_BACKUP_NAME_ANNOTATION`] when the restored data is discarded. No backup can
/// have this name, so a later restore never reuses the data.
pub(crate) const BACKUP_NAME_OF_DISCARDED_RESTORE: &str = "@withdrawn";

/// Returns the patch that marks a PVC's restored data as discarded. A later restore must then write its backup again.
pub(crate) fn patch_to_mark_restore_discarded(
    uid: &str,
    resource_version: &str,
    unused_dirs: &[String],
) -> Value {
    let annotations = json!({
        UNUSED_DATA_DIRS_ANNOTATION: unused_dirs.join(" "),
        RESTORED_BACKUP_NAME_ANNOTATION: BACKUP_NAME_OF_DISCARDED_RESTORE,
        REPLACED_BYTES_ANNOTATION: null,
    });
    annotation_patch(uid, resource_version, annotations)
}

/// The PVC annotation with the time at which a new cluster adopted the PVC.
pub(crate) const ADOPTED_AT_ANNOTATION: &str = "etcd.etcd.io/taken-over";

/// Returns the patch that labels a PVC as belonging to the EtcdCluster whose UID is `cluster_uid`. The patch fails if
/// the PVC has changed since it was observed.
pub(crate) fn patch_to_adopt_claim(
    uid: &str,
    resource_version: &str,
    cluster_uid: &str,
    held_back_member: Option<&str>,
    now: Timestamp,
) -> Value {
    let mut annotations = json!({ADOPTED_AT_ANNOTATION: now.to_string()});
    if let Some(member) = held_back_member {
        annotations[HELD_BACK_MEMBER_ANNOTATION] = json!(member);
    }
    json!({"metadata": {
        "uid": uid,
        "resourceVersion": resource_version,
        "labels": {CLUSTER_UID_LABEL: cluster_uid},
        "annotations": annotations,
    }})
}

pub(crate) fn patch_to_hold_back_member(
    uid: &str,
    resource_version: &str,
    member: Option<&str>,
) -> Value {
    annotation_patch(uid, resource_version, json!({HELD_BACK_MEMBER_ANNOTATION: member}))
}

/// The PVC annotation that records the highest value that `spec.storage.size` has had. If a PVC is larger than the
/// spec, this value tells the operator why: a value above the spec means that the user lowered the spec. Otherwise, the
/// PVC was enlarged by hand or by an autoresizer.
pub(crate) const LARGEST_SPEC_SIZE_ANNOTATION: &str = "etcd.etcd.io/largest-spec-size";

/// The annotation that allows the operator to replace a PVC to change its StorageClass or size. Its value is the
/// EtcdCluster's UID.
///
/// The operator sets it once the PVCs match the spec, so that only a later spec edit causes a replacement. PVCs that
/// never matched are kept: for example, those adopted from a deleted cluster, or those for which an earlier operator
/// release rejected the spec edit. As an exception, adopted PVCs get the annotation if the deleted cluster was in the
/// middle of a StorageClass change.
pub const PVC_REPLACEMENT_ALLOWED_ANNOTATION: &str = "etcd.etcd.io/replaceable-by";

/// The PVC annotation that records the StorageClass and size that the operator originally requested.
///
/// It lets the operator recognize a PVC that differs from the spec only because an admission webhook changed it.
/// Replacing that PVC would be pointless, because the webhook would change the new one too.
pub(crate) const ORIGINAL_STORAGE_REQUEST_ANNOTATION: &str = "etcd.etcd.io/created-for";

/// Formats a requested StorageClass and size as the value of [`ORIGINAL_STORAGE_REQUEST_ANNOTATION`].
pub(crate) fn format_class_and_size(class: Option<&str>, size: &Quantity) -> String {
    format!("{}/{}", class.unwrap_or_default(), size.0)
}

pub(crate) fn patch_to_retain_volume() -> Value {
    json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
}

pub(crate) fn patch_to_mark_data_retained(
    uid: &str,
    resource_version: &str,
    retained_object: &str,
) -> Value {
    annotation_patch(uid, resource_version, json!({DATA_RETENTION_ANNOTATION: retained_object}))
}

/// Renders the StatefulSet of the etcd members. To update an existing StatefulSet, the caller must replace the rendered
/// `volumeClaimTemplates` with the existing ones, because that field is immutable.
#[must_use]
pub fn stateful_set(desired: &Desired, replicas: u32, volume_size: &Quantity) -> Value {
    let identity = &desired.identity;
    let mut metadata = metadata_with_velero_exclude_label(desired, &identity.name);
    metadata["annotations"][POD_TEMPLATE_CODE_VERSION_ANNOTATION] =
        json!(POD_TEMPLATE_RENDERER_VERSION.to_string());
    if let Some(followed) = &desired.followed {
        metadata["annotations"][LAST_VALID_SPEC_ANNOTATION] = json!(followed);
    }
    json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": metadata,
        "spec": {
            "replicas": replicas,
            "serviceName": identity.peer_service_name(),
            "podManagementPolicy": "Parallel",
            "updateStrategy": {"type": "OnDelete"},
            "selector": {"matchLabels": identity.labels()},
            // Set explicitly, so that the operator owns the field. If another manager set it to `Delete`, scaling to 0
            // would delete all data.
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
            "template": pod::member_pod_template(desired),
            "volumeClaimTemplates": [claim_template_with_owner(desired, volume_size)],
        },
    })
}

/// Renders the StatefulSet's volume claim template. The garbage collector may delete a PVC before the StatefulSet, whose
/// controller then recreates the PVC. With the retention policy `Delete`, the owner in the template deletes that one too.
fn claim_template_with_owner(desired: &Desired, size: &Quantity) -> Value {
    let mut template = json!(claim_template(desired, desired.identity.data_volume_name(), size));
    if desired.retention == RetentionPolicy::Delete {
        let mut owner = owner_reference(desired);
        // The StatefulSet controller may lack the permission to block the deletion of an EtcdCluster.
        owner["blockOwnerDeletion"] = json!(false);
        template["metadata"]["ownerReferences"] = json!([owner]);
    }
    template
}

/// Renders a PVC for the operator to create directly, rather than through the StatefulSet. The owner reference is set
/// at creation, so the PVC is garbage collected even if the EtcdCluster is deleted immediately afterwards.
#[must_use]
pub fn claim_with_owner_reference(desired: &Desired, name: String, size: &Quantity) -> Value {
    let mut claim = json!(claim_template(desired, name, size));
    claim["metadata"]["ownerReferences"] = owner_references_for_pvc(desired);
    claim
}

/// The annotation that stops Argo CD from deleting a PVC. Without it, Argo CD would prune any PVC that has the label of
/// an Argo CD application and no owner reference.
pub(crate) const ARGOCD_NO_PRUNE_ANNOTATION: (&str, &str) =
    ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false");

/// Whether a PVC has all `desired` labels and annotations, and also [`ARGOCD_NO_PRUNE_ANNOTATION`].
pub(crate) fn has_desired_metadata(claim: &PersistentVolumeClaim, desired: &PodMetadata) -> bool {
    let (labels, annotations) = (claim.labels(), claim.annotations());
    annotations.contains_key(ARGOCD_NO_PRUNE_ANNOTATION.0)
        && desired.labels.iter().all(|(key, value)| labels.get(key) == Some(value))
        && desired.annotations.iter().all(|(key, value)| annotations.get(key) == Some(value))
}

/// Renders a PVC of the given size, as used in the StatefulSet's `volumeClaimTemplates`.
#[must_use]
pub fn claim_template(desired: &Desired, name: String, size: &Quantity) -> PersistentVolumeClaim {
    let mut labels = desired.claims.labels.clone();
    labels.extend(desired.identity.labels());
    let mut annotations = desired.claims.annotations.clone();
    let (key, value) = ARGOCD_NO_PRUNE_ANNOTATION;
    annotations.insert(key.to_owned(), value.to_owned());
    let request = format_class_and_size(desired.storage_class.as_deref(), size);
    annotations.insert(ORIGINAL_STORAGE_REQUEST_ANNOTATION.to_owned(), request);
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

/// Renders a server-side apply patch that sets a PVC's owner, and records which `member` stores its data there. The
/// owner is the EtcdCluster if the retention policy is `Delete`; otherwise there is none. The StatefulSet is never the
/// owner, so deleting the StatefulSet keeps the data.
#[must_use]
pub fn patch_to_set_pvc_owner_and_member(
    desired: &Desired,
    claim: &str,
    member: Option<&str>,
) -> Value {
    let mut annotations = json!({ARGOCD_NO_PRUNE_ANNOTATION.0: ARGOCD_NO_PRUNE_ANNOTATION.1});
    if let Some(member) = member {
        annotations[PVC_MEMBER_IDENTITY_ANNOTATION] = json!(member);
    }
    let mut metadata = json!({
        "name": claim,
        "namespace": desired.identity.namespace,
        "annotations": annotations,
        "ownerReferences": owner_references_for_pvc(desired),
    });
    add_user_labels_and_annotations(&mut metadata, &desired.claims);
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata})
}

fn owner_references_for_pvc(desired: &Desired) -> Value {
    match desired.retention {
        RetentionPolicy::Delete => json!([owner_reference(desired)]),
        RetentionPolicy::Retain => json!([]),
    }
}

/// Returns the patch that resizes a PVC, if it is unchanged since it was observed.
#[must_use]
pub(crate) fn patch_to_resize_pvc(uid: &str, resource_version: &str, size: &Quantity) -> Value {
    json!({
        "metadata": {"uid": uid, "resourceVersion": resource_version, "annotations": {ORIGINAL_STORAGE_REQUEST_ANNOTATION: null}},
        "spec": {"resources": {"requests": {"storage": size}}},
    })
}

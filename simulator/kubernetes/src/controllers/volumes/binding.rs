//! Matches PVCs with existing PersistentVolumes, and binds them. The binder and the scheduler both do that.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::{
    api::{
        IndexTerm, quantity,
        resource::{PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, STORAGE_CLASSES},
    },
    controllers::{
        client::{ApiResult, ControllerClient},
        object::{Meta, ObjectKey, ensure_object_at, timestamp_to_json},
        queue::Requeue,
    },
    object::storage_class_of,
    selector::selects,
};

/// The provisioner of a StorageClass whose volumes are all made by hand.
pub(in crate::controllers) const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";

const BOUND_BY_CONTROLLER_ANNOTATION: &str = "pv.kubernetes.io/bound-by-controller";

/// Returns the volumes that `claim` can bind, best first: one that is reserved for it, or else the smallest
/// (`FindMatchingVolume` in Kubernetes).
pub(in crate::controllers) fn matching_volumes(
    cluster: &ControllerClient,
    claim: &Value,
) -> Vec<Arc<Value>> {
    let spec = &claim["spec"];
    let is_free = |volume: &Value| {
        volume["spec"]["claimRef"].is_null()
            && volume["status"]["phase"] == "Available"
            && (spec["selector"].is_null()
                || selects(&spec["selector"], &volume["metadata"]["labels"]))
    };
    let terms = [None, Some(ObjectKey::from_object(claim))].map(IndexTerm::Claim);
    let mut volumes = cluster.api().list_with_terms(&PERSISTENT_VOLUMES, "", &terms);
    volumes.retain(|volume| {
        (is_free(volume) || is_reserved_for(volume, claim))
            && find_mismatch(volume, claim).is_none()
    });
    volumes.sort_by_key(|it| (!is_reserved_for(it, claim), capacity(it)));
    volumes
}

/// Returns why `volume` cannot serve `claim` (`checkVolumeSatisfyClaim` in Kubernetes).
pub(super) fn find_mismatch(volume: &Value, claim: &Value) -> Option<String> {
    let is_block = |it: &Value| it["spec"]["volumeMode"] == "Block";
    let modes = volume.items("/spec/accessModes");
    Some(if volume.is_terminating() {
        format!("the volume is marked for deletion {:?}", volume.name())
    } else if capacity(volume) < requested_storage(claim) {
        "requested PV is too small".to_owned()
    } else if storage_class_of(volume) != storage_class_of(claim) && !is_reserved_for(volume, claim)
    {
        "storageClassName does not match".to_owned()
    } else if is_block(volume) != is_block(claim) {
        "incompatible volumeMode".to_owned()
    } else if !claim.items("/spec/accessModes").iter().all(|it| modes.contains(it)) {
        "incompatible accessMode".to_owned()
    } else {
        return None;
    })
}

pub(super) fn is_reserved_for(volume: &Value, claim: &Value) -> bool {
    let reference = &volume["spec"]["claimRef"];
    reference["name"] == claim.name()
        && reference["namespace"] == claim.namespace()
        && ["", claim.uid()].contains(&reference.text("/uid"))
}

pub(super) fn claim_ref(claim: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": claim.namespace(),
        "name": claim.name(), "uid": claim.uid(),
    })
}

/// Binds a PVC to a volume, expands the volume if requested, and updates both statuses.
pub(in crate::controllers) fn bind_claim_to_volume(
    cluster: &mut ControllerClient,
    claim: &Value,
    volume: &Value,
) -> ApiResult<Requeue> {
    if !volume["spec"]["claimRef"].is_null() && !is_reserved_for(volume, claim) {
        let message = format!("volume {:?} already bound to a different claim.", volume.name());
        cluster.record_warning(claim, "FailedBinding", &message);
        return Ok(Requeue::No);
    }
    let mut volume = volume.clone();
    if volume.text("/spec/claimRef/uid").is_empty() {
        if volume["spec"]["claimRef"].is_null() {
            annotate(&mut volume, BOUND_BY_CONTROLLER_ANNOTATION);
        }
        volume["spec"]["claimRef"] = claim_ref(claim);
        volume = (*cluster.update(&PERSISTENT_VOLUMES, volume)?).clone();
    }
    let requested = claim["spec"]["resources"]["requests"]["storage"].clone();
    // Only a CSI driver has a resizer.
    let is_expandable = volume["spec"]["csi"].is_object() && class_allows_expansion(cluster, claim);
    if is_expandable && requested_storage(claim) > capacity(&volume) {
        volume["spec"]["capacity"]["storage"] = requested;
        volume = (*cluster.update(&PERSISTENT_VOLUMES, volume)?).clone();
    }
    if volume.text("/status/phase") != "Bound" {
        volume["status"]["phase"] = "Bound".into();
        volume["status"]["lastPhaseTransitionTime"] = timestamp_to_json(cluster.now());
        volume = (*cluster.update_status(&PERSISTENT_VOLUMES, volume)?).clone();
    }
    let mut bound = claim.clone();
    if claim.text("/spec/volumeName").is_empty() {
        bound["spec"]["volumeName"] = volume.name().into();
        annotate(&mut bound, BOUND_BY_CONTROLLER_ANNOTATION);
    }
    annotate(&mut bound, "pv.kubernetes.io/bind-completed");
    if bound != *claim {
        bound = (*cluster.update(&PERSISTENT_VOLUME_CLAIMS, bound)?).clone();
    }
    let status = bound_status(&bound, &volume, is_expandable);
    if bound["status"] != status {
        bound["status"] = status;
        cluster.update_status(&PERSISTENT_VOLUME_CLAIMS, bound)?;
    }
    Ok(Requeue::No)
}

fn annotate(object: &mut Value, key: &str) {
    ensure_object_at(object, &["metadata", "annotations"]).insert(key.into(), "yes".into());
}

/// Keeps what others have written to the status, such as a test that stages a resize with a condition.
fn bound_status(claim: &Value, volume: &Value, is_expandable: bool) -> Value {
    let mut status = claim["status"].clone();
    let is_expanding = is_expandable
        && parse_quantity(&status["capacity"]["storage"]) < requested_storage(claim)
        && status.items("/conditions").is_empty();
    if status["phase"] != "Bound" || is_expanding {
        status["capacity"] = volume["spec"]["capacity"].clone();
    }
    status["phase"] = "Bound".into();
    status["accessModes"] = volume["spec"]["accessModes"].clone();
    status
}

pub(in crate::controllers) fn requested_storage(claim: &Value) -> i128 {
    parse_quantity(&claim["spec"]["resources"]["requests"]["storage"])
}

fn capacity(volume: &Value) -> i128 {
    parse_quantity(&volume["spec"]["capacity"]["storage"])
}

fn parse_quantity(quantity_text: &Value) -> i128 {
    quantity_text.as_str().and_then(quantity::parse_quantity_as_nanos).unwrap_or(0)
}

fn class_allows_expansion(cluster: &ControllerClient, claim: &Value) -> bool {
    let class = cluster.get(&STORAGE_CLASSES, "", storage_class_of(claim));
    class.is_some_and(|class| class["allowVolumeExpansion"] == true)
}

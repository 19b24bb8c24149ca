//! Provisions, binds, expands and reclaims PersistentVolumes.
//!
//! Invariants: each PVC gets one volume. A provisioned one is named after the PVC's UID.

use std::{collections::BTreeMap, sync::Arc};

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::binding::{
    NO_PROVISIONER, bind_claim_to_volume, claim_ref, find_mismatch, is_reserved_for,
    matching_volumes,
};
use crate::{
    api::{
        ApiServer, ObjectChange,
        resource::{NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, STORAGE_CLASSES},
    },
    control_plane::volume_node_affinity,
    controllers::{
        client::{ApiResult, ControllerClient},
        object::{Meta, ObjectKey, ensure_object_at, timestamp_to_json},
        queue::{Controller, Requeue},
        scheduler::SELECTED_NODE_ANNOTATION,
        timings::{DelayRange, DelaySampler, Timings},
    },
    object::{STORAGE_CLASS_ANNOTATION, storage_class_of},
};

/// The controller that provisions PersistentVolumes and binds them to PVCs.
pub(crate) struct VolumeBinder {
    provision: DelayRange,
    draw: DelaySampler,
    /// Provisioning operations in progress, by PVC UID.
    pending: BTreeMap<String, PendingProvision>,
    /// Names of deleted PersistentVolumes whose data the control plane has yet to erase.
    deletes: Arc<Mutex<Vec<String>>>,
}

struct PendingProvision {
    ready: Timestamp,
    /// The PVC's `resourceVersion` when provisioning started, used to detect a change during provisioning.
    ///
    /// In real Kubernetes, such a change causes a write conflict, which delays binding until the next periodic resync.
    /// The simulator imitates that delay.
    resource_version: String,
}

const PROVISIONED_BY_ANNOTATION: &str = "pv.kubernetes.io/provisioned-by";

/// Interval between resyncs of all PVCs and volumes (`kube-controller-manager --pvclaimbinder-sync-period`).
const RESYNC_PERIOD_SECONDS: i64 = 15;

fn next_binder_resync_time(now: Timestamp) -> Timestamp {
    let rest = RESYNC_PERIOD_SECONDS - now.as_second().rem_euclid(RESYNC_PERIOD_SECONDS);
    now + SignedDuration::from_secs(rest)
}

impl VolumeBinder {
    /// Creates a binder that appends to `deletes` the names of volumes whose data must be deleted.
    pub(crate) fn new(timings: &Timings, deletes: &Arc<Mutex<Vec<String>>>) -> Self {
        Self {
            provision: timings.provision,
            draw: DelaySampler::new(0x0076_6f6c_756d_6573),
            pending: BTreeMap::new(),
            deletes: Arc::clone(deletes),
        }
    }
}

impl Controller for VolumeBinder {
    fn name(&self) -> &'static str {
        "persistentvolume-controller"
    }

    fn affected(&mut self, change: &ObjectChange, api: &ApiServer) -> Vec<ObjectKey> {
        let object = &change.object;
        if change.is_for_resource(&STORAGE_CLASSES) {
            return unbound_claims(api);
        }
        if change.is_for_resource(&PERSISTENT_VOLUMES) {
            if change.deleted && has_delete_policy(object) && is_provisioned(object) {
                self.deletes.lock().push(object.name().to_owned());
            }
            let mut keys = vec![ObjectKey::from_object(object)];
            keys.extend(key_of_bound_pvc(object));
            if object["spec"]["claimRef"].is_null() {
                keys.extend(unbound_claims(api));
            }
            return keys;
        }
        if !change.is_for_resource(&PERSISTENT_VOLUME_CLAIMS) {
            return Vec::new();
        }
        let mut keys = vec![ObjectKey::from_object(object)];
        if change.deleted {
            self.pending.remove(object.uid());
            let volume = object.text("/spec/volumeName");
            if !volume.is_empty() {
                keys.push(ObjectKey::new("", volume));
            }
        }
        keys
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        if key.namespace.is_empty() {
            return match cluster.get(&PERSISTENT_VOLUMES, "", &key.name) {
                Some(volume) => reclaim_volume(cluster, &volume),
                None => Ok(Requeue::No),
            };
        }
        let Some(claim) = cluster.get_by_key(&PERSISTENT_VOLUME_CLAIMS, key) else {
            return Ok(Requeue::No);
        };
        let volume = claim.text("/spec/volumeName");
        if volume.is_empty() {
            if claim.is_terminating() {
                return Ok(Requeue::No);
            }
            return match volume_to_bind_now(cluster, &claim) {
                Some(volume) => bind_claim_to_volume(cluster, &claim, &volume),
                None => self.provision_volume(cluster, &claim),
            };
        }
        match cluster.get(&PERSISTENT_VOLUMES, "", volume) {
            Some(volume) => bind_named_volume(cluster, &claim, &volume),
            None => mark_claim_lost(cluster, &claim),
        }
    }
}

impl VolumeBinder {
    /// Creates and binds a PVC's volume. With `WaitForFirstConsumer`, first waits for the scheduler to pick a node.
    fn provision_volume(
        &mut self,
        cluster: &mut ControllerClient,
        claim: &Value,
    ) -> ApiResult<Requeue> {
        let class_name = storage_class_of(claim);
        if class_name.is_empty() {
            return assign_default_class(cluster, claim);
        }
        let Some(class) = cluster.get(&STORAGE_CLASSES, "", class_name) else {
            let message = format!("storageclass.storage.k8s.io \"{class_name}\" not found");
            cluster.record_warning(claim, "ProvisioningFailed", &message);
            return Ok(Requeue::No);
        };
        let waits = class["volumeBindingMode"] == "WaitForFirstConsumer";
        if waits && claim.annotation(SELECTED_NODE_ANNOTATION).is_none() {
            let message = "waiting for first consumer to be created before binding";
            cluster.record_event(claim, "WaitForFirstConsumer", message);
            return Ok(Requeue::No);
        }
        if let Some(message) = find_provisioning_obstacle(claim, &class) {
            cluster.record_warning(claim, "ProvisioningFailed", message);
            return Ok(Requeue::No);
        }
        let selected = claim.annotation(SELECTED_NODE_ANNOTATION);
        let node = selected.and_then(|name| cluster.get(&NODES, "", name));
        if selected.is_some() && node.is_none() {
            self.pending.remove(claim.uid());
            return clear_selected_node(cluster, claim);
        }
        let now = cluster.now();
        let Some(pending) = self.pending.get_mut(claim.uid()) else {
            return Ok(self.start_provisioning(cluster, claim, &class));
        };
        if pending.ready > now {
            return Ok(Requeue::At(pending.ready));
        }
        let version = claim.text("/metadata/resourceVersion");
        if pending.resource_version != version {
            pending.ready = next_binder_resync_time(now);
            pending.resource_version = version.to_owned();
            return Ok(Requeue::At(pending.ready));
        }
        self.pending.remove(claim.uid());
        let name = format!("pvc-{}", claim.uid());
        let volume = match cluster.get(&PERSISTENT_VOLUMES, "", &name) {
            Some(volume) => volume,
            None => {
                let mut volume = new_volume(&name, claim, &class);
                let provisioner = class.text("/provisioner");
                let affinity = node.and_then(|node| volume_node_affinity(provisioner, &node));
                if let Some(affinity) = affinity {
                    volume["spec"]["nodeAffinity"] = affinity;
                }
                cluster.create(&PERSISTENT_VOLUMES, volume)?
            }
        };
        let message = format!("Successfully provisioned volume {name}");
        cluster.record_event(claim, "ProvisioningSucceeded", &message);
        bind_claim_to_volume(cluster, claim, &volume)
    }

    fn start_provisioning(
        &mut self,
        cluster: &mut ControllerClient,
        claim: &Value,
        class: &Value,
    ) -> Requeue {
        let message = format!(
            "Waiting for a volume to be created either by the external provisioner '{}' or manually by the system administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered.",
            class.text("/provisioner")
        );
        cluster.record_event(claim, "ExternalProvisioning", &message);
        let ready = cluster.now() + self.draw.sample_delay(self.provision);
        let resource_version = claim.text("/metadata/resourceVersion").to_owned();
        self.pending.insert(claim.uid().to_owned(), PendingProvision { ready, resource_version });
        Requeue::At(ready)
    }
}

fn find_provisioning_obstacle(claim: &Value, class: &Value) -> Option<&'static str> {
    if class["provisioner"] == NO_PROVISIONER {
        return Some("no volume plugin matched name: kubernetes.io/no-provisioner");
    }
    claim["spec"]["selector"].is_object().then_some("claim Selector is not supported")
}

fn bind_named_volume(
    cluster: &mut ControllerClient,
    claim: &Value,
    volume: &Value,
) -> ApiResult<Requeue> {
    let is_first_binding =
        volume["spec"]["claimRef"].is_null() && claim["status"]["phase"] == "Pending";
    let Some(why) = find_mismatch(volume, claim).filter(|_| is_first_binding) else {
        return bind_claim_to_volume(cluster, claim, volume);
    };
    let message = format!("Cannot bind to requested volume {:?}: {why}", volume.name());
    cluster.record_warning(claim, "VolumeMismatch", &message);
    Ok(Requeue::No)
}

fn unbound_claims(api: &ApiServer) -> Vec<ObjectKey> {
    let claims = api.list(&PERSISTENT_VOLUME_CLAIMS, None);
    let unbound = claims.iter().filter(|it| it["status"]["phase"] == "Pending");
    unbound.map(|it| ObjectKey::from_object(it)).collect()
}

/// Prefers the fewest access modes to the smallest size. With `WaitForFirstConsumer`, the scheduler chooses among the volumes
/// that are not reserved.
fn volume_to_bind_now(cluster: &ControllerClient, claim: &Value) -> Option<Arc<Value>> {
    let class = cluster.get(&STORAGE_CLASSES, "", storage_class_of(claim));
    let waits = class.is_some_and(|it| it["volumeBindingMode"] == "WaitForFirstConsumer");
    let volumes = matching_volumes(cluster, claim).into_iter();
    let volumes = volumes.filter(|it| !waits || is_reserved_for(it, claim));
    volumes.min_by_key(|it| (!is_reserved_for(it, claim), it.items("/spec/accessModes").len()))
}

/// Removes the selected-node annotation of a PVC whose node is gone, so the scheduler picks another.
fn clear_selected_node(cluster: &mut ControllerClient, claim: &Value) -> ApiResult<Requeue> {
    let mut free = claim.clone();
    ensure_object_at(&mut free, &["metadata", "annotations"]).remove(SELECTED_NODE_ANNOTATION);
    cluster.update(&PERSISTENT_VOLUME_CLAIMS, free)?;
    Ok(Requeue::No)
}

/// Gives the default StorageClass to a PVC that was created while there was none. Otherwise the PVC stays Pending.
fn assign_default_class(cluster: &mut ControllerClient, claim: &Value) -> ApiResult<Requeue> {
    let is_unset = claim["spec"]["storageClassName"].is_null()
        && claim.annotation(STORAGE_CLASS_ANNOTATION).is_none();
    if let Some(class) = cluster.api().default_storage_class().filter(|_| is_unset) {
        let mut assigned = claim.clone();
        assigned["spec"]["storageClassName"] = class.into();
        cluster.update(&PERSISTENT_VOLUME_CLAIMS, assigned)?;
    } else {
        let message = "no persistent volumes available for this claim and no storage class is set";
        cluster.record_event(claim, "FailedBinding", message);
    }
    Ok(Requeue::No)
}

fn new_volume(name: &str, claim: &Value, class: &Value) -> Value {
    let policy = class["reclaimPolicy"].as_str().unwrap_or("Delete");
    json!({
        "metadata": {
            "name": name,
            "annotations": {PROVISIONED_BY_ANNOTATION: class["provisioner"]},
        },
        "spec": {
            "capacity": {"storage": claim["spec"]["resources"]["requests"]["storage"]},
            "accessModes": claim["spec"]["accessModes"], "volumeMode": "Filesystem",
            "persistentVolumeReclaimPolicy": policy, "storageClassName": class.name(),
            "claimRef": claim_ref(claim),
            "csi": {"driver": class["provisioner"], "volumeHandle": name},
        },
    })
}

fn key_of_bound_pvc(volume: &Value) -> Option<ObjectKey> {
    let reference = volume["spec"]["claimRef"].as_object()?;
    Some(ObjectKey::new(reference.get("namespace")?.as_str()?, reference.get("name")?.as_str()?))
}

fn mark_claim_lost(cluster: &mut ControllerClient, claim: &Value) -> ApiResult<Requeue> {
    if claim.text("/status/phase") != "Bound" {
        return Ok(Requeue::No);
    }
    let mut lost = claim.clone();
    lost["status"]["phase"] = "Lost".into();
    cluster.update_status(&PERSISTENT_VOLUME_CLAIMS, lost)?;
    let message = "Bound claim has lost its PersistentVolume. Data on the volume is lost!";
    cluster.record_warning(claim, "ClaimLost", message);
    Ok(Requeue::No)
}

/// Releases a volume whose PVC is gone, and deletes it if its reclaim policy is `Delete`.
fn reclaim_volume(cluster: &mut ControllerClient, volume: &Value) -> ApiResult<Requeue> {
    let owner = volume.text("/spec/claimRef/uid");
    let Some(key) = key_of_bound_pvc(volume).filter(|_| !owner.is_empty()) else {
        return set_phase(cluster, volume, "Available").map(|_| Requeue::No);
    };
    if cluster.get_by_key(&PERSISTENT_VOLUME_CLAIMS, &key).is_some_and(|it| it.uid() == owner) {
        return Ok(Requeue::No);
    }
    // Only its provisioner can delete a volume. A CSI driver ignores one that was made by hand.
    let fails =
        has_delete_policy(volume) && !is_provisioned(volume) && volume["spec"]["csi"].is_null();
    let volume = set_phase(cluster, volume, if fails { "Failed" } else { "Released" })?;
    if has_delete_policy(&volume) && is_provisioned(&volume) && !volume.is_terminating() {
        cluster.delete(&PERSISTENT_VOLUMES, &volume)?;
    }
    Ok(Requeue::No)
}

fn has_delete_policy(volume: &Value) -> bool {
    volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
}

fn is_provisioned(volume: &Value) -> bool {
    volume.annotation(PROVISIONED_BY_ANNOTATION).is_some()
}

fn set_phase(cluster: &mut ControllerClient, volume: &Value, phase: &str) -> ApiResult<Arc<Value>> {
    let mut changed = volume.clone();
    if volume.text("/status/phase") == phase {
        return Ok(Arc::new(changed));
    }
    changed["status"]["phase"] = phase.into();
    changed["status"]["lastPhaseTransitionTime"] = timestamp_to_json(cluster.now());
    cluster.update_status(&PERSISTENT_VOLUMES, changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_ref_names_a_claim_only_with_both_namespace_and_name() {
        let key = |reference: Value| key_of_bound_pvc(&json!({"spec": {"claimRef": reference}}));
        let complete = json!({"namespace": "shop", "name": "data"});
        assert_eq!(key(complete), Some(ObjectKey::new("shop", "data")));
        assert_eq!(key(json!({"name": "data"})), None);
        assert_eq!(key(json!({"namespace": "shop"})), None);
        assert_eq!(key(Value::Null), None);
    }
}

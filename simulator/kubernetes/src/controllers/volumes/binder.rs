//! Provisions, binds, expands and reclaims PersistentVolumes.
//!
//! Invariants: each PVC gets one volume, named after the PVC's UID.

use std::{collections::BTreeMap, sync::Arc};

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::{
    api::{
        ApiError, ApiServer, Changed, quantity,
        resource::{NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, STORAGE_CLASSES},
    },
    control_plane::node_affinity,
    controllers::{
        cluster::Cluster,
        object::{Key, Meta, object_at},
        queue::{Again, Controller},
        scheduler::SELECTED_NODE,
        timings::{Delay, Draw, Timings},
    },
};

/// The controller that provisions PersistentVolumes and binds them to PVCs.
pub struct Binder {
    provision: Delay,
    draw: Draw,
    /// Provisioning operations in progress, by PVC UID.
    begun: BTreeMap<String, Begun>,
    /// Names of the volumes whose data must be deleted.
    deletes: Arc<Mutex<Vec<String>>>,
}

/// An unfinished provisioning operation for one PVC.
struct Begun {
    /// The time at which provisioning completes.
    ready: Timestamp,
    /// The PVC's `resourceVersion` when it was read. If the PVC changes meanwhile, the binding write conflicts, and the
    /// real controller retries only at its next resync.
    resource_version: String,
}

/// The real controller's `--pvclaimbinder-sync-period`.
const RESYNC_SECONDS: i64 = 15;

/// Returns the time of the next periodic resync of all PVCs.
fn next_resync(now: Timestamp) -> Timestamp {
    let rest = RESYNC_SECONDS - now.as_second().rem_euclid(RESYNC_SECONDS);
    now + SignedDuration::from_secs(rest)
}

impl Binder {
    /// Creates a binder that appends to `deletes` the names of volumes whose data must be deleted.
    pub fn new(timings: &Timings, deletes: &Arc<Mutex<Vec<String>>>) -> Self {
        Self {
            provision: timings.provision,
            draw: Draw::new(0x0076_6f6c_756d_6573),
            begun: BTreeMap::new(),
            deletes: Arc::clone(deletes),
        }
    }
}

impl Controller for Binder {
    fn name(&self) -> &'static str {
        "persistentvolume-controller"
    }

    fn affected(&mut self, change: &Changed, _: &ApiServer) -> Vec<Key> {
        let object = &change.object;
        if change.is_of(&PERSISTENT_VOLUMES) {
            if change.deleted && object.text("/spec/persistentVolumeReclaimPolicy") == "Delete" {
                self.deletes.lock().push(object.name().to_owned());
            }
            let mut keys = vec![Key::of(object)];
            keys.extend(claimant(object));
            return keys;
        }
        if !change.is_of(&PERSISTENT_VOLUME_CLAIMS) {
            return Vec::new();
        }
        let mut keys = vec![Key::of(object)];
        if change.deleted {
            self.begun.remove(object.uid());
            let volume = object.text("/spec/volumeName");
            if !volume.is_empty() {
                keys.push(Key::new("", volume));
            }
        }
        keys
    }

    fn reconcile(&mut self, cluster: &mut Cluster, key: &Key) -> Result<Again, ApiError> {
        if key.namespace.is_empty() {
            return match cluster.get(&PERSISTENT_VOLUMES, "", &key.name) {
                Some(volume) => reclaim(cluster, &volume),
                None => Ok(Again::No),
            };
        }
        let claim = cluster.get(&PERSISTENT_VOLUME_CLAIMS, &key.namespace, &key.name);
        let Some(claim) = claim else {
            return Ok(Again::No);
        };
        let volume = claim.text("/spec/volumeName");
        if volume.is_empty() {
            return if claim.is_terminating() {
                Ok(Again::No)
            } else {
                self.provide(cluster, &claim)
            };
        }
        match cluster.get(&PERSISTENT_VOLUMES, "", volume) {
            Some(volume) => bind(cluster, &claim, &volume),
            None => lose(cluster, &claim),
        }
    }
}

impl Binder {
    /// Provisions and binds a volume for a PVC. With `WaitForFirstConsumer`, waits for a selected node.
    fn provide(&mut self, cluster: &mut Cluster, claim: &Value) -> Result<Again, ApiError> {
        let class_name = class_of(claim);
        let Some(class) = cluster.get(&STORAGE_CLASSES, "", class_name) else {
            let message = format!("storageclass.storage.k8s.io \"{class_name}\" not found");
            cluster.warning(claim, "ProvisioningFailed", &message);
            return Ok(Again::No);
        };
        let waits = class["volumeBindingMode"] == "WaitForFirstConsumer";
        if waits && claim.annotation(SELECTED_NODE).is_none() {
            let message = "waiting for first consumer to be created before binding";
            cluster.event(claim, "WaitForFirstConsumer", message);
            return Ok(Again::No);
        }
        let selected = claim.annotation(SELECTED_NODE);
        let node = selected.and_then(|name| cluster.get(&NODES, "", name));
        if selected.is_some() && node.is_none() {
            self.begun.remove(claim.uid());
            return choose_again(cluster, claim);
        }
        let now = cluster.now();
        let Some(begun) = self.begun.get_mut(claim.uid()) else {
            return Ok(self.begin(cluster, claim, &class));
        };
        if begun.ready > now {
            return Ok(Again::At(begun.ready));
        }
        let version = claim.text("/metadata/resourceVersion");
        if begun.resource_version != version {
            begun.ready = next_resync(now);
            begun.resource_version = version.to_owned();
            return Ok(Again::At(begun.ready));
        }
        self.begun.remove(claim.uid());
        let name = format!("pvc-{}", claim.uid());
        let volume = match cluster.get(&PERSISTENT_VOLUMES, "", &name) {
            Some(volume) => volume,
            None => {
                let mut volume = new_volume(&name, claim, &class);
                let provisioner = class.text("/provisioner");
                let affinity = node.and_then(|node| node_affinity(provisioner, &node));
                if let Some(affinity) = affinity {
                    volume["spec"]["nodeAffinity"] = affinity;
                }
                cluster.create(&PERSISTENT_VOLUMES, volume)?
            }
        };
        let message = format!("Successfully provisioned volume {name}");
        cluster.event(claim, "ProvisioningSucceeded", &message);
        bind(cluster, claim, &volume)
    }
}

impl Binder {
    fn begin(&mut self, cluster: &mut Cluster, claim: &Value, class: &Value) -> Again {
        let message = format!(
            "Waiting for a volume to be created either by the external provisioner '{}' or manually by the system administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered.",
            class.text("/provisioner")
        );
        cluster.event(claim, "ExternalProvisioning", &message);
        let ready = cluster.now() + self.draw.delay(self.provision);
        let resource_version = claim.text("/metadata/resourceVersion").to_owned();
        self.begun.insert(claim.uid().to_owned(), Begun { ready, resource_version });
        Again::At(ready)
    }
}

/// Removes the selected-node annotation of a PVC whose node is gone, so the scheduler picks another.
fn choose_again(cluster: &mut Cluster, claim: &Value) -> Result<Again, ApiError> {
    let mut free = claim.clone();
    object_at(&mut free, &["metadata", "annotations"]).remove(SELECTED_NODE);
    cluster.update(&PERSISTENT_VOLUME_CLAIMS, free)?;
    Ok(Again::No)
}

fn class_of(claim: &Value) -> &str {
    claim["spec"]["storageClassName"].as_str().unwrap_or("standard")
}

fn new_volume(name: &str, claim: &Value, class: &Value) -> Value {
    let policy = class["reclaimPolicy"].as_str().unwrap_or("Delete");
    json!({
        "metadata": {
            "name": name,
            "annotations": {"pv.kubernetes.io/provisioned-by": class["provisioner"]},
        },
        "spec": {
            "capacity": {"storage": claim["spec"]["resources"]["requests"]["storage"]},
            "accessModes": claim["spec"]["accessModes"], "volumeMode": "Filesystem",
            "persistentVolumeReclaimPolicy": policy, "storageClassName": class.name(),
            "claimRef": reference(claim),
            "csi": {"driver": class["provisioner"], "volumeHandle": name},
        },
    })
}

fn reference(claim: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": claim.namespace(),
        "name": claim.name(), "uid": claim.uid(),
    })
}

/// Returns the key of the PVC in a volume's `claimRef`.
fn claimant(volume: &Value) -> Option<Key> {
    let reference = volume["spec"]["claimRef"].as_object()?;
    Some(Key::new(reference["namespace"].as_str()?, reference["name"].as_str()?))
}

/// Binds a PVC to a volume, expands the volume if requested, and updates both statuses.
fn bind(cluster: &mut Cluster, claim: &Value, volume: &Value) -> Result<Again, ApiError> {
    let owner = volume.text("/spec/claimRef/uid");
    if !owner.is_empty() && owner != claim.uid() {
        let message = format!("volume {:?} already bound to a different claim.", volume.name());
        cluster.warning(claim, "FailedBinding", &message);
        return Ok(Again::No);
    }
    let mut volume = volume.clone();
    if owner.is_empty() {
        volume["spec"]["claimRef"] = reference(claim);
        volume = (*cluster.update(&PERSISTENT_VOLUMES, volume)?).clone();
    }
    let mut bound = claim.clone();
    let asked = claim["spec"]["resources"]["requests"]["storage"].clone();
    let grown = amount(&asked) > amount(&volume["spec"]["capacity"]["storage"]);
    if grown && can_grow(cluster, claim) {
        volume["spec"]["capacity"]["storage"] = asked;
        volume = (*cluster.update(&PERSISTENT_VOLUMES, volume)?).clone();
    }
    if volume.text("/status/phase") != "Bound" {
        volume["status"]["phase"] = "Bound".into();
        volume = (*cluster.update_status(&PERSISTENT_VOLUMES, volume)?).clone();
    }
    if claim.text("/spec/volumeName").is_empty() {
        bound["spec"]["volumeName"] = volume.name().into();
        let annotations = object_at(&mut bound, &["metadata", "annotations"]);
        annotations.insert("pv.kubernetes.io/bind-completed".into(), "yes".into());
        annotations.insert("pv.kubernetes.io/bound-by-controller".into(), "yes".into());
        bound = (*cluster.update(&PERSISTENT_VOLUME_CLAIMS, bound)?).clone();
    }
    let status = json!({
        "phase": "Bound", "accessModes": volume["spec"]["accessModes"],
        "capacity": volume["spec"]["capacity"],
    });
    if bound["status"] != status {
        bound["status"] = status;
        cluster.update_status(&PERSISTENT_VOLUME_CLAIMS, bound)?;
    }
    Ok(Again::No)
}

fn amount(quantity_text: &Value) -> i128 {
    quantity_text.as_str().and_then(quantity::nanos).unwrap_or(0)
}

fn can_grow(cluster: &Cluster, claim: &Value) -> bool {
    let class = cluster.get(&STORAGE_CLASSES, "", class_of(claim));
    class.is_some_and(|class| class["allowVolumeExpansion"] == true)
}

/// Marks a bound PVC as `Lost` after its volume has been deleted.
fn lose(cluster: &mut Cluster, claim: &Value) -> Result<Again, ApiError> {
    let was_bound = claim.text("/status/phase") == "Bound";
    if !was_bound {
        return Ok(Again::No);
    }
    let mut lost = claim.clone();
    lost["status"]["phase"] = "Lost".into();
    cluster.update_status(&PERSISTENT_VOLUME_CLAIMS, lost)?;
    let message = "Bound claim has lost its PersistentVolume. Data on the volume is lost!";
    cluster.warning(claim, "ClaimLost", message);
    Ok(Again::No)
}

/// Releases a volume whose PVC is gone, and deletes it if its reclaim policy is `Delete`.
fn reclaim(cluster: &mut Cluster, volume: &Value) -> Result<Again, ApiError> {
    let Some(key) = claimant(volume) else {
        return set_phase(cluster, volume, "Available").map(|_| Again::No);
    };
    let claim = cluster.get(&PERSISTENT_VOLUME_CLAIMS, &key.namespace, &key.name);
    let owner = volume.text("/spec/claimRef/uid");
    if owner.is_empty() || claim.is_some_and(|claim| claim.uid() == owner) {
        return Ok(Again::No);
    }
    let volume = set_phase(cluster, volume, "Released")?;
    let delete = volume.text("/spec/persistentVolumeReclaimPolicy") == "Delete";
    if delete && !volume.is_terminating() {
        cluster.delete(&PERSISTENT_VOLUMES, &volume)?;
    }
    Ok(Again::No)
}

fn set_phase(cluster: &mut Cluster, volume: &Value, phase: &str) -> Result<Arc<Value>, ApiError> {
    let mut changed = volume.clone();
    if volume.text("/status/phase") == phase {
        return Ok(Arc::new(changed));
    }
    changed["status"]["phase"] = phase.into();
    cluster.update_status(&PERSISTENT_VOLUMES, changed)
}

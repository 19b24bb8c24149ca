//! Manages the `kubernetes.io/pvc-protection` and `kubernetes.io/pv-protection` finalizers.
//!
//! Invariants: deleting a PVC does not complete while a pod uses it. Only pods that are scheduled and have not finished
//! count. Deleting a bound PersistentVolume does not complete until its PVC is gone.

use serde_json::Value;

use crate::{
    api::{
        ApiServer, ObjectChange, Resource,
        resource::{PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS},
    },
    controllers::{
        client::{ApiResult, ControllerClient},
        object::{Meta, ObjectKey, add_finalizer, remove_finalizer},
        pods,
        queue::{Controller, Requeue},
    },
};

const PVC_FINALIZER: &str = "kubernetes.io/pvc-protection";
const PV_FINALIZER: &str = "kubernetes.io/pv-protection";

#[derive(Debug, Default)]
pub(crate) struct VolumeProtectionController;

impl Controller for VolumeProtectionController {
    fn name(&self) -> &'static str {
        "pvc-protection-controller"
    }

    fn affected(&mut self, change: &ObjectChange, _: &ApiServer) -> Vec<ObjectKey> {
        let object = &change.object;
        let stored = change.is_for_resource(&PERSISTENT_VOLUME_CLAIMS)
            || change.is_for_resource(&PERSISTENT_VOLUMES);
        if stored && !change.deleted {
            return vec![ObjectKey::from_object(object)];
        }
        if change.is_for_resource(&PODS) && (change.deleted || pods::is_finished(object)) {
            let claims = pods::claim_names(object);
            return claims.map(|name| ObjectKey::new(object.namespace(), name)).collect();
        }
        Vec::new()
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        let volume = key.namespace.is_empty();
        let (resource, finalizer): (&Resource, &str) = if volume {
            (&PERSISTENT_VOLUMES, PV_FINALIZER)
        } else {
            (&PERSISTENT_VOLUME_CLAIMS, PVC_FINALIZER)
        };
        let Some(object) = cluster.get_by_key(resource, key) else { return Ok(Requeue::No) };
        let protected = object.has_finalizer(finalizer);
        let mut changed = (*object).clone();
        match (object.is_terminating(), protected) {
            (false, false) => add_finalizer(&mut changed, finalizer),
            (true, true) if !is_in_use(cluster, &object, volume) => {
                remove_finalizer(&mut changed, finalizer);
            }
            _ => return Ok(Requeue::No),
        }
        cluster.update(resource, changed)?;
        Ok(Requeue::No)
    }
}

fn is_in_use(cluster: &ControllerClient, object: &Value, is_persistent_volume: bool) -> bool {
    if is_persistent_volume {
        return object.text("/status/phase") == "Bound";
    }
    cluster.list(&PODS, Some(object.namespace())).iter().any(|pod| {
        pods::node_name(pod).is_some()
            && !pods::is_finished(pod)
            && pods::claim_names(pod).any(|claim| claim == object.name())
    })
}

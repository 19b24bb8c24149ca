//! Finds the volumes of a simulated pod.

use serde_json::Value;
use simulator::{
    kubernetes::api::resource::{PERSISTENT_VOLUME_CLAIMS, PODS},
    world::World as Kubernetes,
};

use super::NAMESPACE;

/// Returns the names of the PersistentVolumes behind a pod's PVCs.
pub(super) fn pod_volume_names(world: &Kubernetes, pod: &str) -> Vec<String> {
    world.with_api(|api| {
        let pod = api.get(&PODS, NAMESPACE, pod);
        let volumes = pod.and_then(|pod| pod.pointer("/spec/volumes").cloned());
        let volumes = volumes.as_ref().and_then(Value::as_array).cloned();
        let claims = volumes.unwrap_or_default().into_iter().filter_map(|volume| {
            let name = volume.pointer("/persistentVolumeClaim/claimName")?.as_str()?.to_owned();
            let claim = api.get(&PERSISTENT_VOLUME_CLAIMS, NAMESPACE, &name)?;
            Some(claim.pointer("/spec/volumeName")?.as_str()?.to_owned())
        });
        claims.collect()
    })
}

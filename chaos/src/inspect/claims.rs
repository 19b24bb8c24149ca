//! Deletes the PVCs that a pod mounts.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{Api, Client, api::DeleteParams};

use super::{ignore_not_found_or_conflict, kubernetes_error};
use crate::world::WorldResult;

/// Deletes the PVCs that a pod mounts and returns their names. They stay in `Terminating` until no pod uses them.
pub async fn delete_pvcs_of_pod(kube: Client, ns: &str, pod: &str) -> WorldResult<Vec<String>> {
    let pods: Api<Pod> = Api::namespaced(kube.clone(), ns);
    let found = pods.get_opt(pod).await;
    let found = found.map_err(|error| kubernetes_error(&format!("read pod {pod}"), error))?;
    let volumes = found.and_then(|pod| pod.spec?.volumes).unwrap_or_default();
    let claimed = volumes.into_iter().filter_map(|it| it.persistent_volume_claim);
    let names: Vec<String> = claimed.map(|claim| claim.claim_name).collect();
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(kube, ns);
    for name in &names {
        let deleted = claims.delete(name, &DeleteParams::default()).await;
        ignore_not_found_or_conflict(deleted.map(drop))
            .map_err(|error| kubernetes_error(&format!("delete PVC {name}"), error))?;
    }
    Ok(names)
}

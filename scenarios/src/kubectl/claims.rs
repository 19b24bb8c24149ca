//! Deletes the PVCs that a pod mounts.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{Api, Client, api::DeleteParams};

use super::{failed, unless_gone};
use crate::world::WorldFailed;

/// Deletes the PVCs that a pod mounts and returns their names. They stay in `Terminating` until no pod uses them.
pub(crate) async fn delete(kube: Client, ns: &str, pod: &str) -> Result<Vec<String>, WorldFailed> {
    let pods: Api<Pod> = Api::namespaced(kube.clone(), ns);
    let found = pods.get_opt(pod).await;
    let found = found.map_err(|error| failed(&format!("read pod {pod}"), error))?;
    let volumes = found.and_then(|pod| pod.spec?.volumes).unwrap_or_default();
    let claimed = volumes.into_iter().filter_map(|it| it.persistent_volume_claim);
    let names: Vec<String> = claimed.map(|claim| claim.claim_name).collect();
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(kube, ns);
    for name in &names {
        let deleted = claims.delete(name, &DeleteParams::default()).await;
        unless_gone(deleted.map(drop))
            .map_err(|error| failed(&format!("delete PVC {name}"), error))?;
    }
    Ok(names)
}

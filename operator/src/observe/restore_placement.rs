//! Finds out whether the pod of an in-place restore will find a node, before the members stop to make room for it.
//!
//! The check ignores the resource requests of other pods and inter-pod affinity, because most of those pods are the members.

use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, PodSpec};
use kube::{Api, Client};

use super::{
    Observed, nodes::list_suitable_nodes, scheduling::suits_pod,
    volume_topology::node_affinity_terms,
};
use crate::{cluster::identity::ClusterIdentity, k8s::lookup::find_by_name};

/// Returns why a restore pod with this `spec` could not run after the members have stopped.
///
/// # Errors
/// Fails if a PVC, volume or node cannot be read.
pub(crate) async fn why_restore_pod_has_no_node(
    kube: &Client,
    identity: &ClusterIdentity,
    spec: PodSpec,
    observed: &Observed,
) -> kube::Result<Option<String>> {
    let claims = Api::<PersistentVolumeClaim>::namespaced(kube.clone(), &identity.namespace);
    let (own, mut needs) = (identity.pvc_name(0), Vec::new());
    let mounted =
        spec.volumes.iter().flatten().filter_map(|it| it.persistent_volume_claim.as_ref());
    for name in mounted.map(|it| &it.claim_name) {
        let volume = match find_by_name(&claims, name).await? {
            // The restore creates that PVC, or replaces its volume.
            _ if *name == own
                && (observed.is_backup_volume_elsewhere || !observed.is_pvc_intact(0)) =>
            {
                None
            }
            Some(claim) => claim.spec.and_then(|it| it.volume_name),
            None => return Ok(Some(format!("the restore pod needs PVC {name}, which is missing"))),
        };
        if let Some(volume) = volume {
            let volume = find_by_name(&Api::<PersistentVolume>::all(kube.clone()), &volume).await?;
            needs.extend(volume.map(|it| (name.clone(), node_affinity_terms(it))));
        }
    }
    let nodes = Api::<Node>::all(kube.clone());
    let (names, volumes): (Vec<String>, Vec<_>) = needs.into_iter().unzip();
    if let Some(name) = observed.pods.get(&0).and_then(|pod| pod.node.as_ref())
        && let Some(node) = find_by_name(&nodes, name).await?
    {
        let mut conditions = node.status.iter().flat_map(|it| it.conditions.iter().flatten());
        if !conditions.any(|it| it.type_ == "Ready" && it.status == "True") {
            return Ok(Some(format!(
                "node {name} is not Ready, so pod {} could not stop and release its volume. Bring \
                 the node back, or request the restore again once that member has been replaced",
                identity.member_name(0)
            )));
        }
        if suits_pod(&node, &spec, &volumes) {
            return Ok(None);
        }
    }
    let suitable = list_suitable_nodes(kube, &spec, &volumes, 0).await?;
    Ok(suitable.map(|_| {
        format!(
            "no node both accepts the restore pod and can mount its volumes ({}). Uncordon or add \
             such a node, or change spec.podTemplate",
            names.join(", ")
        )
    }))
}

//! One-off faults of member pods, their processes and their data. Recovery is left to Kubernetes and the operator.
//!
//! Pods are deleted with a UID precondition, and a pod that is already gone is not an error.

use chaos::fault::Damage;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{
    Api, Client, Error,
    api::{DeleteParams, EvictParams, Patch, PatchParams, Preconditions},
};
use serde_json::json;
use simulator::etcd::Disk;

use super::{Row, USUAL, at_once};
use crate::{
    kubectl::{claims, failed, unless_gone},
    world::{Done, NAMESPACE, Strike, WorldFailed},
};

pub(super) static ROWS: &[Row] = &[
    Row {
        words: "kill <member>",
        cause: "a crash of the process, or the kernel's out-of-memory killer",
        begin: |it| it.world.kill(it),
        ..USUAL
    },
    Row {
        words: "delete the pod of <member>",
        cause: "a person or a controller that deletes a pod",
        begin: |it| Box::pin(delete_pod(it)),
        ..USUAL
    },
    Row {
        words: "delete the pod and the volume of <member>",
        cause: "a person who resets a member, or a local disk that is replaced",
        destroys_data: true,
        // Delete the PVCs first, so that they disappear as soon as the pod releases them.
        begin: |it| {
            Box::pin(async move {
                delete_claims(it).await?;
                delete_pod(it).await
            })
        },
        ..USUAL
    },
    // The PVC stays in Terminating while the pod uses it.
    Row {
        words: "delete the volume claim of <member>",
        cause: "`kubectl delete pvc` on a PVC that is in use: the deletion hangs with no visible \
             effect",
        odds: 0.15,
        destroys_data: true,
        begin: |it| Box::pin(async move { delete_claims(it).await.map(drop) }),
        ..USUAL
    },
    // Removes the PVC's protection finalizer, so it disappears while the pod keeps running.
    Row {
        words: "force-delete the volume claim of <member>",
        cause: "a user removes the finalizer from a PVC that is stuck in Terminating",
        odds: 0.15,
        destroys_data: true,
        begin: |it| Box::pin(force_delete_claims(it)),
        ..USUAL
    },
    Row {
        words: "evict the pod of <member>",
        cause: "a node drain, or an autoscaler that removes the node",
        begin: |it| Box::pin(evict(it.world.kube(), &it.namespace, &it.victim.pod)),
        ..USUAL
    },
    Row {
        words: "lose the data of <member>",
        cause: "a local disk that comes back empty",
        destroys_data: true,
        begin: |it| Box::pin(damage(it, Disk::erase)),
        ..USUAL
    },
    // The write-ahead log fails its checksum.
    Row {
        words: "corrupt the data of <member>",
        cause: "a disk that acknowledges writes it did not persist, or a torn write",
        destroys_data: true,
        begin: |it| Box::pin(damage(it, Disk::corrupt)),
        ..USUAL
    },
    // Corrupts data that no client reads, while the process keeps running. By default, etcd's corruption check runs
    // after an hour at the earliest, when a scripted scenario is already over.
    Row {
        words: "flip a bit in the database of <member>",
        cause: "silent corruption of a page in memory or on disk",
        odds: 0.0,
        destroys_data: true,
        damage: Some(Damage::Database),
        can_hit: |world, _, victim| {
            world.pods().is_none_or(|pods| pods.runtime.glance(&victim.uid).is_some())
        },
        begin: |it| at_once(flip_a_bit(it)),
        ..USUAL
    },
];

async fn delete_pod(it: &Strike) -> Done {
    let (pods, victim): (Api<Pod>, _) =
        (Api::namespaced(it.world.kube(), &it.namespace), &it.victim);
    let uid = Some(victim.uid.clone());
    let only_this = DeleteParams {
        preconditions: Some(Preconditions { uid, resource_version: None }),
        ..DeleteParams::default()
    };
    let deleted = pods.delete(&victim.pod, &only_this).await.map(drop);
    unless_gone(deleted).map_err(|error| failed(&format!("delete pod {}", victim.pod), error))
}

async fn delete_claims(it: &Strike) -> Result<Vec<String>, WorldFailed> {
    claims::delete(it.world.kube(), &it.namespace, &it.victim.pod).await
}

async fn force_delete_claims(it: &Strike) -> Done {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(it.world.kube(), &it.namespace);
    let unprotected = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    for name in delete_claims(it).await? {
        let params = PatchParams::default();
        let patched = claims.patch(&name, &params, &unprotected).await;
        let doing = format!("remove the finalizers from PVC {name}");
        unless_gone(patched.map(drop)).map_err(|error| failed(&doing, error))?;
    }
    Ok(())
}

/// Evicts a pod. A rejection by a PodDisruptionBudget is not an error.
pub(super) async fn evict(kube: Client, namespace: &str, pod: &str) -> Done {
    let pods: Api<Pod> = Api::namespaced(kube, namespace);
    let evicted = pods.evict(pod, &EvictParams::default()).await.map(drop);
    match unless_gone(evicted) {
        Err(Error::Api(status)) if status.code == 429 => Ok(()),
        other => other.map_err(|error| failed(&format!("evict pod {pod}"), error)),
    }
}

/// Applies `how` to the victim's disks, then kills its process.
async fn damage(it: &Strike, how: fn(&Disk)) -> Done {
    it.pods()?.disks(&it.victim).iter().for_each(how);
    it.world.kill(it).await
}

fn flip_a_bit(it: &Strike) -> Done {
    let is_done = it.pods()?.runtime.damage_database(NAMESPACE, &it.victim.pod);
    let why = "the pod has no running member whose database could be corrupted";
    is_done.then_some(()).ok_or_else(|| WorldFailed::Etcd(why.to_owned()))
}

//! One-off faults of member pods, their processes and their data. Recovery is left to Kubernetes and the operator.
//!
//! Pods are deleted with a UID precondition, and a pod that is already gone leaves the fault without effect.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{
    Api, Client, Error,
    api::{DeleteParams, EvictParams, Patch, PatchParams, Preconditions},
};
use serde_json::json;

use super::{DEFAULT_FAULT_DEFINITION, FaultDefinition, bit_flip, ready_future};
use crate::{
    inspect::{claims, ignore_not_found_or_conflict, kubernetes_error},
    targeting::FaultDamageKind,
    world::{Ability, ActiveFault, FaultState, VolumeDamage, WorldOperationError, WorldResult},
};

pub(super) static FAULTS: &[FaultDefinition] = &[
    FaultDefinition {
        name: "kill",
        syntax: "kill <member>",
        cause: "kills the member's etcd process, as in a crash",
        needs: &[Ability::KillMember],
        inject: |it| it.world.kill(it),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "delete the pod of",
        syntax: "delete the pod of <member>",
        cause: "deletes the member's pod, as a user or a controller might. The PVC is kept",
        inject: |it| Box::pin(delete_pod(it)),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "delete the pod and the volume of",
        syntax: "delete the pod and the PVC of <member>",
        cause: "deletes the pod and its PVC, so the member loses its data. This simulates a \
                manual reset of the member or the replacement of a local disk",
        destroys_data: true,
        inject: |it| Box::pin(delete_pod_and_pvcs(it)),
        ..DEFAULT_FAULT_DEFINITION
    },
    // The PVC stays in Terminating while the pod uses it.
    FaultDefinition {
        name: "delete the volume claim of",
        syntax: "delete the PVC of <member>",
        cause: "deletes the PVC while it is in use, like `kubectl delete pvc`. The PVC stays in \
                Terminating, and the pod keeps running",
        probability: 0.15,
        destroys_data: true,
        inject: |it| Box::pin(async move { delete_victim_pvcs(it).await.map(drop) }),
        ..DEFAULT_FAULT_DEFINITION
    },
    // Removes the PVC's protection finalizer, so it disappears while the pod keeps running.
    FaultDefinition {
        name: "force-delete the volume claim of",
        syntax: "force-delete the PVC of <member>",
        cause: "deletes the PVC and removes its finalizers, as a user might when a PVC is stuck \
                in Terminating. The PVC disappears, and the pod keeps running",
        probability: 0.15,
        destroys_data: true,
        inject: |it| Box::pin(force_delete_claims(it)),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "evict the pod of",
        syntax: "evict the pod of <member>",
        cause: "requests the pod's eviction, as a node drain or an autoscaler would. A \
                PodDisruptionBudget may reject the request",
        inject: |it| Box::pin(evict_pod(it.world.kube(), &it.namespace, &it.victim.pod)),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "lose the data of",
        syntax: "wipe the data of <member>",
        cause: "erases the member's disk and kills etcd, as when a local disk comes back empty \
                after a restart",
        needs: &[Ability::DamageVolumes, Ability::KillMember],
        destroys_data: true,
        inject: |it| Box::pin(damage_volumes_and_kill(it, VolumeDamage::Wipe)),
        ..DEFAULT_FAULT_DEFINITION
    },
    // The write-ahead log fails its checksum.
    FaultDefinition {
        name: "corrupt the data of",
        syntax: "corrupt the data of <member>",
        cause: "corrupts the member's write-ahead log and kills etcd. This simulates a torn \
                write, or a disk that acknowledges writes without persisting them",
        needs: &[Ability::DamageVolumes, Ability::KillMember],
        destroys_data: true,
        inject: |it| Box::pin(damage_volumes_and_kill(it, VolumeDamage::CorruptLogs)),
        ..DEFAULT_FAULT_DEFINITION
    },
    // Corrupts data that no client reads, while the process keeps running. By default, etcd's corruption check runs
    // after an hour at the earliest, when a scripted scenario is already over.
    FaultDefinition {
        name: "flip a bit in the database of",
        syntax: "flip a bit in the database of <member>",
        cause: "silently corrupts the member's database while etcd keeps running, as faulty \
                memory or a faulty disk would",
        needs: &[Ability::InspectVolumes, Ability::DamageVolumes],
        probability: 0.0,
        destroys_data: true,
        damage: Some(FaultDamageKind::Database),
        can_hit: |world, _, victim| {
            world.pod_access().is_none_or(|it| it.containers.running_member(&victim.uid).is_some())
        },
        inject: |it| Box::pin(bit_flip::flip_database_bit(it)),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "OOM-kill",
        syntax: "OOM-kill <member>",
        cause: "kills the member's etcd process and reports its container as `OOMKilled`, as \
                when the container exceeds its memory limit",
        needs: &[Ability::OomKill],
        is_drawn: false,
        inject: |it| ready_future(oom_kill(it)),
        ..DEFAULT_FAULT_DEFINITION
    },
];

fn oom_kill(fault: &ActiveFault) -> WorldResult {
    let containers = &fault.pod_access()?.containers;
    match containers.running_container(&fault.victim.pod) {
        Some(_) => containers.oom_kill(&fault.victim.pod),
        None => fault.set_state(FaultState::NoEffect),
    }
    Ok(())
}

async fn delete_pod(fault: &ActiveFault) -> WorldResult {
    let pods: Api<Pod> = Api::namespaced(fault.world.kube(), &fault.namespace);
    let victim = &fault.victim;
    let same_uid = Preconditions { uid: Some(victim.uid.clone()), resource_version: None };
    let only_this = DeleteParams::default().preconditions(same_uid);
    let deleted = pods.delete(&victim.pod, &only_this).await.map(drop);
    if deleted.is_err() {
        fault.set_state(FaultState::NoEffect);
    }
    ignore_not_found_or_conflict(deleted)
        .map_err(|error| kubernetes_error(&format!("delete pod {}", victim.pod), error))
}

async fn delete_victim_pvcs(fault: &ActiveFault) -> Result<Vec<String>, WorldOperationError> {
    let deleted =
        claims::delete_pvcs_of_pod(fault.world.kube(), &fault.namespace, &fault.victim.pod).await?;
    if deleted.is_empty() {
        fault.set_state(FaultState::NoEffect);
    }
    Ok(deleted)
}

async fn delete_pod_and_pvcs(fault: &ActiveFault) -> WorldResult {
    // Delete the PVCs first, so that they disappear as soon as the pod releases them.
    let had_pvcs = !delete_victim_pvcs(fault).await?.is_empty();
    // A pod without a PVC loses its data with the deletion, so either step is an effect.
    fault.set_state(FaultState::InEffect);
    delete_pod(fault).await?;
    if had_pvcs {
        fault.set_state(FaultState::InEffect);
    }
    Ok(())
}

async fn force_delete_claims(fault: &ActiveFault) -> WorldResult {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(fault.world.kube(), &fault.namespace);
    let unprotected = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    for name in delete_victim_pvcs(fault).await? {
        let patched = claims.patch(&name, &PatchParams::default(), &unprotected).await;
        let doing = format!("remove the finalizers from PVC {name}");
        ignore_not_found_or_conflict(patched.map(drop))
            .map_err(|error| kubernetes_error(&doing, error))?;
    }
    Ok(())
}

/// Evicts a pod. A rejection by a PodDisruptionBudget is not an error.
pub(super) async fn evict_pod(kube: Client, namespace: &str, pod: &str) -> WorldResult {
    let pods: Api<Pod> = Api::namespaced(kube, namespace);
    let evicted = pods.evict(pod, &EvictParams::default()).await.map(drop);
    match ignore_not_found_or_conflict(evicted) {
        Err(Error::Api(status)) if status.code == 429 => Ok(()),
        other => other.map_err(|error| kubernetes_error(&format!("evict pod {pod}"), error)),
    }
}

async fn damage_volumes_and_kill(fault: &ActiveFault, damage: VolumeDamage) -> WorldResult {
    fault.world.damage_volumes(fault, damage).await?;
    kill_if_running(fault).await
}

/// Kills the member as a step of a fault that also has an effect if no process is running.
pub(super) async fn kill_if_running(fault: &ActiveFault) -> WorldResult {
    fault.world.kill(&fault.part(&fault.victim)).await
}

//! Creates a new cluster's PVCs and the seed pods that initialize their data directories. Later deletes those pods.

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::{
    Executor, WriteFailed, new_write_error,
    write::{ObservedVersion, delete_with_grace_period},
};
use crate::{
    observe::Observed,
    plan::{EmptyClusterBootstrapStep, SeedPodDeletionMode},
    resources::{
        FIELD_MANAGER,
        seed_pod::{
            InitialCluster, SPEC_AT_PVC_CREATION_ANNOTATION, cluster_size_with_template_hash,
            patch_to_limit_initial_size, render_seed_pod, seed_pod_name,
        },
        stateful_set::claim_with_owner_reference,
    },
};

/// Grace period for deleting a seed pod, which initializes a member's volume. It is not 0, because kubelet 1.34 without
/// `cgroupsPerQOS` can panic when a pod that has just started is force-deleted.
const SEED_POD_GRACE_PERIOD_SECS: u32 = 1;

impl Executor<'_> {
    pub(crate) async fn execute_seed_pod_step(
        &self,
        step: &EmptyClusterBootstrapStep,
        observed: &Observed,
    ) -> Result<(), WriteFailed> {
        match step {
            EmptyClusterBootstrapStep::Create { cluster, ordinals } => {
                // A stale cache may show a cluster as new that already serves, so the API server confirms that it has
                // no ID.
                if self.is_spec_current().await?
                    && self.is_observed_restore_state_current(observed).await?
                {
                    // In order of their ordinals, so that the scheduler places them as it would place the members.
                    for ordinal in ordinals {
                        self.create_seed_pvc_or_pod(cluster, *ordinal, observed).await?;
                    }
                }
                Ok(())
            }
            EmptyClusterBootstrapStep::Resync { ordinal } => {
                let Some(seed) = observed.seeds.get(ordinal) else { return Ok(()) };
                let name = seed_pod_name(&self.desired.identity, *ordinal);
                let seen = ObservedVersion::new(&seed.pod.uid, Some(&seed.pod.revision));
                self.trigger_kubelet_pod_sync(name, seen).await.map(drop)
            }
            EmptyClusterBootstrapStep::Limit { members } => {
                let Some(claim) = observed.claims.get(&0) else { return Ok(()) };
                let (uid, version) = (&claim.uid, &claim.revision);
                let change = patch_to_limit_initial_size(self.desired, uid, version, *members);
                self.patch_member_pvc(0, change).await.map(drop)
            }
            EmptyClusterBootstrapStep::Delete { pods, how } => {
                let deletions =
                    pods.iter().map(|(ordinal, uid)| self.delete_seed_pod(*ordinal, uid, *how));
                try_join_all(deletions).await.map(drop)
            }
            // The status update records the cluster ID, so there is nothing to do here.
            EmptyClusterBootstrapStep::Record { .. } => Ok(()),
        }
    }

    /// Takes the next step in preparing a new member's volume. First creates the PVC. Once the PVC is in the cache, a
    /// later call creates the seed pod, which initializes the data directory.
    async fn create_seed_pvc_or_pod(
        &self,
        cluster: &InitialCluster,
        ordinal: u32,
        observed: &Observed,
    ) -> Result<(), WriteFailed> {
        let (desired, name) = (self.desired, self.desired.identity.pvc_name(ordinal));
        match observed.claims.get(&ordinal) {
            None => {
                let mut claim =
                    claim_with_owner_reference(desired, name.clone(), &desired.storage_size);
                claim["metadata"]["annotations"][SPEC_AT_PVC_CREATION_ANNOTATION] =
                    json!(cluster_size_with_template_hash(desired));
                self.create_object_if_missing::<PersistentVolumeClaim>(name, claim).await.map(drop)
            }
            Some(claim) => {
                let pod = render_seed_pod(desired, cluster, ordinal, &claim.uid);
                let name = seed_pod_name(&desired.identity, ordinal);
                self.create_object_if_missing::<Pod>(name, pod).await.map(drop)
            }
        }
    }

    /// Deletes a seed pod (the pod that initializes a new member's data directory), without waiting for it to stop.
    ///
    /// It is safe to start the member meanwhile: the seed pod serves no clients, and etcd waits for the lock on the
    /// database file.
    async fn delete_seed_pod(
        &self,
        ordinal: u32,
        uid: &str,
        mode: SeedPodDeletionMode,
    ) -> Result<(), WriteFailed> {
        let (pods, name) =
            (self.namespaced_api::<Pod>(), seed_pod_name(&self.desired.identity, ordinal));
        let (object, request) = (format!("deletion of {name}"), json!([uid, mode as u8]));
        // Rate-limited to once every few seconds: a stale cache may still show the pod, or the API server may reject
        // each attempt.
        if self.memory.is_already_applied(self.cluster, &object, &request, None) {
            return Ok(());
        }
        self.memory.record_applied_object(self.cluster, object, &request, None);
        let grace =
            if mode == SeedPodDeletionMode::Forced { 0 } else { SEED_POD_GRACE_PERIOD_SECS };
        let mut done =
            delete_with_grace_period(&pods, &name, Some(uid.to_owned()), Some(grace)).await;
        if done.is_ok() && mode == SeedPodDeletionMode::ForMembers {
            let patch = Patch::Merge(json!({"metadata": {"uid": uid, "labels": null}}));
            done = pods.patch(&name, &PatchParams::apply(FIELD_MANAGER), &patch).await.map(drop);
        }
        match done {
            // The pod is gone, or has been replaced by another of the same name.
            Err(kube::Error::Api(answer)) if [404, 409].contains(&answer.code) => Ok(()),
            done => done.map_err(|source| new_write_error("delete", "Pod", name, source)),
        }
    }
}

//! Creates a new cluster's PVCs and the seed pods that initialize their data directories. Later deletes those pods.

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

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
            INITIAL_MEMBER_LIMIT_ANNOTATION, InitialCluster, SPEC_AT_PVC_CREATION_ANNOTATION,
            cluster_size_with_template_hash, patch_to_limit_initial_size,
            patch_to_remove_member_labels, render_seed_pod, seed_pod_name,
        },
        stateful_set::claim_with_owner_reference,
    },
};

/// Grace period for deleting a seed pod, which initializes a member's volume. It is not 0, because kubelet 1.34 without
/// `cgroupsPerQOS` panics if a pod is removed during a sync. It forgets the pod's resources, takes that for a resize, and
/// dereferences the missing cgroup (Kubernetes issue 137993). The kubelet no longer syncs a pod that it is stopping.
const SEED_POD_GRACE_PERIOD_SECS: u32 = 1;

impl Executor<'_> {
    pub(crate) async fn execute_seed_pod_step(
        &self,
        step: &EmptyClusterBootstrapStep,
        observed: &Observed,
    ) -> Result<(), WriteFailed> {
        match step {
            EmptyClusterBootstrapStep::Create { cluster, ordinals } => {
                if self.is_bootstrap_still_pending(observed).await? {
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
            EmptyClusterBootstrapStep::Limit { annotation, kept, .. } => {
                for (ordinal, claim) in observed.claims.iter().filter(|(it, _)| kept.contains(it)) {
                    let change =
                        patch_to_limit_initial_size(&claim.uid, &claim.revision, annotation);
                    if self.patch_member_pvc(*ordinal, change).await?.is_err() {
                        break;
                    }
                }
                Ok(())
            }
            EmptyClusterBootstrapStep::DeleteClaims { ordinals } => {
                self.delete_bootstrap_pvcs(ordinals, observed).await
            }
            EmptyClusterBootstrapStep::Release { pods } => {
                let releases =
                    pods.iter().map(|(ordinal, uid)| self.release_seed_pod(*ordinal, uid));
                try_join_all(releases).await.map(drop)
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

    /// A stale cache may show a cluster as new that already serves, so the API server confirms that it has no ID.
    async fn is_bootstrap_still_pending(&self, observed: &Observed) -> Result<bool, WriteFailed> {
        Ok(self.is_spec_current().await?
            && self.is_observed_restore_state_current(observed).await?)
    }

    async fn delete_bootstrap_pvcs(
        &self,
        ordinals: &[u32],
        observed: &Observed,
    ) -> Result<(), WriteFailed> {
        if !self.is_bootstrap_still_pending(observed).await? {
            return Ok(());
        }
        let claims = observed.claims.iter().filter(|(it, _)| ordinals.contains(it));
        let deletions = claims.map(|(ordinal, claim)| {
            let seen = ObservedVersion::new(&claim.uid, Some(&claim.revision));
            self.delete_member_pvc(*ordinal, seen, observed)
        });
        try_join_all(deletions).await.map(drop)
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
                if let Some(limit) = &cluster.limit {
                    claim["metadata"]["annotations"][INITIAL_MEMBER_LIMIT_ANNOTATION] =
                        json!(limit.to_annotation(desired));
                }
                self.create_object_if_missing::<PersistentVolumeClaim>(name, claim).await.map(drop)
            }
            Some(claim) => {
                let pod = render_seed_pod(desired, cluster, ordinal, &claim.uid);
                let name = seed_pod_name(&desired.identity, ordinal);
                self.create_object_if_missing::<Pod>(name, pod).await.map(drop)
            }
        }
    }

    /// Removes the members' labels from a seed pod. If that fails, deletes the pod, which could keep its member off the
    /// node.
    async fn release_seed_pod(&self, ordinal: u32, uid: &str) -> Result<(), WriteFailed> {
        let name = seed_pod_name(&self.desired.identity, ordinal);
        let patch = patch_to_remove_member_labels(self.desired, ordinal, uid);
        if self.is_repeated_write(format!("labels of {name}"), &patch) {
            return Ok(());
        }
        let params = PatchParams::apply(FIELD_MANAGER);
        match self.namespaced_api::<Pod>().patch(&name, &params, &Patch::Merge(patch)).await {
            Ok(_) => Ok(()),
            Err(_) => self.delete_seed_pod(ordinal, uid, SeedPodDeletionMode::ForMembers).await,
        }
    }

    /// Limits a write to once every few seconds: a stale cache may not show its effect, or the API server may reject
    /// each attempt.
    fn is_repeated_write(&self, what: String, request: &Value) -> bool {
        let is_repeated = self.memory.is_already_applied(self.cluster, &what, request, None);
        if !is_repeated {
            self.memory.record_applied_object(self.cluster, what, request, None);
        }
        is_repeated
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
        if self.is_repeated_write(format!("deletion of {name}"), &json!([uid, mode as u8])) {
            return Ok(());
        }
        let grace =
            if mode == SeedPodDeletionMode::Forced { 0 } else { SEED_POD_GRACE_PERIOD_SECS };
        match delete_with_grace_period(&pods, &name, Some(uid.to_owned()), Some(grace)).await {
            // The pod is gone, or has been replaced by another of the same name.
            Err(kube::Error::Api(answer)) if [404, 409].contains(&answer.code) => Ok(()),
            done => done.map_err(|source| new_write_error("delete", "Pod", name, source)),
        }
    }
}

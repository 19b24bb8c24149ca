//! Deletes, retains and expands members' PVCs. Each change applies only to the observed version of the PVC.

use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{PersistentVolume, PersistentVolumeClaim},
    },
    apimachinery::pkg::api::resource::Quantity,
};
use kube::{
    Api,
    api::{DeleteParams, Patch, PatchParams},
};
use serde_json::Value;

use super::{
    ActionDeferralReason, ExecutionStepResult, Executor, ObservedVersion, WriteFailed,
    new_write_error,
};
use crate::{
    observe::{DroppedMemberDataRetention, Observed},
    resources::{FIELD_MANAGER, stateful_set},
};

impl Executor<'_> {
    /// Patches a member's PVC. `change` must contain the observed UID and `resourceVersion`.
    pub(super) async fn patch_member_pvc(
        &self,
        ordinal: u32,
        change: Value,
    ) -> ExecutionStepResult {
        let name = self.desired.identity.pvc_name(ordinal);
        self.strategic_patch::<PersistentVolumeClaim>(name, change, "the PVC").await
    }

    /// Deletes a member's PVC. Kubernetes keeps it until the last pod that uses it is gone.
    pub(super) async fn delete_member_pvc(
        &self,
        ordinal: u32,
        seen: ObservedVersion<'_>,
        observed: &Observed,
    ) -> ExecutionStepResult {
        // The annotation may be from an abandoned recovery, after which the user reset the reclaim policy.
        if let Some(claim) = observed.claims.get(&ordinal)
            && claim.kept == Some(DroppedMemberDataRetention::Volume)
            && let Some(volume) = &claim.volume
        {
            self.set_reclaim_policy_to_retain(volume).await?;
        }
        let name = self.desired.identity.pvc_name(ordinal);
        self.delete_if_unchanged::<PersistentVolumeClaim>(name, seen, "the PVC").await
    }

    /// Deletes the StatefulSet but not its pods, so that it can be recreated with a new volume claim template.
    ///
    /// First checks with a dry run that Kubernetes would accept the new StatefulSet. A ResourceQuota error does not
    /// count, because deleting the old StatefulSet frees quota.
    pub(super) async fn delete_stateful_set_keeping_pods(
        &self,
        seen: ObservedVersion<'_>,
    ) -> ExecutionStepResult {
        let (desired, name) = (self.desired, self.desired.identity.name.clone());
        let next = stateful_set::stateful_set(desired, desired.size, &desired.storage_size);
        match self.dry_run_create::<StatefulSet>(&next).await {
            Err(kube::Error::Api(status)) if status.message.contains("exceeded quota") => {}
            Err(source) => return Err(new_write_error("create", "StatefulSet", name, source)),
            Ok(_) => {}
        }
        let params = DeleteParams::orphan();
        self.delete_with_params::<StatefulSet>(name, seen, params, "the StatefulSet").await
    }

    /// Protects a member's data before its PVC is deleted. First sets the PV's reclaim policy to `Retain`, unless the
    /// operator lacks permission (as when it is namespace-scoped). Only then annotates the PVC as retained, because the
    /// planner treats that annotation as permission to delete the PVC.
    pub(super) async fn retain_volume(
        &self,
        ordinal: u32,
        seen: ObservedVersion<'_>,
        volume: &str,
        observed: &Observed,
    ) -> ExecutionStepResult {
        if observed.claims.get(&ordinal).is_some_and(|it| it.terminating)
            && self.is_cluster_or_namespace_deleted().await?
        {
            return Ok(Err(ActionDeferralReason::Stale("the EtcdCluster")));
        }
        let how = match self.set_reclaim_policy_to_retain(volume).await? {
            true => stateful_set::RETAIN_PV_ANNOTATION_VALUE,
            false => stateful_set::RETAIN_PVC_ANNOTATION_VALUE,
        };
        let change = stateful_set::patch_to_mark_data_retained(seen.uid, seen.version, how);
        self.patch_member_pvc(ordinal, change).await
    }

    /// Both deletions also delete PVCs, which the operator may see first. No status would list a volume retained then.
    async fn is_cluster_or_namespace_deleted(&self) -> Result<bool, WriteFailed> {
        let live = self.read_live_cluster().await?;
        if live.is_none_or(|it| it.metadata.deletion_timestamp.is_some()) {
            return Ok(true);
        }
        // The operator may not read namespaces, but a terminating one rejects every new object.
        let probe = stateful_set::stateful_set(self.desired, 0, &self.desired.storage_size);
        let created = self.dry_run_create::<StatefulSet>(&probe).await;
        Ok(matches!(created, Err(kube::Error::Api(it)) if it.message.contains("being terminated")))
    }

    /// Returns `false` if the PV is gone, or the operator lacks permission to change it.
    async fn set_reclaim_policy_to_retain(&self, volume: &str) -> Result<bool, WriteFailed> {
        let volumes: Api<PersistentVolume> = Api::all(self.backend.kube.clone());
        let retained = Patch::Merge(stateful_set::patch_to_retain_volume());
        match volumes.patch(volume, &PatchParams::apply(FIELD_MANAGER), &retained).await {
            Ok(_) => Ok(true),
            Err(kube::Error::Api(status)) if [403, 404].contains(&status.code) => Ok(false),
            Err(source) => {
                Err(new_write_error("patch", "PersistentVolume", volume.to_owned(), source))
            }
        }
    }

    /// Requests a volume expansion. If the StorageClass forbids it, reports the rejection without failing the
    /// reconcile.
    pub(super) async fn expand_volume(
        &self,
        ordinal: u32,
        seen: ObservedVersion<'_>,
        size: &str,
    ) -> ExecutionStepResult {
        let size = Quantity(size.to_owned());
        let change = stateful_set::patch_to_resize_pvc(seen.uid, seen.version, &size);
        match self.patch_member_pvc(ordinal, change).await {
            Err(WriteFailed { source: kube::Error::Api(status), .. })
                if [403, 422].contains(&status.code) =>
            {
                Ok(Err(ActionDeferralReason::VolumeNotGrown(status.message.clone())))
            }
            done => done,
        }
    }
}

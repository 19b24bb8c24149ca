//! Deletes, retains and expands members' PVCs. Each change applies only to the observed version of the PVC.

use k8s_openapi::{
    api::core::v1::{PersistentVolume, PersistentVolumeClaim},
    apimachinery::pkg::api::resource::Quantity,
};
use kube::{
    Api,
    api::{Patch, PatchParams},
};

use super::{DeferReason, Executor, ObservedVersion, WriteFailed, write_failed};
use crate::resources::{FIELD_MANAGER, stateful_set};

impl Executor<'_> {
    /// Deletes a member's PVC. Kubernetes keeps it until the last pod that uses it is gone.
    pub(super) async fn delete_claim(
        &self,
        ordinal: u32,
        seen: ObservedVersion<'_>,
    ) -> Result<Result<(), DeferReason>, WriteFailed> {
        let name = self.desired.identity.pvc_name(ordinal);
        self.delete_if_unchanged::<PersistentVolumeClaim>(name, seen, "the volume claim").await
    }

    /// Sets the PV's reclaim policy to `Retain`, then marks the PVC as kept; in that order, because a marked PVC may be
    /// deleted. A namespace-scoped operator cannot patch PVs and marks only the PVC.
    pub(super) async fn retain_volume(
        &self,
        ordinal: u32,
        seen: ObservedVersion<'_>,
        volume: &str,
    ) -> Result<Result<(), DeferReason>, WriteFailed> {
        let params = PatchParams::apply(FIELD_MANAGER);
        let volumes: Api<PersistentVolume> = Api::all(self.backend.kube.clone());
        let retained = Patch::Merge(stateful_set::retain_volume_patch());
        let how = match volumes.patch(volume, &params, &retained).await {
            Ok(_) => stateful_set::KEPT_VOLUME,
            Err(kube::Error::Api(status)) if [403, 404].contains(&status.code) => {
                stateful_set::KEPT_CLAIM
            }
            Err(source) => {
                return Err(write_failed("patch", "PersistentVolume", volume.to_owned(), source));
            }
        };
        let name = self.desired.identity.pvc_name(ordinal);
        let change = stateful_set::keep_claim_patch(seen.uid, seen.revision, how);
        self.strategic_patch::<PersistentVolumeClaim>(name, change, "the volume claim").await
    }

    /// Requests a volume expansion. If the StorageClass does not allow it, this is reported and the reconcile
    /// continues.
    pub(super) async fn expand_volume(
        &self,
        ordinal: u32,
        seen: ObservedVersion<'_>,
        size: &str,
    ) -> Result<Result<(), DeferReason>, WriteFailed> {
        let name = self.desired.identity.pvc_name(ordinal);
        let size = Quantity(size.to_owned());
        let change = stateful_set::resize_claim_patch(seen.uid, seen.revision, &size);
        let grown = self.strategic_patch::<PersistentVolumeClaim>(name, change, "the volume claim");
        match grown.await {
            Err(WriteFailed { source: kube::Error::Api(status), .. })
                if [403, 422].contains(&status.code) =>
            {
                Ok(Err(DeferReason::VolumeNotGrown(status.message.clone())))
            }
            done => done,
        }
    }
}

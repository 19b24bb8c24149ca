//! Deletes, retains and expands members' PVCs. Each change applies only to the observed version of the PVC.

use k8s_openapi::{
    api::core::v1::{PersistentVolume, PersistentVolumeClaim},
    apimachinery::pkg::api::resource::Quantity,
};
use kube::{
    Api,
    api::{Patch, PatchParams},
};

use super::{Executor, NotNow, Seen, WriteFailed, refused};
use crate::resources::{FIELD_MANAGER, stateful_set};

impl Executor<'_> {
    /// Deletes a member's PVC. Kubernetes keeps it until the last pod that uses it is gone.
    pub(super) async fn delete_claim(
        &self,
        ordinal: u32,
        seen: Seen<'_>,
    ) -> Result<Result<(), NotNow>, WriteFailed> {
        let name = self.desired.identity.claim(ordinal);
        self.delete::<PersistentVolumeClaim>(name, seen, "the volume claim").await
    }

    /// Sets the PV's reclaim policy to `Retain`, then marks the PVC as kept; in that order, because a marked PVC may be
    /// deleted. A namespace-scoped operator cannot patch PVs and marks only the PVC.
    pub(super) async fn keep_volume(
        &self,
        ordinal: u32,
        seen: Seen<'_>,
        volume: &str,
    ) -> Result<Result<(), NotNow>, WriteFailed> {
        let params = PatchParams::apply(FIELD_MANAGER);
        let volumes: Api<PersistentVolume> = Api::all(self.backend.kube.clone());
        let retained = Patch::Merge(stateful_set::retained_volume());
        let how = match volumes.patch(volume, &params, &retained).await {
            Ok(_) => stateful_set::KEPT_VOLUME,
            Err(kube::Error::Api(status)) if [403, 404].contains(&status.code) => {
                stateful_set::KEPT_CLAIM
            }
            Err(source) => {
                return Err(refused("patch", "PersistentVolume", volume.to_owned(), source));
            }
        };
        let name = self.desired.identity.claim(ordinal);
        let change = stateful_set::kept_claim(seen.uid, seen.revision, how);
        self.patch::<PersistentVolumeClaim>(name, change, "the volume claim").await
    }

    /// Requests a volume expansion. If the StorageClass does not allow it, this is reported and the reconcile
    /// continues.
    pub(super) async fn grow_volume(
        &self,
        ordinal: u32,
        seen: Seen<'_>,
        size: &str,
    ) -> Result<Result<(), NotNow>, WriteFailed> {
        let name = self.desired.identity.claim(ordinal);
        let size = Quantity(size.to_owned());
        let change = stateful_set::claim_growth(seen.uid, seen.revision, &size);
        let grown = self.patch::<PersistentVolumeClaim>(name, change, "the volume claim");
        match grown.await {
            Err(WriteFailed { source: kube::Error::Api(status), .. })
                if [403, 422].contains(&status.code) =>
            {
                Ok(Err(NotNow::VolumeNotGrown(status.message.clone())))
            }
            done => done,
        }
    }
}

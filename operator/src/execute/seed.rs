//! Creates the PVCs and seed pods of a new cluster, and deletes the pods afterwards.

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use serde_json::json;

use super::{Executor, WriteFailed, create_rendered, delete_lost, refused};
use crate::{
    observe::Observed,
    plan::Seeding,
    resources::{
        pod::wake_up,
        seed_pod::{FIRST_SEED, InitialCluster, first_seed, limit_patch, seed_pod, seed_pod_name},
        stateful_set::own_claim,
    },
};

impl Executor<'_> {
    /// Carries out one step of the bootstrap.
    pub(crate) async fn seed(
        &self,
        step: &Seeding,
        observed: &Observed,
    ) -> Result<(), WriteFailed> {
        match step {
            Seeding::Create { cluster, ordinals } => {
                // A stale cache may show a cluster as new that already serves, so the API server confirms that it has no ID.
                if self.is_latest().await? && self.makes_room(observed).await? {
                    // In order of their ordinals, so that the scheduler places them as it would place the members.
                    for ordinal in ordinals {
                        self.create_seed(cluster, *ordinal, observed).await?;
                    }
                }
                Ok(())
            }
            Seeding::Resync { ordinal } => {
                let Some(seed) = observed.seeds.get(ordinal) else { return Ok(()) };
                let name = seed_pod_name(&self.desired.identity, *ordinal);
                let change = wake_up(&seed.pod.uid, &seed.pod.revision);
                self.patch::<Pod>(name, change, "the seed pod").await.map(drop)
            }
            Seeding::Limit { members } => {
                let Some(claim) = observed.claims.get(&0) else { return Ok(()) };
                let change = limit_patch(self.desired, &claim.uid, &claim.revision, *members);
                let name = self.desired.identity.claim(0);
                self.patch::<PersistentVolumeClaim>(name, change, "the volume claim")
                    .await
                    .map(drop)
            }
            Seeding::Delete { pods } => {
                let deletions = pods.iter().map(|(ordinal, uid)| self.delete_seed(*ordinal, uid));
                try_join_all(deletions).await.map(drop)
            }
            // Writing the status does it.
            Seeding::Record { .. } => Ok(()),
        }
    }

    /// Creates the PVC, or the pod once the cache shows the PVC.
    async fn create_seed(
        &self,
        cluster: &InitialCluster,
        ordinal: u32,
        observed: &Observed,
    ) -> Result<(), WriteFailed> {
        let (desired, name) = (self.desired, self.desired.identity.claim(ordinal));
        match observed.claims.get(&ordinal) {
            None => {
                let mut claim = own_claim(desired, name.clone(), &desired.storage_size);
                claim["metadata"]["annotations"][FIRST_SEED] = json!(first_seed(desired));
                let created =
                    create_rendered::<PersistentVolumeClaim>(&self.objects(), claim).await;
                created.map(drop).map_err(|it| refused("create", "PersistentVolumeClaim", name, it))
            }
            Some(claim) => {
                let pod = seed_pod(desired, cluster, ordinal, &claim.uid);
                let name = seed_pod_name(&desired.identity, ordinal);
                let created = create_rendered::<Pod>(&self.objects(), pod).await;
                created.map(drop).map_err(|source| refused("create", "Pod", name, source))
            }
        }
    }

    /// Deletes without a grace period, so that the member can take the pod's place at once. A seed that still runs does no
    /// harm: it serves no client, and the member waits for its lock on the database file.
    async fn delete_seed(&self, ordinal: u32, uid: &str) -> Result<(), WriteFailed> {
        let name = seed_pod_name(&self.desired.identity, ordinal);
        match delete_lost::<Pod>(&self.objects(), &name, uid.to_owned()).await {
            // Another pod has the name by now.
            Err(kube::Error::Api(answer)) if answer.code == 409 => Ok(()),
            deleted => deleted.map_err(|source| refused("delete", "Pod", name, source)),
        }
    }
}

//! Restores a backup onto the first member's volume by managing the restore pod and its PVC.
//!
//! Invariants: a volume is never written based on cached state alone, because a stale cache may show a running cluster
//! as new. Before any pod may use the PVC, the cluster ID is read from the API server and the PVC is patched at its
//! observed `resourceVersion`.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{
    ResourceExt,
    api::{Patch, PatchParams},
};

use super::{Executor, NotNow, Seen, WriteFailed, create_agent, refused};
use crate::{
    api::EtcdCluster,
    identity::RESTORE_ANNOTATION,
    observe::{Observed, first_data},
    plan::Restoring,
    resources::{
        FIELD_MANAGER,
        agent_pod::{pulled, restore_pod, restore_pod_name},
        stateful_set::{discarded_claim, restored_claim, restoring_claim, taken_claim},
    },
};

impl Executor<'_> {
    /// Executes one step of a restore or volume adoption.
    ///
    /// # Errors
    /// [`WriteFailed`].
    pub async fn restore(
        &self,
        step: &Restoring,
        observed: &Observed,
    ) -> Result<Result<(), NotNow>, WriteFailed> {
        if !self.is_latest().await? || !self.makes_room(observed).await? {
            return Ok(Err(NotNow::Stale("the EtcdCluster")));
        }
        match step {
            Restoring::TakeOver { ordinal, claim } => {
                let revision = observed.left.get(ordinal).map(|it| it.revision.as_str());
                let by = &self.desired.identity.uid;
                let now = self.backend.clock.now();
                let change = taken_claim(claim, revision.unwrap_or_default(), by, now);
                let name = self.desired.identity.claim(*ordinal);
                self.patch::<PersistentVolumeClaim>(name, change, "the volume claim").await
            }
            Restoring::Fetch => self.fetch(observed).await,
            Restoring::Accept { claim, backup } => {
                let name = self.desired.identity.claim(0);
                let revision = observed.claims.get(&0).map(|it| it.revision.as_str());
                let view = observed.restore.as_ref();
                let source = view.and_then(|view| view.source.as_ref().ok());
                let replaces = source.and_then(|source| source.replaces.as_ref());
                let saved = source.filter(|source| replaces.is_some() && !source.unsaved);
                let data = saved.and_then(|_| first_data(&self.desired.identity, observed));
                let revision = revision.unwrap_or_default();
                let change = restored_claim(claim, revision, backup, replaces, data);
                self.patch::<PersistentVolumeClaim>(name, change, "the volume claim").await
            }
            Restoring::CleanUp { pod } => {
                let view = observed.restore.as_ref().and_then(|it| it.pod.as_ref());
                let seen = Seen::new(pod, view.map(|it| &it.revision));
                let name = restore_pod_name(&self.desired.identity);
                self.delete::<Pod>(name, seen, "the pod").await
            }
        }
    }

    /// Patches the first member's PVC, if it is still the version that was observed.
    pub(super) async fn discard_restored_data(
        &self,
        uid: &str,
        observed: &Observed,
    ) -> kube::Result<()> {
        let revision = observed.claims.get(&0).map(|it| it.revision.as_str());
        let change = Patch::Merge(discarded_claim(uid, revision.unwrap_or_default()));
        let (name, params) = (self.desired.identity.claim(0), PatchParams::apply(FIELD_MANAGER));
        self.objects::<PersistentVolumeClaim>().patch(&name, &params, &change).await.map(drop)
    }

    async fn fetch(&self, observed: &Observed) -> Result<Result<(), NotNow>, WriteFailed> {
        let view = observed.restore.as_ref();
        let source = view.and_then(|view| view.source.as_ref().ok());
        // The source is also absent if the agent image is unknown.
        let Some((source, image)) = source.zip(self.agent_image) else {
            return Ok(Err(NotNow::Stale("the backup")));
        };
        let name = self.desired.identity.claim(0);
        let claimed = match observed.claims.get(&0) {
            Some(claim) => {
                let change = restoring_claim(&claim.uid, &claim.revision, &source.backup);
                self.patch::<PersistentVolumeClaim>(name, change, "the volume claim").await?
            }
            None if self.make_claim(name, None, &self.desired.storage_size).await? => Ok(()),
            None => Err(NotNow::Stale("the volume claim")),
        };
        if claimed.is_err() {
            return Ok(claimed);
        }
        let now = self.backend.clock.now();
        let pod = restore_pod(self.desired, image, self.agent_variables, source, now);
        let pod = pulled(pod, self.agent_pull_policy);
        let name = restore_pod_name(&self.desired.identity);
        let made = create_agent(&self.objects(), pod, &self.desired.resources).await;
        made.map_err(|source| refused("create", "Pod", name, source))?;
        Ok(Ok(()))
    }

    /// Whether the live EtcdCluster still has the observed UID, cluster ID and `restore` annotation.
    ///
    /// # Errors
    /// If the EtcdCluster cannot be read from the API server.
    pub(super) async fn makes_room(&self, observed: &Observed) -> Result<bool, WriteFailed> {
        let (clusters, name) = (self.objects::<EtcdCluster>(), &self.desired.identity.name);
        let live = clusters.get_opt(name).await;
        let live = live.map_err(|source| refused("read", "EtcdCluster", name.clone(), source))?;
        let word = |cluster: &EtcdCluster| cluster.annotations().get(RESTORE_ANNOTATION).cloned();
        Ok(live.is_some_and(|live| {
            let id = live.status.as_ref().and_then(|it| it.cluster_id.as_ref());
            live.metadata.uid == self.cluster.metadata.uid
                && id == observed.status.cluster_id.as_ref()
                && word(&live) == word(self.cluster)
        }))
    }
}

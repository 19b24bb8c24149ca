//! Restores a backup onto the first member's volume, by managing the restore pod and its PVC.
//!
//! Invariants: a stale cache can show a running cluster as new, but this never causes a restore over its data. To rule
//! that out, the operator checks two things with the API server before it creates the restore pod:
//! - The EtcdCluster still has the observed cluster ID.
//! - The PVC, if it exists, still has the observed `resourceVersion`. A conditional patch checks this.

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::{
    ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::Value;
use tracing::warn;

use crate::{
    api::{EtcdCluster, restore_target::RESTORE_TARGET_PREFIX},
    cluster::{desired::RestoreSource, identity::RESTORE_ANNOTATION},
    error::{error_chain_to_string, status_if_permanently_rejected},
    execute::{
        ActionDeferralReason, ExecutionStepResult, Executor, ObservedVersion, WriteFailed,
        create_agent_pod_if_absent, new_write_error,
    },
    observe::{ClaimView, Observed, first_member_data_dir, unused_data_dirs},
    plan::RestoreStep,
    resources::{
        FIELD_MANAGER,
        backup::agent_pod::{marker_pods, restore_pod, restore_pod_name, with_pull_policy},
        stateful_set::{
            claim_with_owner_reference, patch_to_adopt_claim, patch_to_hold_back_member,
            patch_to_mark_restore_completed, patch_to_mark_restore_discarded,
            patch_to_mark_restore_started,
        },
    },
};

impl Executor<'_> {
    /// Executes one step of restoring a backup, or of adopting the PVCs of an earlier cluster with the same name.
    pub(crate) async fn execute_restore_step(
        &self,
        step: &RestoreStep,
        observed: &Observed,
    ) -> Result<Result<(), ActionDeferralReason>, WriteFailed> {
        if !self.is_spec_current().await?
            || !self.is_observed_restore_state_current(observed).await?
        {
            return Ok(Err(ActionDeferralReason::Stale("the EtcdCluster")));
        }
        match step {
            RestoreStep::TakeOver { ordinal, claim, held_back_member } => {
                let version = observed.unadopted_claims.get(ordinal).map(|it| it.revision.as_str());
                let by = &self.desired.identity.uid;
                let now = self.backend.clock.now();
                let (version, held) = (version.unwrap_or_default(), held_back_member.as_deref());
                let change = patch_to_adopt_claim(claim, version, by, held, now);
                self.patch_member_pvc(*ordinal, change).await
            }
            RestoreStep::HoldBack { ordinal, claim, member } => {
                let version = observed.claims.get(ordinal).map_or("", |it| &it.revision);
                let change = patch_to_hold_back_member(claim, version, member.as_deref());
                self.patch_member_pvc(*ordinal, change).await
            }
            RestoreStep::DeleteLeftPod { ordinal, pod } => {
                let version = observed.unadopted_pods.get(ordinal).map(|it| &it.revision);
                let name = self.desired.identity.member_name(*ordinal);
                self.delete_if_unchanged::<Pod>(name, ObservedVersion::new(pod, version), "the pod")
                    .await
            }
            RestoreStep::Fetch => self.start_restore_pod(observed).await,
            RestoreStep::Accept { claim, backup } => {
                let version = observed.claims.get(&0).map(|it| it.revision.as_str());
                let view = observed.restore.as_ref();
                let source = view.and_then(|view| view.source.as_ref().ok());
                let replaces = source.and_then(|source| source.replaces.as_ref());
                let saved = source.filter(|source| replaces.is_some() && !source.unsaved);
                let data =
                    saved.and_then(|_| first_member_data_dir(&self.desired.identity, observed));
                if let Some(source) = source.filter(|_| replaces.is_some()) {
                    self.create_marker_pods(source).await?;
                }
                let version = version.unwrap_or_default();
                let bytes = source.and_then(|it| replaced_database_bytes(it, observed));
                let change =
                    patch_to_mark_restore_completed(claim, version, backup, replaces, data, bytes);
                self.patch_member_pvc(0, change).await
            }
            RestoreStep::CleanUp { pod } => {
                let view = observed.restore.as_ref().and_then(|it| it.pod.as_ref());
                let seen = ObservedVersion::new(pod, view.map(|it| &it.revision));
                let name = restore_pod_name(&self.desired.identity);
                self.delete_if_unchanged::<Pod>(name, seen, "the pod").await
            }
            RestoreStep::ForceDelete { name, pod } => self.force_delete_pod(name, pod).await,
        }
    }

    /// Annotates member 0's PVC to mark its restored data as discarded, so that no later restore reuses that data.
    /// Fails if the PVC has changed since it was observed. Does nothing if the ConfigMap has changed, because
    /// member 0 may then be starting on that data.
    pub(in crate::execute) async fn discard_restored_data(
        &self,
        uid: &str,
        observed: &Observed,
    ) -> kube::Result<()> {
        let config_maps = self.namespaced_api::<ConfigMap>();
        let config = config_maps.get_opt(&self.desired.identity.config_map_name()).await?;
        if config.map(|it| it.data.unwrap_or_default()) != observed.config {
            return Ok(());
        }
        let version = observed.claims.get(&0).map(|it| it.revision.as_str());
        let backup = observed.claims.get(&0).and_then(|it| it.restored.as_deref());
        let unused = unused_data_dirs(&self.desired.identity, observed, backup);
        let change = Patch::Merge(patch_to_mark_restore_discarded(
            uid,
            version.unwrap_or_default(),
            &unused,
        ));
        let (name, params) = (self.desired.identity.pvc_name(0), PatchParams::apply(FIELD_MANAGER));
        let claims = self.namespaced_api::<PersistentVolumeClaim>();
        claims.patch(&name, &params, &change).await.map(drop)
    }

    async fn start_restore_pod(&self, observed: &Observed) -> ExecutionStepResult {
        let view = observed.restore.as_ref();
        let source = view.and_then(|view| view.source.as_ref().ok());
        // The source is also absent if the agent image is unknown.
        let Some((source, image)) = source.zip(self.agent_image) else {
            return Ok(Err(ActionDeferralReason::Stale("the backup")));
        };
        let claimed = match observed.claims.get(&0) {
            Some(claim) => {
                self.patch_member_pvc(0, self.patch_to_start_restore(claim, source, observed))
                    .await?
            }
            None => {
                let (name, size) = (self.desired.identity.pvc_name(0), &self.desired.storage_size);
                let claim = claim_with_owner_reference(self.desired, name.clone(), size);
                let is_new = self.create_object_if_missing::<PersistentVolumeClaim>(name, claim);
                is_new.await?.then_some(()).ok_or(ActionDeferralReason::Stale("the PVC"))
            }
        };
        if claimed.is_err() {
            return Ok(claimed);
        }
        let pod = self.render_restore_pod(source, image, observed);
        let name = restore_pod_name(&self.desired.identity);
        let made =
            create_agent_pod_if_absent(&self.namespaced_api(), pod, &self.desired.resources).await;
        made.map_err(|source| new_write_error("create", "Pod", name, source))?;
        Ok(Ok(()))
    }

    pub(super) fn patch_to_start_restore(
        &self,
        claim: &ClaimView,
        source: &RestoreSource,
        observed: &Observed,
    ) -> Value {
        let unused = unused_data_dirs(&self.desired.identity, observed, Some(&source.backup));
        patch_to_mark_restore_started(&claim.uid, &claim.revision, &source.backup, &unused)
    }

    /// Creates the pods that leave the markers. A rejection is only logged, because it must not block the restore.
    async fn create_marker_pods(&self, source: &RestoreSource) -> Result<(), WriteFailed> {
        let (pods, name) = (self.namespaced_api::<Pod>(), restore_pod_name(&self.desired.identity));
        let found = pods.get_opt(&name).await;
        let found = found.map_err(|source| new_write_error("read", "Pod", name, source))?;
        let Some((restore_pod, image)) = found.zip(self.agent_image) else { return Ok(()) };
        let stores = (&source.store, self.cluster.spec.backup.as_ref().map(|it| &it.store));
        for pod in marker_pods(self.desired, (image, self.agent_variables), &restore_pod, stores) {
            let name = pod["metadata"]["name"].as_str().unwrap_or_default().to_owned();
            let pod = with_pull_policy(pod, self.agent_pull_policy);
            match create_agent_pod_if_absent(&pods, pod, &self.desired.resources).await {
                Err(error) if status_if_permanently_rejected(&error).is_some() => {
                    let error = error_chain_to_string(&error);
                    warn!(
                        pod = name,
                        error, "failed to create the pod that records the restore in the store"
                    );
                }
                made => drop(made.map_err(|it| new_write_error("create", "Pod", name, it))?),
            }
        }
        Ok(())
    }

    pub(super) fn render_restore_pod(
        &self,
        source: &RestoreSource,
        image: &str,
        observed: &Observed,
    ) -> Value {
        let (source, now) = (with_facts_of_old_cluster(source, observed), self.backend.clock.now());
        let pod = restore_pod(self.desired, image, self.agent_variables, &source, now);
        with_pull_policy(pod, self.agent_pull_policy)
    }

    /// Fetches the EtcdCluster, and returns its `restore` annotation.
    pub(crate) async fn read_live_restore_request(&self) -> Result<Option<String>, WriteFailed> {
        let live = self.read_live_cluster().await?;
        Ok(live.and_then(|it| it.annotations().get(RESTORE_ANNOTATION).cloned()))
    }

    /// Whether the live EtcdCluster still has the observed UID, cluster ID and `restore` annotation.
    pub(in crate::execute) async fn is_observed_restore_state_current(
        &self,
        observed: &Observed,
    ) -> Result<bool, WriteFailed> {
        let live = self.read_live_cluster().await?;
        let request =
            |cluster: &EtcdCluster| cluster.annotations().get(RESTORE_ANNOTATION).cloned();
        Ok(live.is_some_and(|live| {
            let id = live.status.as_ref().and_then(|it| it.cluster_id.as_ref());
            live.metadata.uid == self.cluster.metadata.uid
                && id == observed.status.cluster_id.as_ref()
                && request(&live) == request(self.cluster)
        }))
    }
}

/// Returns the size of the database that an in-place restore leaves on the first member's volume. Returns `None` if
/// earlier restores may have left more data there.
fn replaced_database_bytes(source: &RestoreSource, observed: &Observed) -> Option<i64> {
    let claim = observed.claims.get(&0).filter(|_| source.replaces.is_some())?;
    let is_earlier_data_deleted = claim.replaced_bytes.is_some() && source.backed_up.is_some();
    observed
        .status
        .largest_database_bytes()
        .filter(|_| claim.replaces.is_none() || is_earlier_data_deleted)
}

/// Completes `source` with what the restore pod must know about the old cluster.
pub(super) fn with_facts_of_old_cluster(
    source: &RestoreSource,
    observed: &Observed,
) -> RestoreSource {
    let backed_up = observed.status.backup.as_ref().and_then(|it| it.revision);
    let current = observed.databases.values().map(|it| it.revision).max();
    RestoreSource {
        size: expected_database_bytes(source, observed),
        old_cluster_revision: backed_up.max(observed.status.logged_revision).max(current),
        ..source.clone()
    }
}

/// Estimates the size of the restored database, which determines the restore pod's ephemeral storage limit. Replaying
/// the change log can grow a small backup to the size of the current database.
fn expected_database_bytes(source: &RestoreSource, observed: &Observed) -> Option<i64> {
    let replays_log = source.backup.starts_with(RESTORE_TARGET_PREFIX);
    let current = observed.status.largest_database_bytes().filter(|_| replays_log);
    Some(source.size?.max(current.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::MemberStatus;

    fn cluster_with_database_of(bytes: i64) -> Observed {
        let mut observed = Observed::default();
        observed.status.members =
            vec![MemberStatus { db_size: Some(bytes), ..MemberStatus::default() }];
        observed
    }

    #[test]
    fn a_replayed_backup_may_grow_to_the_size_of_the_current_database() {
        for (backup, size, expected) in [
            ("@latest", Some(20), Some(500)),
            ("@latest", Some(900), Some(900)),
            ("@latest", None, None),
            ("nightly", Some(20), Some(20)),
        ] {
            let source =
                RestoreSource { backup: backup.to_owned(), size, ..RestoreSource::default() };
            assert_eq!(expected_database_bytes(&source, &cluster_with_database_of(500)), expected);
        }
    }

    #[test]
    fn the_replaced_size_is_recorded_only_if_no_other_data_is_left() {
        let mut observed = cluster_with_database_of(500);
        let mut source =
            RestoreSource { replaces: Some("b".to_owned()), ..RestoreSource::default() };
        observed.claims.entry(0).or_default();
        assert_eq!(replaced_database_bytes(&source, &observed), Some(500));
        let claim = observed.claims.entry(0).or_default();
        (claim.replaces, claim.replaced_bytes) = (Some("a".to_owned()), Some(20));
        assert_eq!(replaced_database_bytes(&source, &observed), None);
        source.backed_up = Some("0123".to_owned());
        assert_eq!(replaced_database_bytes(&source, &observed), Some(500));
    }
}

//! Tracks the user's requests that may legitimately lose writes, such as restores, with their floors.

use chaos::Observation;
use operator::cluster::identity::{
    RECOVER_QUORUM_ANNOTATION, RESTORE_ANNOTATION, START_EMPTY_ANNOTATION, USE_VOLUMES_ANNOTATION,
};

use super::{RunFailure, ScenarioRun, StepResult};
use crate::checks::oracles::durability::{
    DataRecoveryRequestKind::{self, NewCluster, QuorumRecovery, Restore, ReuseVolumes},
    RecoveryRequest, RevisionThatMustSurvive,
};

impl ScenarioRun<'_> {
    /// Sets an annotation on the EtcdCluster. If the annotation requests a restore or recovery, also records which
    /// writes must survive that operation. `is_recommended` means that the cluster's status advised the user to set the
    /// annotation. In that case, every write that can be recovered must survive.
    pub(super) async fn annotate_and_track_request(
        &mut self,
        key: &str,
        value: &str,
        is_recommended: bool,
    ) -> StepResult {
        let request = match key {
            // A recommended recovery must account for the backup store. An unprompted one only has to keep the members'
            // data.
            RECOVER_QUORUM_ANNOTATION if !is_recommended => Some((
                QuorumRecovery,
                self.oracles.highest_voter_revision(self.settled_observation()),
            )),
            RECOVER_QUORUM_ANNOTATION => Some((QuorumRecovery, self.floor_for_recovery())),
            RESTORE_ANNOTATION if is_recommended => Some((Restore, self.floor_for_recovery())),
            RESTORE_ANNOTATION => Some((Restore, self.floor_for_restore_request(value).await?)),
            USE_VOLUMES_ANNOTATION if is_recommended => {
                Some((ReuseVolumes, self.oracles.floor_on_reused_volumes(value)))
            }
            USE_VOLUMES_ANNOTATION => Some((ReuseVolumes, None)),
            START_EMPTY_ANNOTATION if is_recommended => Some((NewCluster, None)),
            _ => None,
        };
        if let Some((kind, floor)) = request {
            if kind == Restore {
                self.oracles.record_restore_annotation(value, floor.as_ref(), is_recommended);
            }
            self.track_recovery_request(kind, value.to_owned(), floor).await;
        }
        let command = format!("annotate {key}={value}");
        self.try_action_or_record_skip(&command, async |user, cluster| {
            user.annotate_cluster(&cluster.name, key, Some(value.to_owned())).await
        })
        .await
        .map(drop)
    }

    pub(super) async fn track_recovery_request(
        &mut self,
        kind: DataRecoveryRequestKind,
        request_text: String,
        min_revision: Option<RevisionThatMustSurvive>,
    ) {
        self.clients.stop_traffic().await;
        self.checks.disruptions.allowed_cluster_id_changes += u32::from(kind == Restore);
        let request =
            RecoveryRequest::new(kind, request_text, min_revision, self.oracles.lineage.clone());
        self.oracles.requests.add(request);
    }

    /// Tells the data-loss check that writes may be missing, because the user has deleted and recreated the cluster. If
    /// the new cluster restores a backup, also records the minimum revision that the restore must reach, if known. Does
    /// nothing unless a cluster was deleted earlier.
    pub(super) async fn track_recreated_cluster(&mut self) -> StepResult {
        if self.checks.disruptions.cluster_deleted_at.is_none() {
            return Ok(());
        }
        let object = self
            .with_api_retries(async |user, cluster| user.read_cluster_json(&cluster.name).await);
        let object = object.await?.unwrap_or_default();
        let floor = self.oracles.record_bootstrap(&object, || self.user.read_backup_store());
        self.track_recovery_request(NewCluster, "spec.bootstrap".to_owned(), floor).await;
        Ok(())
    }

    fn floor_for_recovery(&self) -> Option<RevisionThatMustSurvive> {
        self.oracles.floor_for_recovery(&self.user.read_backup_store(), self.settled_observation())
    }

    pub(super) fn settled_observation(&self) -> Option<&Observation> {
        // During a fault, the operator may be unable to reach a member that the user can reach.
        let observed =
            self.last.as_ref().filter(|_| !self.faults.has_disturbing_fault(self.user.elapsed()));
        observed.filter(|it| self.checks.disruptions.data_destroyed_at < Some(it.at))
    }

    /// Returns the revision up to which a restore must keep all writes, or `None` if it is unknown. `annotation_value`
    /// is the `restore` annotation that requests the restore: `CLUSTER_ID/@REVISION` or `CLUSTER_ID/BACKUP_NAME`.
    async fn floor_for_restore_request(
        &mut self,
        annotation_value: &str,
    ) -> Result<Option<RevisionThatMustSurvive>, RunFailure> {
        let target = annotation_value.split('/').nth(1).unwrap_or_default();
        if let Some(revision) = target.strip_prefix('@') {
            return Ok(self.oracles.floor_for_restore_to(revision.parse().ok()));
        }
        let backups = self
            .with_api_retries(async |user, cluster| user.completed_backups(&cluster.name).await);
        let backup = backups.await?.into_iter().find(|it| {
            it["metadata"]["name"] == target
                && it["status"]["clusterID"] == self.oracles.lineage.cluster_id.as_str()
        });
        let revision = backup.and_then(|it| it["status"]["revision"].as_i64());
        Ok(self.oracles.floor_for_restore_to(revision))
    }
}

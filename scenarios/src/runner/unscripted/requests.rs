//! Tracks the user's requests that may legitimately lose writes, such as restores. For each request, computes the etcd
//! revision up to which all writes must still survive (the *floor*).

use operator::cluster::identity::{
    RECOVER_QUORUM_ANNOTATION, RESTORE_ANNOTATION, USE_VOLUMES_ANNOTATION,
};
use serde_json::Value;

use super::{RunFailure, ScenarioRun, StepResult};
use crate::checks::{
    oracles::durability::{
        DataRecoveryRequestKind::{self, NewCluster, QuorumRecovery, Restore, ReuseVolumes},
        RecoveryRequest, RevisionThatMustSurvive,
    },
    store::{self, BackedUpRevisions},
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
            RECOVER_QUORUM_ANNOTATION if !is_recommended => {
                Some((QuorumRecovery, self.highest_voter_revision()))
            }
            RECOVER_QUORUM_ANNOTATION => Some((QuorumRecovery, self.floor_for_recovery())),
            RESTORE_ANNOTATION if is_recommended => Some((Restore, self.floor_for_recovery())),
            RESTORE_ANNOTATION => Some((Restore, self.floor_for_restore_request(value).await?)),
            USE_VOLUMES_ANNOTATION if is_recommended => {
                Some((ReuseVolumes, self.floor_on_reused_volumes(value)))
            }
            USE_VOLUMES_ANNOTATION => Some((ReuseVolumes, None)),
            _ => None,
        };
        if let Some((kind, floor)) = request {
            if kind == Restore {
                let names_backup = floor.is_some() && !value.contains('@');
                let is_promised =
                    value.split_once('@').is_some_and(|it| self.is_promised_time(it.1));
                self.oracles.is_in_place_restore_possible =
                    is_recommended || names_backup || is_promised;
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
        self.stop_traffic().await;
        self.allowed_cluster_id_changes += u32::from(kind == Restore);
        let request =
            RecoveryRequest::new(kind, request_text, min_revision, self.oracles.lineage.clone());
        self.oracles.requests.add(request);
    }

    /// Tells the data-loss check that writes may be missing, because the user has deleted and recreated the cluster. If
    /// the new cluster restores a backup, also records the minimum revision that the restore must reach, if known. Does
    /// nothing unless a cluster was deleted earlier.
    pub(super) async fn track_recreated_cluster(&mut self) -> StepResult {
        if self.cluster_deleted_at.is_none() {
            return Ok(());
        }
        let object = self
            .with_api_retries(async |user, cluster| user.read_cluster_json(&cluster.name).await);
        let object = object.await?.unwrap_or_default();
        let restore = &object["spec"]["bootstrap"]["restore"];
        let is_named = restore["from"].as_str().is_some_and(|it| it != "latest");
        let floor = match &restore["to"] {
            _ if restore["cluster"].is_null() || is_named => None,
            // If the store has a gap, the restore has to fail instead of stopping there.
            Value::Null => self.revisions_in_backup_store().map(|it| RevisionThatMustSurvive {
                revision: it.highest,
                because: "the backup store had data up to revision",
            }),
            to => self.floor_for_restore_to(to.as_i64().or_else(|| to.as_str()?.parse().ok())),
        };
        let is_promised =
            !is_named && restore["to"].as_str().is_some_and(|it| self.is_promised_time(it));
        // Without a UID, the name may stand for several clusters in the store.
        let is_unique =
            restore["cluster"].as_str().is_some_and(|it| it.ends_with(&self.oracles.lineage.uid));
        self.oracles.is_bootstrap_restore_possible =
            is_unique && (restore["to"].is_null() && floor.is_some() || is_promised);
        self.track_recovery_request(NewCluster, "spec.bootstrap".to_owned(), floor).await;
        Ok(())
    }

    fn is_promised_time(&self, target: &str) -> bool {
        let promised = self.oracles.restorable_times.as_ref();
        target.parse().is_ok_and(|time| promised.is_some_and(|it| it.contains(&time)))
    }

    fn revisions_in_backup_store(&self) -> Option<BackedUpRevisions> {
        store::stored_revisions(&self.user.read_backup_store(), &self.oracles.lineage)
    }

    /// Returns the revision up to which all writes must survive a recovery. This is the highest revision that the
    /// backup store can restore or that a responding voter has.
    fn floor_for_recovery(&self) -> Option<RevisionThatMustSurvive> {
        let because = "the backup store had every write up to revision";
        let stored = self.revisions_in_backup_store();
        let stored = stored.map(|it| RevisionThatMustSurvive { revision: it.restorable, because });
        stored.max(self.highest_voter_revision())
    }

    fn highest_voter_revision(&self) -> Option<RevisionThatMustSurvive> {
        // During a fault, the operator may be unable to reach a member that the user can reach.
        let observed = self.last.as_ref().filter(|_| self.faults.has_no_active_faults());
        let observed = observed.filter(|it| self.data_destroyed_at < Some(it.at));
        let pods =
            observed.iter().flat_map(|observed| &observed.pods).filter(|pod| !pod.volume_going);
        let voters = pods.filter_map(|pod| pod.member.as_ref()).filter(|member| {
            !member.learner && format!("{:x}", member.cluster) == self.oracles.lineage.cluster_id
        });
        let because = "a surviving member had revision";
        voters.map(|it| RevisionThatMustSurvive { revision: it.revision, because }).max()
    }

    /// Returns the revision up to which a restore must keep all writes, or `None` if it is unknown. `annotation_value`
    /// is the `restore` annotation that requests the restore: `CLUSTER_ID/@REVISION` or `CLUSTER_ID/BACKUP_NAME`.
    async fn floor_for_restore_request(
        &mut self,
        annotation_value: &str,
    ) -> Result<Option<RevisionThatMustSurvive>, RunFailure> {
        let target = annotation_value.split('/').nth(1).unwrap_or_default();
        if let Some(revision) = target.strip_prefix('@') {
            return Ok(self.floor_for_restore_to(revision.parse().ok()));
        }
        let backups = self
            .with_api_retries(async |user, cluster| user.completed_backups(&cluster.name).await);
        let backup = backups.await?.into_iter().find(|it| {
            it["metadata"]["name"] == target
                && it["status"]["clusterID"] == self.oracles.lineage.cluster_id.as_str()
        });
        Ok(self.floor_for_restore_to(backup.and_then(|it| it["status"]["revision"].as_i64())))
    }

    /// Returns the durability requirement for a restore to `revision`: all writes up to that revision must survive.
    ///
    /// Returns `None` after a quorum recovery, because etcd then reuses revision numbers for different writes.
    fn floor_for_restore_to(&self, revision: Option<i64>) -> Option<RevisionThatMustSurvive> {
        let revision = revision.filter(|_| self.oracles.lineage.recoveries == 0)?;
        Some(RevisionThatMustSurvive { revision, because: "the user asked to restore revision" })
    }

    /// Returns the revision of the last acknowledged write. A new cluster that reuses the volumes of the deleted
    /// cluster `uid` must still have that write. Returns `None` if this cannot be required: `uid` is not the most
    /// recent cluster, or some of its data was destroyed.
    fn floor_on_reused_volumes(&self, uid: &str) -> Option<RevisionThatMustSurvive> {
        let oracles = &self.oracles;
        let last = oracles.ledger.as_ref()?.lock().last_acknowledged()?;
        let is_intact = uid == oracles.lineage.uid && !oracles.is_damaged;
        let because = "those volumes held every write up to revision";
        is_intact.then_some(RevisionThatMustSurvive { revision: last.revision, because })
    }
}

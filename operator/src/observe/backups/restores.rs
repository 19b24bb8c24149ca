//! The observed state of a restore: its request, its pod, and the data that it has left on the first volume.
//!
//! Invariants: the annotation names an etcd cluster ID, so it applies only to the intended cluster. A restore changes
//! the cluster's ID, so the annotation takes effect only once.

use std::collections::BTreeSet;

use jiff::Timestamp;
use kube::ResourceExt;

use super::{
    pre_restore_backup::PreRestoreBackupProgress, preparation::RestorePreparation,
    restore_annotation::parse_restore_annotation,
};
use crate::{
    api::{
        BackupWaitReason, EtcdCluster, RestorePhase, RestoreStatus, legacy_messages,
        restore_target::{RESTORE_TARGET_PREFIX, RestoreTarget},
    },
    cluster::{
        desired::RestoreSource,
        identity::{ClusterIdentity, DATA_MOUNT, RESTORE_ANNOTATION, data_dir},
    },
    observe::{AgentPod, Observed, parse_member_id},
    resources::{member_config, stateful_set::BACKUP_NAME_OF_DISCARDED_RESTORE},
};

/// Whether an in-place restore has already configured member 0 to start from the restored data. The answer is
/// inferred if the ConfigMap is lost.
pub(crate) fn has_member_0_been_restored(identity: &ClusterIdentity, observed: &Observed) -> bool {
    let Some(claim) = observed.claims.get(&0).filter(|it| !it.terminating) else { return false };
    let (Some(replaces), Some(backup)) = (&claim.replaces, &claim.restored) else { return false };
    let (_, member) = identity.cluster_and_member_id_after_restore(backup, Some(replaces));
    let mut files = observed.config.iter().flat_map(|files| files.values());
    let is_configured = if observed.is_config_missing() {
        backup != BACKUP_NAME_OF_DISCARDED_RESTORE
            && did_lost_config_map_name_restored_member(observed)
    } else {
        files.any(|file| member_config::member_id(file) == Some(member))
    };
    observed.status.cluster_id.as_ref() == Some(replaces) && is_configured
}

/// Infers from the status and the StatefulSet whether a lost ConfigMap had the restored member's file. That member
/// keeps serving from its mounted copy, so the old members must not start beside it.
fn did_lost_config_map_name_restored_member(observed: &Observed) -> bool {
    let Some(restore) = &observed.status.restore else { return false };
    let is_likely = match (restore.phase, observed.stateful_set_replicas()) {
        // The revision shows that this request's data is written, so the next step was to start the restored member.
        (RestorePhase::Restoring, 1) => restore.revision.is_some(),
        // An abort stops the restored member before it changes the ConfigMap.
        (RestorePhase::Reverting, 0) => true,
        _ => false,
    };
    // Only a response with the old cluster ID disproves it.
    let reported = observed.status_response_by_ordinal(0).map(|it| format!("{:x}", it.cluster_id));
    is_likely && reported != observed.status.cluster_id
}

/// Rejects a restore request for the data on the PVCs if the status has no cluster ID yet, as during PVC adoption.
/// The request may have been rejected before, and only the deleted cluster's status recorded that.
pub(in crate::observe) fn reject_restore_request_from_before_adoption(
    cluster: &EtcdCluster,
    observed: &mut Observed,
) {
    let value = cluster.annotations().get(RESTORE_ANNOTATION);
    let Some(value) = value.filter(|_| observed.status.cluster_id.is_none()) else { return };
    let claims = observed.claims.values().filter(|it| !it.terminating);
    let mut data = claims.filter_map(|it| it.data_of.as_ref());
    if data.any(|it| matches!(parse_restore_annotation(value, &it.cluster), Some(Ok(_)))) {
        observed.status.restore = Some(RestoreStatus {
            request: Some(value.clone()),
            phase: RestorePhase::Rejected,
            message: Some(describe_restore_rejection(
                value,
                "It was made before this EtcdCluster adopted its PVCs, so restoring now could erase \
                 newer writes",
            )),
            ..RestoreStatus::default()
        });
    }
}

/// Returns the message that rejects the `restore` annotation's `value`. `why` is a sentence without its full stop.
pub(crate) fn describe_restore_rejection(value: &str, why: &str) -> String {
    format!(
        "the restore request {value} is rejected. {why}. Remove the annotation \
         {RESTORE_ANNOTATION}, and wait for this rejection to clear before you request another \
         restore"
    )
}

/// Returns the path of member 0's data directory, relative to the root of its volume. The directory is named after the
/// member's ID, so the result is `None` if the status lacks that ID.
pub(crate) fn first_member_data_dir(
    identity: &ClusterIdentity,
    observed: &Observed,
) -> Option<String> {
    let (name, mut members) = (identity.member_name(0), observed.status.members.iter());
    let id = &members.find(|it| it.name == name)?.id;
    let dir = data_dir(parse_member_id(id)?);
    Some(dir.strip_prefix(DATA_MOUNT)?.trim_matches('/').to_owned())
}

/// Returns the data directories on member 0's volume that the next restore may delete, including that for `backup`.
pub(crate) fn unused_data_dirs(
    identity: &ClusterIdentity,
    observed: &Observed,
    backup: Option<&str>,
) -> Vec<String> {
    let replaces = observed.status.cluster_id.as_ref();
    let own = backup.map(|it| identity.cluster_and_member_id_after_restore(it, replaces).1);
    let listed = observed.claims.get(&0).into_iter().flat_map(|it| it.unused_data_dirs.clone());
    let dirs: BTreeSet<String> = listed.chain(own.map(|id| format!("{id:016x}"))).collect();
    let in_use = first_member_data_dir(identity, observed);
    dirs.into_iter().filter(|it| Some(it) != in_use.as_ref()).collect()
}

/// Returns the old data directory that the last in-place restore left on member 0's volume. Returns `None` if that
/// restore never finished, because the member then still uses the directory.
pub(super) fn leftover_data_dir(identity: &ClusterIdentity, observed: &Observed) -> Option<String> {
    let claim = observed.claims.get(&0)?;
    let (cluster, member) = identity
        .cluster_and_member_id_after_restore(claim.restored.as_ref()?, claim.replaces.as_ref());
    let is_this = observed.is_recorded_cluster_id(cluster);
    let in_use = [first_member_data_dir(identity, observed)?, format!("{member:016x}")];
    let folder = claim.backed_up.clone().filter(|_| is_this);
    folder.filter(|folder| !in_use.contains(folder))
}

#[derive(Clone, Debug, PartialEq)]
pub struct RestoreView {
    /// The backup to restore, or why it cannot be used.
    pub source: Result<RestoreSource, String>,
    /// The pod that writes the backup to the volume of member 0.
    pub pod: Option<AgentPod>,
    /// Progress of the backup that saves the cluster's current data before an in-place restore replaces that data.
    pub first: PreRestoreBackupProgress,
}

/// A request for an in-place restore: the `restore` annotation, and the reasons why the restore has not started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InPlaceRestoreRequest {
    /// The raw value of the `restore` annotation.
    pub value: String,
    /// The start time of an outage, if the `restore` annotation includes one. The request is then valid only during
    /// that outage, so that it cannot replace the data after the cluster has recovered.
    pub outage: Option<Timestamp>,
    /// The latest time at which the annotation can have been set, according to `managedFields`.
    pub made_by: Option<Timestamp>,
    /// Whether looking up the backup to restore failed with a transient error, because the API server did not answer.
    pub is_source_unknown: bool,
    /// Why the backup of the current data, which must precede the restore, is not complete yet.
    pub backup_reason: Option<BackupWaitReason>,
    pub preparation: RestorePreparation,
}

impl Observed {
    /// Returns the revision or time to restore to. If the restore source is unusable, reads the target from the
    /// `restore` annotation instead, so that the planner can reject a target in the future right away. Otherwise that
    /// target could be in the past, and look valid, by the time the user fixes the source.
    pub(crate) fn restore_target_revision_or_time(&self) -> Option<RestoreTarget> {
        if let Ok(source) = &self.restore.as_ref()?.source {
            return source.to;
        }
        let value = &self.restore_request.as_ref()?.value;
        let parsed = parse_restore_annotation(value, self.status.cluster_id.as_deref()?)?.ok()?;
        parsed.backup.strip_prefix(RESTORE_TARGET_PREFIX)?.parse().ok()
    }

    /// Whether a transient Kubernetes API error kept the operator from looking up the backup to restore from.
    pub(crate) fn is_restore_source_unknown(&self) -> bool {
        let error = self.restore.as_ref().and_then(|it| it.source.as_ref().err());
        match &self.restore_request {
            Some(request) => request.is_source_unknown,
            None => error.is_some_and(|it| legacy_messages::is_api_request_failure(it)),
        }
    }
}

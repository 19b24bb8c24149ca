//! Builds the optional command-line arguments of the backup agent.
//!
//! Invariants: every backup uses its cluster's compression and encryption settings, even if a user created it or it has
//! its own store.

use kube::{Api, ResourceExt};
use serde_json::json;

use crate::{
    agent::protocol::LATEST_RESTORE_TARGET,
    api::{
        Compression, EtcdBackup, EtcdCluster, REASON_RESTORE_REJECTED, RestorePhase,
        restore_target::RESTORE_TARGET_PREFIX,
    },
    backup::{BackupAttempt, SCHEDULED_BACKUP_ANNOTATION},
    cluster::identity::RESTORE_ANNOTATION,
    k8s::lookup::find_by_name,
    observe::ParsedBeforeRestoreAnnotation,
    resources::backup::agent_keys::encryption_recipient_args,
    validate::ClusterWithSpecForBackups,
};

pub(super) fn optional_backup_args(
    backup: &EtcdBackup,
    effective_spec: &ClusterWithSpecForBackups<'_>,
    attempt: &BackupAttempt,
) -> Vec<String> {
    let cluster = &*effective_spec.cluster;
    [
        retention_args(backup, effective_spec),
        args_for_cluster_creation_time(cluster),
        args_to_look_up_existing_backup(attempt),
        recovery_count_and_log_retention_args(cluster),
        compression_and_encryption_args(cluster),
    ]
    .concat()
}

/// Returns the `--keep` argument, which makes the backup pod delete expired backups. Returns no argument if `backup` is
/// not a scheduled backup, or if errors in the cluster's spec make the retention policy uncertain.
fn retention_args(
    backup: &EtcdBackup,
    effective_spec: &ClusterWithSpecForBackups<'_>,
) -> Vec<String> {
    let options = effective_spec.cluster.spec.backup.as_ref();
    let prunes =
        effective_spec.may_prune && backup.annotations().contains_key(SCHEDULED_BACKUP_ANNOTATION);
    let mut rule = options.filter(|_| prunes).map(|it| it.keep.clone());
    if let Some(rule) = rule.as_mut().filter(|_| is_restore_requested(&effective_spec.cluster)) {
        // The restore may need any backup. Omitting `--keep` would exempt this one from retention forever.
        rule.last = u32::MAX;
    }
    let rule = rule.map(|rule| ["--keep".to_owned(), json!(rule).to_string()]);
    rule.into_iter().flatten().collect()
}

/// Whether the cluster has an in-place restore request that is neither completed nor rejected.
///
/// With an older CRD that lacks `status.restore`, a request never expires. To keep it from staying open forever, this
/// function returns `false` once a status condition reports the request as pending or rejected.
fn is_restore_requested(cluster: &EtcdCluster) -> bool {
    let request = cluster.annotations().get(RESTORE_ANNOTATION);
    let Some((request, status)) = request.zip(cluster.status.as_ref()) else { return false };
    let mut reasons = status.conditions.iter().map(|it| it.reason.as_str());
    let is_open = match &status.restore {
        Some(it) => it.request.as_ref() != Some(request) || it.phase != RestorePhase::Rejected,
        None => !reasons.any(|it| ["RestorePending", REASON_RESTORE_REJECTED].contains(&it)),
    };
    is_open && request.split('/').next().map(str::trim) == status.cluster_id.as_deref()
}

/// Returns the backup pod's `--cluster-since` argument: the cluster's creation time.
///
/// A recreated cluster may reuse its predecessor's backup of the requested name. The pod reuses a backup only if it
/// predates this time, because a later one may belong to an unrelated cluster that has the same name.
fn args_for_cluster_creation_time(cluster: &EtcdCluster) -> Vec<String> {
    let created = cluster.creation_timestamp().map(|it| it.0.to_string());
    let args = created.map(|created| vec!["--cluster-since".to_owned(), created]);
    args.unwrap_or_default()
}

/// Returns `--only-found` if the attempt must look up an existing backup in the store instead of taking a snapshot.
fn args_to_look_up_existing_backup(attempt: &BackupAttempt) -> Vec<String> {
    let flag = attempt.only_found.then(|| "--only-found".to_owned());
    flag.into_iter().collect()
}

/// Returns two arguments for the backup pod:
/// - `--recoveries`: the number of quorum recoveries so far. It orders backups, as a recovery can lower the revision.
/// - `--log-hours`: how long continuous backup keeps archived writes. Omitted if continuous backup is off.
fn recovery_count_and_log_retention_args(cluster: &EtcdCluster) -> Vec<String> {
    let continuous = cluster.spec.backup.as_ref().and_then(|it| it.continuous.as_ref());
    let mut args = vec![
        "--recoveries".to_owned(),
        super::outdated_pod::quorum_recovery_count(cluster).to_string(),
    ];
    if let Some(hours) = continuous.and_then(|it| it.retention_hours()) {
        args.extend(["--log-hours".to_owned(), hours.to_string()]);
    }
    args
}

fn compression_and_encryption_args(cluster: &EtcdCluster) -> Vec<String> {
    let Some(options) = &cluster.spec.backup else { return Vec::new() };
    let compresses = options.compression == Some(Compression::Zstd);
    let flag = compresses.then(|| "--compress".to_owned());
    flag.into_iter().chain(encryption_recipient_args(options)).collect()
}

/// Returns extra arguments for the safety backup that precedes a restore. With them, the backup pod also checks that
/// the data to restore exists and can be decrypted. A problem thus shows up before any member is stopped.
pub(super) async fn args_for_restore_preflight_check(
    backup: &EtcdBackup,
    backups: &Api<EtcdBackup>,
) -> kube::Result<Vec<String>> {
    let Some(restore) = ParsedBeforeRestoreAnnotation::from_backup(backup) else {
        return Ok(Vec::new());
    };
    let goal = restore.target;
    if goal == LATEST_RESTORE_TARGET {
        return Ok(vec!["--opens".to_owned(), goal.to_owned()]);
    }
    if let Some(target) = goal.strip_prefix(RESTORE_TARGET_PREFIX) {
        return Ok(vec!["--leads-to".to_owned(), target.to_owned()]);
    }
    // The cache drops the location of completed backups.
    let status = find_by_name(backups, goal).await?.and_then(|it| it.status);
    let cluster = status.and_then(|it| it.cluster);
    let args = cluster.map(|cluster| ["--opens", goal, "--opens-of", &cluster].map(str::to_owned));
    Ok(args.into_iter().flatten().collect())
}

//! Builds the optional command-line arguments of the backup agent.
//!
//! Invariants: every backup uses its cluster's compression and encryption settings, whatever its origin or store.

use kube::{Api, ResourceExt};
use serde_json::json;

use crate::{
    agent::LATEST_TARGET,
    api::{Compression, EtcdBackup, EtcdCluster, restore_target::TARGET_PREFIX},
    backup::{BackupAttempt, SCHEDULED_ANNOTATION},
    observe::BEFORE_RESTORE_ANNOTATION,
    resources::backup::agent_keys::recipient_args,
    validate::SpecForBackups,
};

/// Returns the agent arguments that follow from the backup, its cluster and the attempt.
pub(super) fn optional_backup_args(
    backup: &EtcdBackup,
    goes_by: &SpecForBackups<'_>,
    attempt: &BackupAttempt,
) -> Vec<String> {
    let cluster = &*goes_by.cluster;
    [
        retention_args(backup, goes_by),
        cluster_since_args(cluster),
        only_found_args(attempt),
        history_args(cluster),
        encoding_args(cluster),
    ]
    .concat()
}

/// Returns `--keep` with the retention policy if the backup is scheduled and pruning is allowed.
fn retention_args(backup: &EtcdBackup, goes_by: &SpecForBackups<'_>) -> Vec<String> {
    let options = goes_by.cluster.spec.backup.as_ref();
    let prunes = goes_by.may_prune && backup.annotations().contains_key(SCHEDULED_ANNOTATION);
    let rule = options.filter(|_| prunes).map(|it| &it.keep);
    let rule = rule.map(|rule| ["--keep".to_owned(), json!(rule).to_string()]);
    rule.into_iter().flatten().collect()
}

/// Returns `--cluster-since`, so that the agent ignores backups of an earlier cluster with the same name.
fn cluster_since_args(cluster: &EtcdCluster) -> Vec<String> {
    let created = cluster.creation_timestamp().map(|it| it.0.to_string());
    let words = created.map(|created| vec!["--cluster-since".to_owned(), created]);
    words.unwrap_or_default()
}

/// Returns `--only-found` if the backup predates the cluster, so that the agent looks it up and takes no new one.
fn only_found_args(attempt: &BackupAttempt) -> Vec<String> {
    let word = attempt.only_found.then(|| "--only-found".to_owned());
    word.into_iter().collect()
}

/// Returns `--recoveries`, which identifies the history within which revisions order backups, and the log retention in
/// `--log-hours`.
fn history_args(cluster: &EtcdCluster) -> Vec<String> {
    let continuous = cluster.spec.backup.as_ref().and_then(|it| it.continuous.as_ref());
    let mut words =
        vec!["--recoveries".to_owned(), super::recovery_guard::recovery_count(cluster).to_string()];
    if let Some(hours) = continuous.and_then(|it| it.retention_hours()) {
        words.extend(["--log-hours".to_owned(), hours.to_string()]);
    }
    words
}

fn encoding_args(cluster: &EtcdCluster) -> Vec<String> {
    let Some(options) = &cluster.spec.backup else { return Vec::new() };
    let compresses = options.compression == Some(Compression::Zstd);
    compresses.then(|| "--compress".to_owned()).into_iter().chain(recipient_args(options)).collect()
}

/// For a pre-restore backup, returns the arguments that make the agent check that the restore target is in the store
/// and can be decrypted, before any member is stopped.
pub(super) async fn restore_preflight_args(
    backup: &EtcdBackup,
    backups: &Api<EtcdBackup>,
) -> kube::Result<Vec<String>> {
    let before = backup.annotations().get(BEFORE_RESTORE_ANNOTATION);
    let Some((_, goal)) = before.and_then(|it| it.split_once('/')) else {
        return Ok(Vec::new());
    };
    if goal == LATEST_TARGET {
        return Ok(vec!["--opens".to_owned(), goal.to_owned()]);
    }
    if let Some(moment) = goal.strip_prefix(TARGET_PREFIX) {
        return Ok(vec!["--leads-to".to_owned(), moment.to_owned()]);
    }
    // The cache drops the location of completed backups.
    let status = backups.get_opt(goal).await?.and_then(|it| it.status);
    let whose = status.filter(|it| it.is_encrypted()).and_then(|it| it.cluster);
    let words = whose.map(|whose| ["--opens", goal, "--opens-of", &whose].map(str::to_owned));
    Ok(words.into_iter().flatten().collect())
}

//! What the agent of a backup is told beside member, store and name.
//!
//! Owns: the arguments that only some backups have.
//! Always holds: each backup of a cluster is packed as the cluster says, whoever has asked for it and wherever it goes.

use kube::{Api, ResourceExt};
use serde_json::json;

use crate::{
    agent::LATEST_TARGET,
    api::{Compression, EtcdBackup, EtcdCluster},
    backup::{Attempt, SCHEDULED},
    moment::MARK,
    observe::BEFORE_RESTORE,
    resources::agent_keys::recipients,
    validate::BackedUp,
};

/// Those of an attempt that follow from the backup and its cluster.
pub(super) fn of(backup: &EtcdBackup, goes_by: &BackedUp<'_>, attempt: &Attempt) -> Vec<String> {
    let cluster = &*goes_by.cluster;
    [keep(backup, goes_by), since(cluster), only_found(attempt), log(cluster), packing(cluster)]
        .concat()
}

/// Arguments by which the agent deletes what is not to be kept, where the backup is one of a schedule.
fn keep(backup: &EtcdBackup, goes_by: &BackedUp<'_>) -> Vec<String> {
    let options = goes_by.cluster.spec.backup.as_ref();
    let prunes = goes_by.may_prune && backup.annotations().contains_key(SCHEDULED);
    let rule = options.filter(|_| prunes).map(|it| &it.keep);
    let rule = rule.map(|rule| ["--keep".to_owned(), json!(rule).to_string()]);
    rule.into_iter().flatten().collect()
}

/// Backups of before are not of this cluster, whatever its name.
fn since(cluster: &EtcdCluster) -> Vec<String> {
    let created = cluster.creation_timestamp().map(|it| it.0.to_string());
    let words = created.map(|created| vec!["--cluster-since".to_owned(), created]);
    words.unwrap_or_default()
}

/// What is of before this cluster cannot be made of it.
fn only_found(attempt: &Attempt) -> Vec<String> {
    let word = attempt.only_found.then(|| "--only-found".to_owned());
    word.into_iter().collect()
}

/// The history that the backup belongs to, within which its revision orders it, and how long the log is kept.
fn log(cluster: &EtcdCluster) -> Vec<String> {
    let continuous = cluster.spec.backup.as_ref().and_then(|it| it.continuous.as_ref());
    let mut words =
        vec!["--recoveries".to_owned(), super::history::recoveries(cluster).to_string()];
    if let Some(hours) = continuous.and_then(|it| it.hours()) {
        words.extend(["--log-hours".to_owned(), hours.to_string()]);
    }
    words
}

fn packing(cluster: &EtcdCluster) -> Vec<String> {
    let Some(options) = &cluster.spec.backup else { return Vec::new() };
    let compresses = options.compression == Some(Compression::Zstd);
    compresses.then(|| "--compress".to_owned()).into_iter().chain(recipients(options)).collect()
}

/// Nobody stops for an earlier moment before it is known to be in the store, nor for a backup before a key fits it.
pub(super) async fn way_back(
    backup: &EtcdBackup,
    backups: &Api<EtcdBackup>,
) -> kube::Result<Vec<String>> {
    let before = backup.annotations().get(BEFORE_RESTORE);
    let Some((_, goal)) = before.and_then(|it| it.split_once('/')) else {
        return Ok(Vec::new());
    };
    if goal == LATEST_TARGET {
        return Ok(vec!["--opens".to_owned(), goal.to_owned()]);
    }
    if let Some(moment) = goal.strip_prefix(MARK) {
        return Ok(vec!["--leads-to".to_owned(), moment.to_owned()]);
    }
    // The cache forgets where complete backups are.
    let status = backups.get_opt(goal).await?.and_then(|it| it.status);
    let whose = status.filter(|it| it.is_encrypted()).and_then(|it| it.cluster);
    let words = whose.map(|whose| ["--opens", goal, "--opens-of", &whose].map(str::to_owned));
    Ok(words.into_iter().flatten().collect())
}

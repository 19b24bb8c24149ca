//! Finds the full backup, and the change log files to replay onto it, for a given backup name, revision or time.
//!
//! Invariants: if the store has matches from several clusters with the same name, the search fails and lists those
//! clusters. If a revision cannot be restored, the error names the nearest revisions that can be.

use std::sync::Arc;

use object_store::{ObjectStore, path::Path};
use tracing::warn;

use super::{
    ClusterPathInStore, LATEST_BACKUP,
    backup_for_revision::{
        RevisionsByHistory, record_nearest_revision_before_reuse, select_backup_for_revision,
    },
    catalog::{
        CatalogError, ClusterBackupFiles, MAX_LISTED_BACKUPS, StoredBackup, find_backups_by_name,
        history_id_of, list_files_by_uid, read_manifest, read_manifest_if_valid,
    },
    fetch_error::BackupFetchError,
    latest,
    log::{ContiguousLogFiles, select_contiguous_log_files},
    other_targets::NearestRestorableRevisions,
    packing::DecryptionKeys,
    revision_at_time::find_revision_at_time,
    selection::{
        BackupAndLogToRestore, log_files_for_backup, select_backup_and_following_log_files,
    },
};
use crate::api::{restore_target::RestoreTarget, version::EtcdVersion};

#[derive(Clone, Copy)]
pub(super) struct BackupQuery<'a> {
    /// Name of a backup, or `latest`.
    pub(super) from: &'a str,
    /// If true, `from` is always a literal name: `latest` then means a backup called "latest", not the newest backup.
    pub(super) by_name: bool,
    pub(super) to: Option<RestoreTarget>,
    pub(super) prefix: &'a str,
    /// The etcd version that will restore the backup. Backups from a later minor version are skipped.
    pub(super) reader: Option<EtcdVersion>,
    /// Whether to test the change log, by rebuilding the requested backup from an earlier backup plus the log.
    pub(super) through_log: bool,
    /// The decryption keys. A restore to a time needs them to read the timestamps in encrypted log files.
    pub(super) keys: &'a DecryptionKeys,
}

impl BackupQuery<'_> {
    fn is_for_named_backup(&self) -> bool {
        self.from != LATEST_BACKUP || self.by_name
    }

    fn is_etcd_version_compatible(&self, backup: &StoredBackup) -> bool {
        self.reader.is_none_or(|it| it.check_can_restore(&backup.manifest.etcd_version).is_ok())
    }
}

/// Finds the backup and log files that match `query`. Fails if none match, or if several same-named clusters match.
pub(super) async fn select_backup(
    store: &Arc<dyn ObjectStore>,
    query: &BackupQuery<'_>,
    cluster: &ClusterPathInStore,
) -> Result<BackupAndLogToRestore, BackupFetchError> {
    let clusters = list_files_by_uid(store, cluster, query.prefix).await?;
    let (mut found, mut nearest) = (Vec::new(), NearestRestorableRevisions::default());
    for of_uid in clusters.values() {
        found.extend(find_matching_backups(store, query, of_uid, &mut nearest).await?);
    }
    match found.len() {
        0 => {
            let files = clusters.into_values().flat_map(|it| it.manifests).collect();
            Err(backup_not_found_error(store, query, cluster, files, nearest).await?)
        }
        1 => Ok(found.remove(0)),
        _ => {
            let found = found.into_iter().map(|it| it.stored).collect();
            Err(BackupFetchError::Several { cluster: cluster.to_string(), found })
        }
    }
}

/// Builds the error for a `query` that matched no backup. The error lists the newest backups among `files`.
async fn backup_not_found_error(
    store: &Arc<dyn ObjectStore>,
    query: &BackupQuery<'_>,
    cluster: &ClusterPathInStore,
    mut files: Vec<Path>,
    nearest: NearestRestorableRevisions,
) -> Result<BackupFetchError, CatalogError> {
    files.sort_by(|one, other| other.filename().cmp(&one.filename()));
    files.truncate(MAX_LISTED_BACKUPS);
    let mut others = Vec::new();
    for file in &files {
        others.push(read_manifest(store, file).await?);
    }
    let cluster = cluster.to_string();
    if let Some(to) = query.to.filter(|_| !others.is_empty()) {
        let cluster = match query.is_for_named_backup() {
            true => format!("{cluster} with the name {}", query.from),
            false => cluster,
        };
        return Ok(BackupFetchError::NoMoment { to, cluster, nearest, others });
    }
    let others = others.into_iter().map(|it| it.manifest.name).collect();
    Ok(BackupFetchError::NotFound { name: query.from.to_owned(), cluster, others })
}

/// Searches one cluster's `files` for a backup and change log files that match `query`. Records the restorable
/// revisions closest to the target in `nearest`, for the error message if nothing matches.
async fn find_matching_backups(
    store: &Arc<dyn ObjectStore>,
    query: &BackupQuery<'_>,
    files: &ClusterBackupFiles,
    nearest: &mut NearestRestorableRevisions,
) -> Result<Vec<BackupAndLogToRestore>, BackupFetchError> {
    let is_named = query.is_for_named_backup();
    if !is_named && query.to.is_none() && !query.through_log {
        let found =
            latest::find_latest_state(store, files, |it| query.is_etcd_version_compatible(it))
                .await?;
        return Ok(found.into_iter().collect());
    }
    let mut backups = Vec::new();
    if is_named {
        backups = find_backups_by_name(store, &files.manifests, query.from).await?;
    } else {
        for file in &files.manifests {
            backups.extend(read_manifest_if_valid(store, file).await?);
        }
    }
    let (to, time) = match query.to {
        Some(RestoreTarget::Revision(to)) => (to, None),
        Some(RestoreTarget::Time(time)) => {
            let known =
                find_revision_at_time(store, query.keys, &backups, &files.log, time, nearest)
                    .await?;
            let Some((history, to, logged)) = known else { return Ok(Vec::new()) };
            backups.retain(|it| history_id_of(it) == Some(history));
            (to, Some(logged))
        }
        None => {
            let Some(backup) = backups.into_iter().next() else { return Ok(Vec::new()) };
            if query.through_log
                && let Some(found) =
                    select_earlier_backup_and_change_log(store, query, &backup, files).await?
            {
                return Ok(vec![found]);
            }
            if is_named {
                return Ok(vec![backup.into()]);
            }
            return Ok(vec![select_backup_and_following_log_files(backup, &files.log)]);
        }
    };
    let found = find_backup_for_revision(store, query, files, backups, to, nearest).await?;
    let Some(found) = found else { return Ok(Vec::new()) };
    Ok(vec![BackupAndLogToRestore { time: time.or(found.time), ..found }])
}

/// Searches `backups` for one that `query` can use to restore revision `to`. If there is none, updates `nearest`.
async fn find_backup_for_revision(
    store: &Arc<dyn ObjectStore>,
    query: &BackupQuery<'_>,
    files: &ClusterBackupFiles,
    backups: Vec<StoredBackup>,
    to: i64,
    nearest: &mut NearestRestorableRevisions,
) -> Result<Option<BackupAndLogToRestore>, BackupFetchError> {
    let is_named = query.is_for_named_backup();
    // A named backup is not replaced by another one: reading its snapshot fails with the name of the missing file.
    let is_present = |it: &StoredBackup| is_named || files.has_snapshot(it);
    let is_usable = |it: &StoredBackup| is_present(it) && query.is_etcd_version_compatible(it);
    // A backup name or a time chooses the history, so the log of a later history must not overrule it.
    let is_history_chosen = is_named || matches!(query.to, Some(RestoreTarget::Time(_)));
    let log = (!is_history_chosen).then_some(&files.log);
    let revisions = RevisionsByHistory::collect(&backups, is_usable, log);
    let (mut superseded, mut backups): (Vec<_>, Vec<_>) =
        backups.into_iter().partition(|it| revisions.is_superseded(it, to));
    nearest.may_be_reused |= !superseded.is_empty();
    backups.retain(|it| query.is_etcd_version_compatible(it));
    let (backups, missing): (Vec<_>, Vec<_>) = backups.into_iter().partition(is_present);
    let found = select_backup_for_revision(backups.clone(), &files.log, &revisions, to, nearest);
    let Some(found) = found else {
        superseded.retain(is_usable);
        record_nearest_revision_before_reuse(superseded, &files.log, &revisions, to, nearest);
        return Ok(None);
    };
    let found = break_revision_tie(store, query, files, backups, found).await?;
    let better = found.stored.manifest.revision + 1..=to;
    let skipped = missing.iter().filter(|it| better.contains(&it.manifest.revision));
    let skipped = skipped.map(|it| it.manifest.name.clone()).collect();
    Ok(Some(BackupAndLogToRestore { skipped, ..found }))
}

/// Replaces the backup in `found` with the best of the `backups` that have the same history and revision. They can
/// differ, because changes to users and roles do not raise the revision.
///
/// Prefers the last backup before the target, then the first one after it. Skips those that cannot be decrypted.
async fn break_revision_tie(
    store: &Arc<dyn ObjectStore>,
    query: &BackupQuery<'_>,
    files: &ClusterBackupFiles,
    mut backups: Vec<StoredBackup>,
    found: BackupAndLogToRestore,
) -> Result<BackupAndLogToRestore, BackupFetchError> {
    let (history, revision) = (history_id_of(&found.stored), found.stored.manifest.revision);
    backups.retain(|it| {
        history_id_of(it) == history && it.manifest.revision == revision && files.has_snapshot(it)
    });
    let is_rolled_back = found.to < Some(revision);
    if backups.len() < 2 || history.is_none() || is_rolled_back {
        return Ok(found);
    }
    backups.sort_by_key(|it| it.manifest.time);
    let before_target = match query.to {
        _ if found.to > Some(revision) => backups.len(),
        // A backup's time is rounded down to a whole second.
        Some(RestoreTarget::Time(time)) => {
            backups.partition_point(|it| it.manifest.time.as_second() < time.as_second())
        }
        _ => 0,
    };
    backups[..before_target].reverse();
    for backup in backups {
        let candidate = BackupAndLogToRestore::from(backup);
        let checked = candidate.check_keys_can_decrypt(store, query.keys).await;
        if let Err(BackupFetchError::Encrypted(..) | BackupFetchError::Unpack(..)) = &checked {
            warn!(backup = %candidate.stored.manifest.name, "skipping a backup that cannot be decrypted");
            continue;
        }
        checked?;
        let time = found.time.max(candidate.time);
        return Ok(BackupAndLogToRestore { stored: candidate.stored, time, ..found });
    }
    Ok(found)
}

/// Selects an earlier backup and the change log files that roll it forward to `backup`. Used to test the change log.
///
/// Returns `None` if the log has a gap, or if `query`'s etcd version and keys cannot read the earlier backup.
async fn select_earlier_backup_and_change_log(
    store: &Arc<dyn ObjectStore>,
    query: &BackupQuery<'_>,
    backup: &StoredBackup,
    files: &ClusterBackupFiles,
) -> Result<Option<BackupAndLogToRestore>, BackupFetchError> {
    let (of, history) = (&backup.manifest, history_id_of(backup));
    for file in &files.manifests {
        let Some(stored) = read_manifest_if_valid(store, file).await? else { continue };
        let it = &stored.manifest;
        let is_before =
            it.revision < of.revision && history.is_some() && history_id_of(&stored) == history;
        let has_same_authentication = it.authentication == of.authentication;
        if !is_before || !query.is_etcd_version_compatible(&stored) || !has_same_authentication {
            continue;
        }
        let log = log_files_for_backup(&stored, &files.log);
        let ContiguousLogFiles { files, last } =
            select_contiguous_log_files(log, it.revision, of.revision);
        if last != of.revision {
            return Ok(None);
        }
        let mut found = BackupAndLogToRestore::with_log_files(stored, files, last);
        found.compact = Some(of.compact_revision);
        // If the earlier backup's key was retired, test this backup on its own instead of failing.
        let is_of_other_keys = found.stored.manifest.recipients != of.recipients;
        let is_locked = is_of_other_keys
            && matches!(
                found.check_keys_can_decrypt(store, query.keys).await,
                Err(BackupFetchError::Encrypted(..))
            );
        return Ok((!is_locked).then_some(found));
    }
    Ok(None)
}

#[cfg(test)]
mod tests;

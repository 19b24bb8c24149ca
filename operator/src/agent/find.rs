//! Finds the full backup, and the change log files to replay onto it, for a given backup name, revision or time.
//!
//! Invariants: if the store has matches from several clusters with the same name, the search fails and lists those
//! clusters. If a revision cannot be restored, the error names the nearest revisions that can be.

use std::sync::Arc;

use object_store::{ObjectStore, path::Path};
use tracing::warn;

use super::{
    ClusterPathInStore, LATEST_BACKUP,
    backup_for_revision::{RevisionsByHistory, select_backup_for_revision},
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
    mut backups: Vec<StoredBackup>,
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
    nearest.is_target_reused |= backups.iter().any(|it| revisions.is_superseded(it, to));
    backups.retain(|it| !revisions.is_superseded(it, to) && query.is_etcd_version_compatible(it));
    let (backups, missing): (Vec<_>, Vec<_>) = backups.into_iter().partition(is_present);
    let found = select_backup_for_revision(backups.clone(), &files.log, &revisions, to, nearest);
    let Some(found) = found else { return Ok(None) };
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
mod tests {
    use jiff::{SignedDuration, Timestamp};
    use object_store::ObjectStoreExt;

    use super::*;
    use crate::{
        agent::{
            fixtures::{
                TEST_HISTORY_ID, cluster_dir, manifest_json, memory_store, put_text_file,
                time_at_hour,
            },
            log::{LogFileBuilder, LogFileRange, RevisionHistoryId},
            manifest::backup_file_stem,
            packing::EncryptionRecipients,
        },
        database::{KeyValue, PutOrDeleteEvent},
    };

    fn at_minute(minute: i64) -> Timestamp {
        time_at_hour(1) + SignedDuration::from_mins(minute)
    }

    /// Returns the name of the backup that restores `to`. Backups `b0` to `b3`, named after their minute, all have
    /// revision 10, and the log has revision 11. The key of the backup at minute `locked` is missing.
    async fn select_among_tied_backups(to: RestoreTarget, locked: Option<i64>) -> String {
        let store = memory_store();
        let public = ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p".to_owned()];
        let recipients = EncryptionRecipients::parse(&public).expect("valid").expect("a key");
        for minute in 0..=3 {
            let path =
                |suffix: &str| cluster_dir().join(format!("20261220T010{minute}00Z-10-b.{suffix}"));
            let mut manifest =
                manifest_json(&format!("b{minute}"), at_minute(minute), 10, TEST_HISTORY_ID);
            if locked == Some(minute) {
                manifest["recipients"] = serde_json::json!(public);
                let bytes = recipients.encrypt(b"x").expect("a file");
                store.put(&path("db.age"), bytes.into()).await.expect("an upload");
            } else {
                put_text_file(&store, &path("db"), "x").await;
            }
            put_text_file(&store, &path("json"), manifest).await;
        }
        let mut file = LogFileBuilder::new_after_revision(10).expect("a file");
        file.append_timestamp_line(at_minute(0)).expect("a line");
        let kv = KeyValue { key: "k".into(), mod_revision: 11, ..KeyValue::default() };
        file.append_revision(vec![PutOrDeleteEvent { is_deletion: false, kv }], Some(at_minute(4)))
            .expect("a write");
        let (span, bytes) = file.finish(at_minute(4)).expect("a file");
        let path = span.file_path(&cluster_dir(), TEST_HISTORY_ID);
        store.put(&path, bytes.into()).await.expect("an upload");
        select_backup_name(&store, LATEST_BACKUP, to).await.expect("found")
    }

    async fn select_backup_name(
        store: &Arc<dyn ObjectStore>,
        from: &str,
        to: RestoreTarget,
    ) -> Result<String, String> {
        let query = BackupQuery {
            from,
            by_name: false,
            to: Some(to),
            prefix: "",
            reader: None,
            through_log: false,
            keys: &DecryptionKeys::default(),
        };
        let cluster = "shop/demo/u".parse().expect("a name");
        let found = select_backup(store, &query, &cluster).await;
        found.map(|it| it.stored.manifest.name).map_err(|error| error.to_string())
    }

    /// Returns a store in which the backup `old` has revision 10. After a quorum recovery, `later` gives the compaction
    /// revision and the revision of each backup named `new`, and `log` gives the first and last revision of each log
    /// file. The snapshot of revision 13 is missing.
    async fn store_after_quorum_recovery(
        later: &[(i64, i64)],
        log: &[(i64, i64)],
    ) -> Arc<dyn ObjectStore> {
        let store = memory_store();
        let recovered = RevisionHistoryId { recoveries: 1, ..TEST_HISTORY_ID };
        let later = later.iter().map(|revisions| ("new", *revisions, recovered));
        let all = [("old", (-1, 10), TEST_HISTORY_ID)].into_iter().chain(later);
        for (minute, (name, (compacted, revision), history)) in (0..).zip(all) {
            let stem = backup_file_stem(at_minute(minute), revision, name);
            let mut manifest = manifest_json(name, at_minute(minute), revision, history);
            manifest["compactRevision"] = compacted.into();
            if revision != 13 {
                put_text_file(&store, &cluster_dir().join(format!("{stem}.db")), "x").await;
            }
            put_text_file(&store, &cluster_dir().join(format!("{stem}.json")), manifest).await;
        }
        for &(first, last) in log {
            let span = LogFileRange { first, last, until: at_minute(9) };
            put_text_file(&store, &span.file_path(&cluster_dir(), recovered), "x").await;
        }
        store
    }

    #[tokio::test]
    async fn a_revision_that_is_known_to_be_reused_does_not_select_the_discarded_write() {
        let to = RestoreTarget::Revision(10);
        for (later, log, expected, case) in [
            (&[(-1, 8), (9, 12)][..], &[][..], Some("new"), "reused, and in a backup"),
            (&[(9, 12)], &[], Some("new"), "possibly reused, and in a backup"),
            (&[(-1, 8)], &[(9, 12)], Some("new"), "reused, and in the log"),
            (&[(-1, 8)], &[], Some("old"), "not reached since the recovery"),
            (&[(-1, 8)], &[(9, 9), (10, 9)], Some("old"), "not reached by the log"),
            (&[(12, 12), (15, 15)], &[], Some("old"), "possibly written before the recovery"),
            (&[(9, 13)], &[], Some("old"), "possibly written before, and a snapshot is missing"),
            (&[], &[(11, 12)], Some("old"), "possibly written before the log starts"),
            (&[(-1, 8), (12, 12)], &[], None, "compacted"),
            (&[(-1, 8), (9, 13)], &[], None, "in a missing snapshot"),
            (&[(-1, 8)], &[(9, 9), (11, 12)], None, "in a gap of the log"),
            (&[(-1, 8)], &[(11, 12)], None, "between a backup and the log"),
            (&[(-1, 8)], &[(11, 10)], None, "between a backup and a log file without writes"),
            (&[(12, 12)], &[(9, 9)], None, "between the log and a backup"),
            (&[], &[(9, 12)], None, "in a log without a backup"),
            (&[], &[(10, 10)], None, "the only write in a log without a backup"),
        ] {
            let store = store_after_quorum_recovery(later, log).await;
            let selected = select_backup_name(&store, LATEST_BACKUP, to).await;
            assert_eq!(selected.as_deref().ok(), expected, "{case}");
            if let Err(error) = selected {
                assert!(error.contains("a write that the recovery discarded"), "{case}: {error}");
            }
        }
    }

    #[tokio::test]
    async fn a_backup_name_or_a_time_selects_the_discarded_write() {
        let store = store_after_quorum_recovery(&[], &[(9, 12)]).await;
        let mut file = LogFileBuilder::new_after_revision(10).expect("a file");
        file.append_timestamp_line(at_minute(1)).expect("a line");
        let (span, bytes) = file.finish(at_minute(1)).expect("a file");
        let path = span.file_path(&cluster_dir(), TEST_HISTORY_ID);
        store.put(&path, bytes.into()).await.expect("an upload");
        for (from, to) in [
            ("old", RestoreTarget::Revision(10)),
            (LATEST_BACKUP, RestoreTarget::Time(at_minute(1))),
        ] {
            assert_eq!(select_backup_name(&store, from, to).await.as_deref(), Ok("old"), "{to}");
        }
    }

    #[tokio::test]
    async fn a_discarded_write_is_not_advised_as_the_nearest_revision() {
        let store = store_after_quorum_recovery(&[(-1, 8)], &[(11, 12)]).await;
        let selected = select_backup_name(&store, LATEST_BACKUP, RestoreTarget::Revision(20)).await;
        let error = selected.expect_err("no history has reached the target");
        assert!(error.contains("The nearest restorable revision is 8."), "{error}");
    }

    #[tokio::test]
    async fn the_last_readable_backup_before_the_target_wins_a_revision_tie() {
        let time = at_minute(1) + SignedDuration::from_secs(30);
        for (to, locked, expected) in [
            (RestoreTarget::Revision(11), None, "b3"),
            (RestoreTarget::Revision(11), Some(3), "b2"),
            (RestoreTarget::Time(time), None, "b1"),
            (RestoreTarget::Time(time), Some(1), "b0"),
            // Every backup was taken after the write of revision 10.
            (RestoreTarget::Revision(10), None, "b0"),
            (RestoreTarget::Revision(10), Some(0), "b1"),
        ] {
            assert_eq!(select_among_tied_backups(to, locked).await, expected, "{to}, {locked:?}");
        }
    }
}

//! Selects the backup and log files that restore a cluster's latest state. The latest state is the highest revision
//! since the cluster's last restore or quorum recovery. If a file needed to reach that revision is missing, the search
//! fails instead of falling back to an older state.

use std::{collections::BTreeSet, sync::Arc};

use object_store::ObjectStore;

use super::{
    ArchiveChangeLogJob,
    catalog::{
        ClusterBackupFiles, StoredBackup, history_id_of, list_files_by_uid, read_manifest,
        read_manifest_if_valid,
    },
    fetch_error::{BackupFetchError, LatestStateNotRestorableError},
    log::RevisionHistoryId,
    restore_marker::RestoreMarker,
    selection::{
        BackupAndLogToRestore, log_files_for_backup, select_backup_and_following_log_files,
    },
};
use crate::restorable::{RestorableRevisions, RevisionGap, RevisionsInBackupsAndVolumes};

/// Selects the backup and log files that restore the latest state. Returns `None` if the cluster has no backup.
pub(super) async fn find_latest_state(
    store: &Arc<dyn ObjectStore>,
    files: &ClusterBackupFiles,
    is_readable: impl Fn(&StoredBackup) -> bool,
) -> Result<Option<BackupAndLogToRestore>, BackupFetchError> {
    let backups = read_backups(store, files).await?;
    if backups.is_empty() {
        return Ok(None);
    }
    let found = select_latest_state(backups, files, is_readable)?;
    let revision = found.restored_revision_and_time().revision;
    let markers = RestoreMarker::find_all(files.paths());
    let is_discarded = markers.iter().any(|it| it.has_discarded(revision));
    Ok(Some(BackupAndLogToRestore { is_discarded, ..found }))
}

/// Returns the highest revision that can be restored from the backup store for `job.cluster`.
///
/// Returns `None` if the store is unreadable. Also returns `None` if a quorum recovery has happened since the latest
/// backup, because revisions from before and after a recovery are not comparable.
pub(super) async fn highest_restorable_revision(
    store: &Arc<dyn ObjectStore>,
    job: &ArchiveChangeLogJob,
) -> Option<i64> {
    let (_, files) =
        list_files_by_uid(store, &job.cluster, job.store.prefix()).await.ok()?.pop_first()?;
    let backups = read_backups(store, &files).await.ok()?;
    backups.first()?;
    history_id_of(newest_backup_since_last_recovery(&backups))
        .filter(|it| it.recoveries == job.recoveries)?;
    select_latest_state(backups, &files, |_| true)
        .map_or_else(|it| it.gap.restorable, |it| Some(it.restored_revision_and_time().revision))
}

/// Reads the backup manifests in `files`, newest first. An invalid newest manifest is an error, because that backup may
/// hold the cluster's latest state. Older invalid manifests are skipped.
async fn read_backups(
    store: &Arc<dyn ObjectStore>,
    files: &ClusterBackupFiles,
) -> Result<Vec<StoredBackup>, BackupFetchError> {
    let Some((newest, older)) = files.manifests.split_first() else { return Ok(Vec::new()) };
    let mut backups = vec![read_manifest(store, newest).await?];
    for file in older {
        backups.extend(read_manifest_if_valid(store, file).await?);
    }
    check_order_of_restores(&backups, files)?;
    Ok(backups)
}

/// Fails if the backup with the highest revision belongs to another etcd cluster than the newest backup, unless it was
/// uploaded later. Earlier builds did not always raise the revision above those of earlier restores.
fn check_order_of_restores(
    backups: &[StoredBackup],
    files: &ClusterBackupFiles,
) -> Result<(), BackupFetchError> {
    let (newest, highest) = (&backups[0], newest_backup_since_last_recovery(backups));
    let cluster_id = |backup| history_id_of(backup).map(|it| it.cluster);
    if cluster_id(newest) == cluster_id(highest) || files.was_uploaded_after(highest, newest) {
        return Ok(());
    }
    let (newest, highest) = (newest.manifest.name.clone(), highest.manifest.name.clone());
    Err(BackupFetchError::AmbiguousLatest { newest, highest })
}

/// Selects the backup and log files that reach the highest revision. `backups` must be non-empty and newest first.
fn select_latest_state(
    mut backups: Vec<StoredBackup>,
    files: &ClusterBackupFiles,
    is_readable: impl Fn(&StoredBackup) -> bool,
) -> Result<BackupAndLogToRestore, LatestStateNotRestorableError> {
    let newest = newest_backup_since_last_recovery(&backups).clone();
    if let Some(known) = last_revision_in_orphaned_log_files(&backups, files) {
        let gap = RevisionGap { restorable: None, known };
        return Err(LatestStateNotRestorableError { gap, backup: None });
    }
    // Without a recorded history, an older backup with a higher revision is from before a quorum recovery.
    backups.retain(|it| match history_id_of(&newest) {
        Some(history) => history_id_of(it) == Some(history),
        None => it.manifest.revision <= newest.manifest.revision,
    });
    let (complete, missing): (Vec<_>, Vec<_>) =
        backups.into_iter().partition(|it| files.has_snapshot(it));
    let revisions =
        |backups: &[StoredBackup]| backups.iter().map(|it| it.manifest.revision).collect();
    let log = log_files_for_backup(&newest, &files.log);
    let restorable = RestorableRevisions::from_backups_and_volumes(RevisionsInBackupsAndVolumes {
        snapshots: revisions(&complete),
        missing_snapshots: revisions(&missing),
        log: log.iter().map(|(span, _)| (span.first, span.last)).collect(),
        volumes: Vec::new(),
    });
    let missing_after = |revision: Option<i64>| {
        let later = missing.iter().filter(move |it| Some(it.manifest.revision) > revision);
        later.map(|it| it.manifest.name.clone())
    };
    let last_range_start = restorable.ranges.last().map_or(0, |it| *it.start());
    let reaching = complete.into_iter().filter(|it| it.manifest.revision >= last_range_start);
    let base = choose_base_backup(reaching.collect(), is_readable);
    match (restorable.gap_after_newest_restorable_revision(), base) {
        (None, Some(base)) => {
            let skipped = missing_after(Some(base.manifest.revision)).collect();
            Ok(BackupAndLogToRestore {
                skipped,
                ..select_backup_and_following_log_files(base, &files.log)
            })
        }
        (gap, _) => {
            let gap =
                gap.unwrap_or(RevisionGap { restorable: None, known: newest.manifest.revision });
            Err(LatestStateNotRestorableError { gap, backup: missing_after(gap.restorable).next() })
        }
    }
}

/// Returns the backup with the highest revision. If etcd cannot read that one, as after a downgrade, prefers an earlier
/// one that `is_readable`. Both must agree on authentication, because the log does not record that it was enabled.
fn choose_base_backup(
    mut backups: Vec<StoredBackup>,
    is_readable: impl Fn(&StoredBackup) -> bool,
) -> Option<StoredBackup> {
    backups.sort_by_key(|it| (it.manifest.revision, it.manifest.time));
    let last = backups.last()?;
    let can_replace_last = |it: &&StoredBackup| {
        is_readable(it) && it.manifest.authentication == last.manifest.authentication
    };
    Some(backups.iter().rfind(can_replace_last).unwrap_or(last).clone())
}

/// Returns the last requested backup since the cluster's last restore and quorum recovery.
///
/// A backup's time does not show its history: it is the time of the request, and the clock may have been wrong. Instead,
/// each restore raises the revision, and each recovery raises a counter.
fn newest_backup_since_last_recovery(backups: &[StoredBackup]) -> &StoredBackup {
    let histories =
        backups.iter().rev().filter_map(|it| Some((it.manifest.revision, history_id_of(it)?)));
    let highest = histories
        .max_by_key(|(revision, _)| *revision)
        .filter(|_| history_id_of(&backups[0]).is_some());
    let Some((_, RevisionHistoryId { cluster, .. })) = highest else { return &backups[0] };
    let recoveries = |it: &&StoredBackup| {
        history_id_of(it).filter(|it| it.cluster == cluster).map(|it| it.recoveries)
    };
    backups.iter().rev().max_by_key(recoveries).unwrap_or(&backups[0])
}

/// Returns the highest revision in the orphaned change log files. A file is orphaned if there is no full backup to
/// replay it onto. Ignores files that end before the newest backup was taken, unless their cluster ID and revision show
/// that they follow a later restore.
fn last_revision_in_orphaned_log_files(
    backups: &[StoredBackup],
    files: &ClusterBackupFiles,
) -> Option<i64> {
    let newest = backups.iter().map(|it| it.manifest.time).max()?;
    let has_no_backup = |history| backups.iter().all(|it| history_id_of(it) != Some(history));
    let orphans = files.log.iter().filter(|(history, _)| has_no_backup(**history));
    let highest = backups.iter().map(|it| it.manifest.revision).max()?;
    let clusters: BTreeSet<u64> =
        backups.iter().filter_map(history_id_of).map(|it| it.cluster).collect();
    let is_restored =
        |history: &RevisionHistoryId| !clusters.is_empty() && !clusters.contains(&history.cluster);
    let spans =
        orphans.flat_map(|(history, files)| files.iter().map(move |(span, _)| (history, span)));
    let later = spans.filter(|(history, span)| {
        span.until > newest || span.last > highest && is_restored(history)
    });
    later.map(|(_, span)| span.last).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::{
        fixtures::{
            TEST_HISTORY_ID, cluster_dir, manifest_json, memory_store, put_text_file, time_at_hour,
        },
        log::LogFileRange,
        protocol::RestoredRevisionAndTime,
    };

    #[derive(Clone, Copy)]
    enum StoreFixture {
        /// A backup with its hour and revision.
        Backup(u32, i64),
        /// A backup whose snapshot is missing, with its hour and revision.
        Manifest(u32, i64),
        /// A log file with its hour, first and last revision.
        Log(u32, i64, i64),
        /// A quorum recovery: the objects after it belong to the next history.
        Recovery,
        /// An in-place restore: the objects after it belong to a new etcd cluster.
        Restore,
    }
    use StoreFixture::*;

    async fn store_with(objects: &[StoreFixture]) -> Arc<dyn ObjectStore> {
        let (store, mut history) = (memory_store(), TEST_HISTORY_ID);
        for object in objects {
            match *object {
                Backup(hour, revision) | Manifest(hour, revision) => {
                    let manifest =
                        manifest_json(&format!("b{hour}"), time_at_hour(hour), revision, history);
                    let stem = format!("20261220T{hour:02}0000Z-{revision}-b");
                    put_text_file(&store, &cluster_dir().join(format!("{stem}.json")), manifest)
                        .await;
                    if matches!(object, Backup(..)) {
                        put_text_file(&store, &cluster_dir().join(format!("{stem}.db")), "").await;
                    }
                }
                Log(hour, first, last) => {
                    let span = LogFileRange { first, last, until: time_at_hour(hour) };
                    put_text_file(&store, &span.file_path(&cluster_dir(), history), "").await;
                }
                Recovery => history.recoveries += 1,
                Restore => history.cluster += 1,
            }
        }
        store
    }

    async fn latest_state(objects: &[StoreFixture]) -> Result<RestoredRevisionAndTime, String> {
        let store = store_with(objects).await;
        let cluster = "shop/demo/u".parse().expect("a name");
        let clusters = list_files_by_uid(&store, &cluster, "").await.expect("a listing");
        let found = find_latest_state(&store, &clusters["u"], |_| true).await;
        Ok(found.map_err(|why| why.to_string())?.expect("a backup").restored_revision_and_time())
    }

    #[tokio::test]
    async fn the_latest_state_is_the_end_of_the_newest_history() {
        for (objects, revision, hour) in [
            (vec![Backup(1, 10), Log(2, 11, 20), Log(3, 21, 25)], 25, 3),
            (vec![Backup(1, 10), Log(2, 11, 12), Backup(3, 30), Log(4, 31, 32)], 32, 4),
            (vec![Backup(1, 10), Log(2, 11, 90), Recovery, Backup(3, 15)], 15, 3),
        ] {
            let (time, skipped) = (Some(time_at_hour(hour)), Vec::new());
            let expected = RestoredRevisionAndTime { revision, time, skipped };
            assert_eq!(latest_state(&objects).await, Ok(expected));
        }
    }

    #[tokio::test]
    async fn a_backup_without_its_snapshot_is_skipped_if_the_log_replaces_it() {
        let reached =
            latest_state(&[Backup(1, 10), Log(2, 11, 20), Manifest(3, 20), Log(4, 21, 25)]).await;
        let (time, skipped) = (Some(time_at_hour(4)), vec!["b3".into()]);
        assert_eq!(reached, Ok(RestoredRevisionAndTime { revision: 25, time, skipped }));
    }

    #[tokio::test]
    async fn a_missing_object_is_an_error_that_names_what_can_be_restored() {
        let log_gap = vec![Backup(1, 10), Log(2, 11, 12), Log(4, 20, 25)];
        let orphaned_log = vec![Backup(1, 10), Recovery, Log(4, 21, 25)];
        for (objects, cause, advice) in [
            (log_gap, "file after revision 12", "`to: 12`"),
            (vec![Backup(1, 10), Manifest(3, 20)], "snapshot of backup b3", "`to: 10`"),
            (vec![Manifest(3, 20), Log(4, 21, 25)], "snapshot of backup b3", "older backup"),
            (orphaned_log, "a full backup to start from", "older backup"),
        ] {
            let error = latest_state(&objects).await.expect_err(cause);
            assert!(error.contains(cause) && error.contains(advice), "{error}");
        }
    }

    #[tokio::test]
    async fn a_revision_is_reached_past_a_backup_without_its_snapshot() {
        use crate::{agent::find, api::restore_target::RestoreTarget};
        let store =
            store_with(&[Backup(1, 10), Log(2, 11, 20), Manifest(3, 20), Log(4, 21, 25)]).await;
        let query = find::BackupQuery {
            from: crate::agent::LATEST_BACKUP,
            by_name: false,
            to: Some(RestoreTarget::Revision(22)),
            prefix: "",
            reader: None,
            through_log: false,
            keys: &Default::default(),
        };
        let cluster = "shop/demo/u".parse().expect("a name");
        let found = find::select_backup(&store, &query, &cluster).await.expect("found");
        let reached = found.restored_revision_and_time();
        assert_eq!((reached.revision, reached.skipped), (22, vec!["b3".to_owned()]));
    }

    #[tokio::test]
    async fn a_backup_that_was_requested_first_and_taken_last_is_the_latest() {
        let revision = async |objects| latest_state(objects).await.map(|it| it.revision);
        assert_eq!(revision(&[Backup(2, 54), Backup(1, 68)]).await, Ok(68));
        assert_eq!(revision(&[Backup(2, 54), Recovery, Backup(1, 40)]).await, Ok(40));
    }

    #[tokio::test]
    async fn a_backup_from_before_a_restore_is_not_the_latest_whatever_its_time() {
        let revision = async |objects| latest_state(objects).await.map(|it| it.revision);
        assert_eq!(revision(&[Backup(23, 10), Restore, Backup(2, 1000)]).await, Ok(1000));
        let with_log = [Backup(23, 10), Restore, Backup(2, 1000), Log(3, 1001, 1005)];
        assert_eq!(revision(&with_log).await, Ok(1005));
        let recovered = [Backup(23, 10), Restore, Backup(2, 1000), Recovery, Backup(3, 900)];
        assert_eq!(revision(&recovered).await, Ok(900));
    }

    #[tokio::test]
    async fn a_restore_that_lowered_the_revision_makes_the_latest_state_ambiguous() {
        let error = latest_state(&[Backup(1, 1000), Restore, Backup(3, 10)]).await;
        assert!(error.as_ref().is_err_and(|it| it.contains("b3 has a later time")), "{error:?}");
    }

    #[tokio::test]
    async fn a_log_without_a_backup_is_reported_although_an_earlier_backup_has_a_later_time() {
        let error = latest_state(&[Backup(23, 10), Restore, Log(3, 1001, 1005)]).await;
        assert!(error.as_ref().is_err_and(|it| it.contains("1005")), "{error:?}");
    }

    #[tokio::test]
    async fn after_a_downgrade_the_log_is_replayed_onto_a_backup_that_etcd_can_read() {
        for (log_end, authentication, expected) in
            [(25, None, ("older", 25)), (15, None, ("b3", 20)), (25, Some(false), ("b3", 25))]
        {
            let store = store_with(&[Backup(1, 10), Log(2, 11, log_end), Backup(3, 20)]).await;
            let mut manifest = manifest_json("older", time_at_hour(1), 10, TEST_HISTORY_ID);
            manifest["etcdVersion"] = "3.5.26".into();
            manifest["authentication"] = authentication.into();
            put_text_file(&store, &cluster_dir().join("20261220T010000Z-10-b.json"), manifest)
                .await;
            let query = crate::agent::find::BackupQuery {
                from: crate::agent::LATEST_BACKUP,
                by_name: false,
                to: None,
                prefix: "",
                reader: "3.5.26".parse().ok(),
                through_log: false,
                keys: &Default::default(),
            };
            let cluster = "shop/demo/u".parse().expect("a name");
            let found = crate::agent::find::select_backup(&store, &query, &cluster).await;
            let found = found.expect("a backup");
            let revision = found.restored_revision_and_time().revision;
            assert_eq!((found.stored.manifest.name.as_str(), revision), expected);
        }
    }
}

//! Finds the revision from which the log archiver resumes. That revision is read from the store, so each run continues
//! where the previous one ended.

use std::{cmp::Reverse, sync::Arc};

use futures::TryStreamExt;
use jiff::Timestamp;
use object_store::{ObjectStore, path::Path};

use super::{ArchiverError, watch::WriteEventsInRevision};
use crate::{
    agent::{
        ArchiveChangeLogJob,
        catalog::{CatalogError, history_id_of, list_cluster_files, read_manifest_if_valid},
        log::{
            BackupLogEntry, LogFileRange, RevisionHistoryId, RevisionPutsFingerprint, read_entries,
        },
        manifest::{MANIFEST_SUFFIX, revision_in_file_name},
        packing::stream_raw_file,
    },
    restorable::{RestorableRevisions, RevisionsInBackupsAndVolumes},
};

/// The point at which the log archiver resumes: the last revision in the backup store, and what is known about it.
#[derive(Clone, Debug)]
pub(super) struct ResumePosition {
    pub(super) last: i64,
    /// The time up to which the backup store has every write that etcd acknowledged.
    pub(super) until: Timestamp,
    /// The writes of revision `last`, or empty if unknown. Used to check that the cluster still matches the log.
    pub(super) writes: WriteEventsInRevision,
    /// A hash of the writes of revision `last`, set instead of `writes` if the log is encrypted. The archiver cannot
    /// decrypt a log file, so it reads this hash from the file's name to check that the cluster still matches the log.
    pub(super) fingerprint: Option<RevisionPutsFingerprint>,
    /// The etcd version that took the newest full backup. Used to detect a downgrade that makes the backup unreadable.
    pub(super) made_by: Option<String>,
    pub(super) resume_mode: ArchiverResumeMode,
}

/// Whether the log archiver resumes after a full backup or at the end of an existing change log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ArchiverResumeMode {
    /// The archiver resumes from the revision of a full backup.
    Backup,
    /// The archiver appends to an existing change log, which follows on from a full backup without a gap.
    Log,
    /// The archiver appends to a change log that has a gap. `from` is the last missing revision. New writes become
    /// restorable only once there is a full backup at revision `from` or later.
    Detached {
        from: i64,
        /// Whether the archiver has already asked the operator for a full backup. The archiver records each request by
        /// uploading an empty log file.
        is_requested: bool,
    },
}

impl ResumePosition {
    /// Creates a position that resumes after revision `last`. The store has every acknowledged write up to the time
    /// `until`. Leaves `writes`, `fingerprint` and `made_by` empty.
    pub(super) fn new(last: i64, until: Timestamp, origin: ArchiverResumeMode) -> Self {
        Self {
            last,
            until,
            writes: Vec::new(),
            fingerprint: None,
            made_by: None,
            resume_mode: origin,
        }
    }
}

/// Finds the revision after which the archiver resumes. Returns `None` if the store has neither a full backup nor a
/// change log for `history`.
///
/// Normally this is the log's last revision. If `can_continue` rejects that revision, or its log file is unreadable,
/// the archiver resumes from a newer full backup instead, if there is one. That is a last resort, because it leaves a
/// gap in the log: revisions after the gap can be restored only until that backup is pruned.
pub(super) async fn find_resume_position(
    store: &Arc<dyn ObjectStore>,
    job: &ArchiveChangeLogJob,
    history: RevisionHistoryId,
    can_continue: impl Fn(i64) -> bool,
) -> Result<Option<ResumePosition>, ArchiverError> {
    let files = list_cluster_files(store, &job.cluster, job.store.prefix()).await?;
    let files: Vec<Path> = files.into_iter().map(|it| it.location).collect();
    let logs = files.iter().filter_map(|file| Some((LogFileRange::parse_path(file)?, file)));
    let own = logs.filter_map(|((of, span), file)| (of == history).then_some((span, file)));
    let mut spans: Vec<(LogFileRange, &Path)> = own.collect();
    spans.sort_by_key(|(span, _)| (span.last, span.until, span.first));
    let backup = position_of_newest_backup(store, &files, history).await?;
    let Some((span, _)) = spans.last() else { return Ok(backup) };
    let (last, until) = (span.last, span.until);
    let made_by = backup.as_ref().and_then(|it| it.made_by.clone());
    let from = last_revision_missing_from_change_log(spans.iter().map(|(span, _)| *span).collect());
    let origin = match backup.as_ref().is_some_and(|it| it.last >= from) {
        true => ArchiverResumeMode::Log,
        false => ArchiverResumeMode::Detached { from, is_requested: span.first > last },
    };
    let later_backup = backup.filter(|it| it.last >= last);
    if later_backup.is_some() && !can_continue(last) {
        return Ok(later_backup);
    }
    // The newest file may be empty, so find the one that contains revision `last`.
    let written = spans.iter().rev().find(|(span, _)| span.last == last && span.first <= last);
    let fingerprint = written.and_then(|(_, file)| RevisionPutsFingerprint::from_path(file));
    let writes = match written.filter(|_| fingerprint.is_none()) {
        Some((_, file)) => read_writes_at_revision(store, file, last).await,
        None => Ok(WriteEventsInRevision::new()),
    };
    let position =
        |writes| ResumePosition { last, until, writes, fingerprint, made_by, resume_mode: origin };
    match writes {
        Ok(writes) => Ok(Some(position(writes))),
        Err(damaged) => later_backup.map(Some).ok_or(damaged),
    }
}

/// Returns the last revision of the last gap in the change log, or 0 if the log is complete from revision 1. For
/// example, files with revisions 1-10 and 21-30 give 20.
fn last_revision_missing_from_change_log(file_ranges: Vec<LogFileRange>) -> i64 {
    let log: Vec<_> = file_ranges.into_iter().map(|it| (it.first, it.last)).collect();
    // With a snapshot just before every file, a new range starts only after a gap.
    let snapshots = log.iter().map(|(first, _)| (first - 1).max(0)).collect();
    let copies = RevisionsInBackupsAndVolumes { snapshots, log, ..Default::default() };
    RestorableRevisions::from_backups_and_volumes(copies).ranges.last().map_or(0, |it| *it.start())
}

/// Returns the revision of the newest full backup with the given history ID (cluster ID and number of quorum
/// recoveries). Lists only the top level of `folder`, to skip the many change log files below it.
pub(super) async fn newest_backup_revision(
    store: &Arc<dyn ObjectStore>,
    folder: &Path,
    history: RevisionHistoryId,
) -> Result<Option<i64>, ArchiverError> {
    let listing = store.list_with_delimiter(Some(folder)).await;
    let listing = listing.map_err(|error| CatalogError::Read(folder.to_string(), error))?;
    let files: Vec<Path> = listing.objects.into_iter().map(|it| it.location).collect();
    Ok(position_of_newest_backup(store, &files, history).await?.map(|it| it.last))
}

/// Returns the position of the backup with the highest revision in `history`, among those that have their snapshot.
async fn position_of_newest_backup(
    store: &Arc<dyn ObjectStore>,
    files: &[Path],
    history: RevisionHistoryId,
) -> Result<Option<ResumePosition>, ArchiverError> {
    let mut manifests: Vec<&Path> =
        files.iter().filter(|it| it.as_ref().ends_with(MANIFEST_SUFFIX)).collect();
    // A backup's time is that of its request, and may come from a wrong clock.
    manifests.sort_by_key(|it| Reverse((revision_in_file_name(it), it.filename())));
    for file in manifests {
        let Some(stored) = read_manifest_if_valid(store, file).await? else { continue };
        if history_id_of(&stored) == Some(history) && files.contains(&stored.snapshot_path()) {
            let backup = stored.manifest;
            let position =
                ResumePosition::new(backup.revision, backup.time, ArchiverResumeMode::Backup);
            return Ok(Some(ResumePosition { made_by: Some(backup.etcd_version), ..position }));
        }
    }
    Ok(None)
}

async fn read_writes_at_revision(
    store: &Arc<dyn ObjectStore>,
    file: &Path,
    revision: i64,
) -> Result<WriteEventsInRevision, ArchiverError> {
    let unreadable = |failed| ArchiverError::Damaged(file.to_string(), failed);
    let (mut lines, mut found) = (read_entries(stream_raw_file(store, file)), Vec::new());
    while let Some(line) = lines.try_next().await.map_err(unreadable)? {
        if let BackupLogEntry::Write(write) = line
            && write.kv.mod_revision == revision
        {
            found.push(write);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::{
        fixtures::{
            TEST_HISTORY_ID, cluster_dir, manifest_json, memory_store, parse_job, put_text_file,
            time_at_hour,
        },
        manifest::backup_file_stem,
    };

    async fn put_backup(
        store: &Arc<dyn ObjectStore>,
        hour: u32,
        revision: i64,
        has_snapshot: bool,
    ) {
        let time = time_at_hour(hour);
        let stem = backup_file_stem(time, revision, "b");
        let manifest = manifest_json("b", time, revision, TEST_HISTORY_ID);
        put_text_file(store, &cluster_dir().join(format!("{stem}.json")), manifest).await;
        if has_snapshot {
            put_text_file(store, &cluster_dir().join(format!("{stem}.db")), "x").await;
        }
    }

    /// The position in a store with one backup and these log files, none of which can be read.
    async fn position_in_store(
        backup: i64,
        log: &[(i64, i64)],
    ) -> Result<(i64, ArchiverResumeMode), ArchiverError> {
        let (store, until) = (memory_store(), Timestamp::UNIX_EPOCH);
        put_backup(&store, 0, backup, true).await;
        for &(first, last) in log {
            let span = LogFileRange { first, last, until };
            let file = span.file_path(&cluster_dir(), TEST_HISTORY_ID);
            put_text_file(&store, &file, "x").await;
        }
        let job: ArchiveChangeLogJob = parse_job("");
        let found = find_resume_position(&store, &job, TEST_HISTORY_ID, |_| true).await?;
        let found = found.expect("a position");
        Ok((found.last, found.resume_mode))
    }

    #[tokio::test]
    async fn a_log_after_a_gap_is_detached_until_a_backup_reaches_it() {
        let log = [(11, 20), (51, 50)];
        let detached = ArchiverResumeMode::Detached { from: 50, is_requested: true };
        assert_eq!(position_in_store(49, &log).await.expect("found"), (50, detached));
        let attached = position_in_store(50, &log).await.expect("found");
        assert_eq!(attached, (50, ArchiverResumeMode::Log));
    }

    #[tokio::test]
    async fn a_later_backup_replaces_an_unreadable_end_of_the_log() {
        let log = [(11, 20)];
        assert!(position_in_store(10, &log).await.expect_err("unreadable").needs_full_backup());
        let replaced = position_in_store(25, &log).await.expect("found");
        assert_eq!(replaced, (25, ArchiverResumeMode::Backup));
    }

    #[tokio::test]
    async fn the_newest_backup_is_the_complete_one_with_the_highest_revision() {
        let (store, folder) = (memory_store(), cluster_dir());
        let newest = async || newest_backup_revision(&store, &folder, TEST_HISTORY_ID).await;
        put_backup(&store, 3, 90, false).await;
        assert_eq!(newest().await.expect("a listing"), None, "the snapshot is missing");
        put_backup(&store, 23, 10, true).await;
        put_backup(&store, 2, 60, true).await;
        assert_eq!(newest().await.expect("a listing"), Some(60));
    }
}

//! The result of a search for a backup: a full backup and the change log files to replay after it.

use std::{collections::BTreeMap, sync::Arc};

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use object_store::{ObjectStore, path::Path};

use super::{
    catalog::{MAX_LISTED_BACKUPS, StoredBackup, history_id_of},
    fetch_error::BackupFetchError,
    log::{
        ContiguousLogFiles, LogFileRangeAndPath, RevisionHistoryId, RevisionPutsFingerprint,
        select_contiguous_log_files,
    },
    packing::{DecryptionKeys, decrypt_stream, stream_raw_file},
    protocol::RestoredRevisionAndTime,
    staging::MAX_CONCURRENT_DOWNLOADS,
};

#[derive(Clone, Debug)]
pub(super) struct BackupAndLogToRestore {
    pub(super) stored: StoredBackup,
    pub(super) log: Vec<Path>,
    /// The revision up to which to restore. `None` restores exactly the full backup.
    pub(super) to: Option<i64>,
    /// The revision at which to compact the restored data. A restore test that replays the change log sets this to a
    /// full backup's compaction revision, so that the result can be compared with that backup.
    pub(super) compact: Option<i64>,
    /// The point in time that the data will be restored to, if known. Every write acknowledged before then is included.
    pub(super) time: Option<Timestamp>,
    /// Names of backups that were closer to the restore target but were skipped because their snapshot file is missing.
    pub(super) skipped: Vec<String>,
    /// Whether this was selected as the latest state, although an in-place restore was started after it.
    pub(super) is_discarded: bool,
}

impl BackupAndLogToRestore {
    pub(super) fn with_log_files(
        backup: StoredBackup,
        files: Vec<LogFileRangeAndPath>,
        target_revision: i64,
    ) -> Self {
        let whole = files.iter().filter(|(span, _)| span.last <= target_revision);
        let time = whole.map(|(span, _)| span.until).chain([backup.manifest.time]).max();
        let log = files.into_iter().map(|(_, file)| file).collect();
        Self { log, to: Some(target_revision), time, ..backup.into() }
    }

    pub(super) fn restored_revision_and_time(&self) -> RestoredRevisionAndTime {
        let revision = self.to.unwrap_or(self.stored.manifest.revision);
        let skipped = self.skipped.iter().take(MAX_LISTED_BACKUPS).cloned().collect();
        RestoredRevisionAndTime { revision, time: self.time, skipped }
    }

    /// Checks that `keys` can decrypt the snapshot and every log file. Reads only the file headers.
    pub(super) async fn check_keys_can_decrypt(
        &self,
        store: &Arc<dyn ObjectStore>,
        keys: &DecryptionKeys,
    ) -> Result<(), BackupFetchError> {
        let open = async |file: Path| {
            let opened = decrypt_stream(stream_raw_file(store, &file), keys).await;
            opened.map(drop).map_err(|why| BackupFetchError::from_unpack_error(&file, why))
        };
        let backup = &self.stored.manifest;
        if !backup.recipients.is_empty() {
            let opened = open(self.stored.snapshot_path()).await;
            opened.map_err(|why| why.with_backup_name_and_recipients(backup))?;
        }
        let mut log = self.log.clone();
        log.retain(|it| RevisionPutsFingerprint::from_path(it).is_some());
        stream::iter(log).map(open).buffered(MAX_CONCURRENT_DOWNLOADS).try_collect().await
    }
}

impl From<StoredBackup> for BackupAndLogToRestore {
    fn from(stored: StoredBackup) -> Self {
        let time = Some(stored.manifest.time);
        Self {
            stored,
            log: Vec::new(),
            to: None,
            compact: None,
            time,
            skipped: Vec::new(),
            is_discarded: false,
        }
    }
}

pub(super) type ChangeLogFilesByHistoryId = BTreeMap<RevisionHistoryId, Vec<LogFileRangeAndPath>>;

pub(super) fn log_files_for_backup<'a>(
    backup: &StoredBackup,
    log: &'a ChangeLogFilesByHistoryId,
) -> &'a [LogFileRangeAndPath] {
    history_id_of(backup).and_then(|it| log.get(&it)).map_or(&[], Vec::as_slice)
}

/// Selects `backup` plus the change log files after it, up to the first gap in the log.
pub(super) fn select_backup_and_following_log_files(
    backup: StoredBackup,
    log: &ChangeLogFilesByHistoryId,
) -> BackupAndLogToRestore {
    let revision = backup.manifest.revision;
    let ContiguousLogFiles { files, last } =
        select_contiguous_log_files(log_files_for_backup(&backup, log), revision, i64::MAX);
    let to = Some(last).filter(|last| *last > revision);
    BackupAndLogToRestore { to, ..BackupAndLogToRestore::with_log_files(backup, files, last) }
}

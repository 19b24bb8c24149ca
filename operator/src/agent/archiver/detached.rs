//! Handles a detached change log: a log that cannot be restored yet, because writes are missing between the last full
//! backup and the start of the log.
//!
//! The log normally starts at a full backup's revision. On a busy cluster, that revision may be compacted or far behind
//! by the time the backup is uploaded. The archiver then starts a detached log at the current revision, and requests a
//! second backup. The log is already running when the second snapshot is taken, so even a slow upload leaves no gap.
//!
//! To request the backup, the archiver uploads an empty log file and exits with `EXIT_NEEDS_BACKUP`. When the restarted
//! archiver finds the empty file, it knows that the request was already made.

use std::{sync::Arc, time::Duration};

use object_store::{ObjectStore, path::Path};
use tokio::time::Instant;
use tracing::info;

use super::{
    ArchiverError,
    log_writer::LogWriter,
    position::{ResumeSource, newest_backup_revision},
};

/// How long the archiver waits for a requested full backup before it asks again. The archiver asks by exiting, and that
/// request is lost if its pod is deleted. The interval is over ten minutes because the kubelet delays the restart of a
/// container that exits sooner.
const BACKUP_REQUEST_INTERVAL: Duration = Duration::from_secs(11 * 60);

#[derive(Clone, Copy)]
pub(super) struct LogAwaitingBackup {
    /// The revision just before this log starts. Restoring the log needs a full backup at or after this revision.
    from: i64,
    since: Instant,
}

impl LogAwaitingBackup {
    /// Returns `Some` if `source` is a change log that is still waiting for a full backup, and `None` otherwise. If
    /// that backup has not been requested yet, returns an error instead. The error makes the archiver exit, which is
    /// how it asks the operator for a backup.
    pub(super) async fn from_resume_source(
        source: ResumeSource,
        writer: &mut LogWriter,
    ) -> Result<Option<Self>, ArchiverError> {
        let ResumeSource::Detached { from, is_requested } = source else { return Ok(None) };
        let detached = Self { from, since: Instant::now() };
        if !is_requested {
            return Err(detached.mark_backup_requested(writer).await);
        }
        info!(
            from_revision = from,
            "the change log cannot be restored until the next full backup is complete"
        );
        Ok(Some(detached))
    }

    /// Whether the store now has the full backup that this log needs in order to be restorable. `writer` must hold no
    /// buffered writes. After [`BACKUP_REQUEST_INTERVAL`] without such a backup, returns an error. The error makes the
    /// archiver exit, which requests the backup again.
    pub(super) async fn has_base_backup(
        self,
        store: &Arc<dyn ObjectStore>,
        folder: &Path,
        writer: &mut LogWriter,
    ) -> Result<bool, ArchiverError> {
        if newest_backup_revision(store, folder, writer.history_id()).await? >= Some(self.from) {
            return Ok(true);
        }
        if self.since.elapsed() >= BACKUP_REQUEST_INTERVAL {
            return Err(self.mark_backup_requested(writer).await);
        }
        Ok(false)
    }

    async fn mark_backup_requested(self, writer: &mut LogWriter) -> ArchiverError {
        let why = format!("the change log has a gap before revision {}", self.from + 1);
        writer.upload_log_file().await.err().unwrap_or(ArchiverError::NoBackup(why))
    }
}

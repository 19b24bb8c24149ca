//! Handles a detached change log: a log that cannot be restored yet, because no full backup reaches its start.
//!
//! The log normally starts at a full backup's revision. On a busy cluster, that revision may be compacted or far behind
//! by the time the backup is uploaded. The archiver then starts a detached log at the current revision, and requests
//! another backup. The log keeps growing meanwhile, so it continues from that backup however slow the upload is.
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

/// How long the archiver waits for a requested full backup before exiting to request it again. A request is lost if the
/// pod is deleted. The kubelet restarts a container without back-off only if it has run for over ten minutes.
const BACKUP_REQUEST_INTERVAL: Duration = Duration::from_secs(11 * 60);

#[derive(Clone, Copy)]
pub(super) struct LogAwaitingBackup {
    /// The revision just before this log starts. Restoring the log needs a full backup at or after this revision.
    from: i64,
    since: Instant,
}

impl LogAwaitingBackup {
    /// Returns the state of a resumed log that still lacks a full backup, or `None` if `origin` is not such a log. If
    /// the backup has not been requested yet, fails instead, because the archiver requests a backup by exiting.
    pub(super) async fn from_resume_source(
        origin: ResumeSource,
        writer: &mut LogWriter,
    ) -> Result<Option<Self>, ArchiverError> {
        let ResumeSource::Detached { from, is_requested } = origin else { return Ok(None) };
        let detached = Self { from, since: Instant::now() };
        if !is_requested {
            return Err(detached.mark_backup_requested(writer).await);
        }
        info!(from, "the change log cannot be restored until the next full backup is complete");
        Ok(Some(detached))
    }

    /// Whether the store now has a full backup that makes this log restorable. If none arrives within
    /// [`BACKUP_REQUEST_INTERVAL`], fails so that the archiver exits and asks again. `writer` must be empty.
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

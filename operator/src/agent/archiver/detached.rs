//! Handles a detached change log: a log that starts after a gap, and so is useless until the next full backup.
//!
//! A restore replays the log onto a full backup, so the log normally starts at that backup's revision. On a busy
//! cluster, that revision may be compacted or far behind by the time the backup is uploaded. The archiver then:
//!
//! 1. Starts a detached log at the current revision, by uploading an empty log file.
//! 2. Exits with `EXIT_CODE_NEEDS_FULL_BACKUP`, which asks the operator for another backup.
//! 3. Restarts, sees from the empty file that it has already asked, and continues the log.
//!
//! The log starts before the new snapshot is taken, so even a slow upload leaves no gap.

use std::{sync::Arc, time::Duration};

use object_store::{ObjectStore, path::Path};
use tokio::time::Instant;
use tracing::info;

use super::{
    ArchiverError,
    log_writer::ChangeLogWriter,
    position::{ArchiverResumeMode, newest_backup_revision},
};

/// How long the log archiver waits for a full backup before it asks the operator again.
///
/// The archiver asks by exiting with a special code, which the operator can miss if the pod is deleted. The interval
/// exceeds ten minutes, so that the kubelet resets its restart backoff between exits.
const FULL_BACKUP_REQUEST_RETRY_INTERVAL: Duration = Duration::from_secs(11 * 60);

#[derive(Clone, Copy)]
pub(super) struct ChangeLogAwaitingFullBackup {
    /// The revision after which the change log starts. The log needs a full backup at this revision or later.
    from: i64,
    since: Instant,
}

impl ChangeLogAwaitingFullBackup {
    /// Returns `Some` if the resumed change log has a gap. Writes after a gap cannot be restored until the next full
    /// backup.
    ///
    /// # Errors
    /// Fails if there is a gap and no full backup has been requested yet. The archiver then exits with a code that asks
    /// the operator to take one.
    pub(super) async fn if_log_has_gap(
        source: ArchiverResumeMode,
        writer: &mut ChangeLogWriter,
    ) -> Result<Option<Self>, ArchiverError> {
        let ArchiverResumeMode::Detached { from, is_requested } = source else { return Ok(None) };
        let detached = Self { from, since: Instant::now() };
        if !is_requested {
            return Err(detached.upload_log_and_return_no_backup_error(writer).await);
        }
        info!(
            from_revision = from,
            "the continuous backup has a gap, so the operator will take a full backup. Writes \
             after the gap are being uploaded, but you cannot restore them until the full backup \
             completes"
        );
        Ok(Some(detached))
    }

    /// Whether the store now has a full backup that this log can be replayed onto. Flush `writer` before calling this.
    ///
    /// # Errors
    /// Fails if the backup is still missing after [`FULL_BACKUP_REQUEST_RETRY_INTERVAL`]. The archiver then exits with a code that
    /// requests the backup again.
    pub(super) async fn has_full_backup_to_replay_onto(
        self,
        store: &Arc<dyn ObjectStore>,
        folder: &Path,
        writer: &mut ChangeLogWriter,
    ) -> Result<bool, ArchiverError> {
        if newest_backup_revision(store, folder, writer.history_id()).await? >= Some(self.from) {
            return Ok(true);
        }
        if self.since.elapsed() >= FULL_BACKUP_REQUEST_RETRY_INTERVAL {
            return Err(self.upload_log_and_return_no_backup_error(writer).await);
        }
        Ok(false)
    }

    async fn upload_log_and_return_no_backup_error(
        self,
        writer: &mut ChangeLogWriter,
    ) -> ArchiverError {
        let first = self.from + 1;
        let why = format!("the continuous backup has a gap before revision {first}");
        writer.upload_log_file().await.err().unwrap_or(ArchiverError::NoBackup(why))
    }
}

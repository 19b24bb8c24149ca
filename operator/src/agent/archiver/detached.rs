//! Handles a detached change log: a log that cannot be restored yet, because it has no full backup to replay onto.
//!
//! On a busy cluster, a backup's revision can be compacted, or too old to watch from, by the time its upload ends. The
//! agent then starts the log at the current revision and keeps writing it while the next backup is taken. The log thus
//! covers that backup's revision, however long the backup takes.
//!
//! The agent requests a backup through its exit code, and keeps no state between runs. Before it exits, it stores an
//! empty log file, which tells the next run that the backup has already been requested.

use std::{sync::Arc, time::Duration};

use object_store::{ObjectStore, path::Path};
use tokio::time::Instant;
use tracing::info;

use super::{
    ArchiverError,
    log_writer::LogWriter,
    position::{PositionOrigin, newest_backup_revision},
};

/// The interval at which the agent exits again to request a full backup, because a request is lost if the pod is
/// deleted. It exceeds ten minutes, after which the kubelet restarts a container without back-off.
const BACKUP_REQUEST_INTERVAL: Duration = Duration::from_secs(11 * 60);

#[derive(Clone, Copy)]
pub(super) struct DetachedLog {
    /// The lowest revision that a full backup may have for this log to continue from it without a gap.
    from: i64,
    since: Instant,
}

impl DetachedLog {
    /// Returns a `DetachedLog` if `origin` is a log that still lacks a full backup, and `None` otherwise. If no backup
    /// has been requested yet, returns the error that makes the agent exit and request one.
    pub(super) async fn resume(
        origin: PositionOrigin,
        writer: &mut LogWriter,
    ) -> Result<Option<Self>, ArchiverError> {
        let PositionOrigin::Detached { from, is_requested } = origin else { return Ok(None) };
        let detached = Self { from, since: Instant::now() };
        if !is_requested {
            return Err(detached.request_backup(writer).await);
        }
        info!(from, "the change log cannot be restored until the next full backup is complete");
        Ok(Some(detached))
    }

    /// Whether the store has a full backup onto which this log can be replayed. After [`BACKUP_REQUEST_INTERVAL`]
    /// without one, returns the error that requests a backup again. `writer` must have no buffered writes.
    pub(super) async fn has_base_backup(
        self,
        store: &Arc<dyn ObjectStore>,
        folder: &Path,
        writer: &mut LogWriter,
    ) -> Result<bool, ArchiverError> {
        if newest_backup_revision(store, folder, writer.history()).await? >= Some(self.from) {
            return Ok(true);
        }
        if self.since.elapsed() >= BACKUP_REQUEST_INTERVAL {
            return Err(self.request_backup(writer).await);
        }
        Ok(false)
    }

    async fn request_backup(self, writer: &mut LogWriter) -> ArchiverError {
        let why = format!("the change log has a gap before revision {}", self.from + 1);
        writer.upload_file().await.err().unwrap_or(ArchiverError::NoBackup(why))
    }
}

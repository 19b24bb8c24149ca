//! Handles a detached change log: one that cannot be restored yet, because no full backup falls inside it.
//!
//! A busy cluster outruns every full backup: when the upload ends, its revision is too old to watch from, or compacted.
//! The agent then starts the log at the current revision and keeps writing it while the next backup is taken, so that
//! this backup falls inside the log however long it takes.
//!
//! The agent requests a backup by its exit code, and keeps no state between runs. Before it exits, it stores a log file
//! without writes, which shows the next run that the request has been made.

use std::{sync::Arc, time::Duration};

use object_store::{ObjectStore, path::Path};
use tokio::time::Instant;
use tracing::info;

use super::{
    ArchiverError,
    log_writer::LogWriter,
    position::{PositionOrigin, newest_backup_revision},
};

/// The interval at which the backup request is repeated, because it is lost with the pod. The kubelet restarts a
/// container without back-off if it has run for ten minutes.
const BACKUP_REQUEST_INTERVAL: Duration = Duration::from_secs(11 * 60);

/// The state of a change log that is waiting for a full backup.
#[derive(Clone, Copy)]
pub(super) struct DetachedLog {
    /// The lowest revision that a full backup must have for the log to continue it.
    from: i64,
    since: Instant,
}

impl DetachedLog {
    /// Starts waiting for a full backup, or returns `None` if the log needs none. Fails in order to request the backup,
    /// unless the previous run has done so.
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

    /// Whether the store has the awaited full backup. Fails periodically in order to repeat the request. `writer` must
    /// have no buffered writes.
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

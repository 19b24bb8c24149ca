//! A log that no full backup leads to yet.
//!
//! A busy cluster outruns every full backup: when the upload ends, its revision is too old to watch from, or compacted. The
//! agent then starts the log at the current revision and keeps writing it while the next backup is made, so that this backup
//! falls inside the log however long it takes.
//!
//! The agent requests a backup by its exit code, and keeps no state between runs. It stores a log file without writes before it
//! exits, which tells the next run that the request has been made.

use std::{sync::Arc, time::Duration};

use object_store::{ObjectStore, path::Path};
use tokio::time::Instant;
use tracing::info;

use super::{
    FollowFailed,
    position::{Origin, backed_up_revision},
    record::Record,
};

/// The request is repeated this often, because it is lost with the pod. The kubelet restarts a container without back-off if it
/// has run for ten minutes.
const REQUEST_INTERVAL: Duration = Duration::from_secs(11 * 60);

/// The wait for a full backup.
#[derive(Clone, Copy)]
pub(super) struct Detached {
    /// The lowest revision of a backup that the log continues.
    from: i64,
    since: Instant,
}

impl Detached {
    /// `None` if the log needs no backup. Fails in order to request one, unless the previous run has done so.
    pub(super) async fn resume(
        origin: Origin,
        record: &mut Record,
    ) -> Result<Option<Self>, FollowFailed> {
        let Origin::Detached { from, is_requested } = origin else { return Ok(None) };
        let detached = Self { from, since: Instant::now() };
        if !is_requested {
            return Err(detached.request_backup(record).await);
        }
        info!(from, "the log cannot be restored until the next full backup is complete");
        Ok(Some(detached))
    }

    /// Whether the backup is in the store now. Fails in order to repeat the request. `record` has no unstored writes.
    pub(super) async fn is_attached(
        self,
        store: &Arc<dyn ObjectStore>,
        folder: &Path,
        record: &mut Record,
    ) -> Result<bool, FollowFailed> {
        if backed_up_revision(store, folder, record.history()).await? >= Some(self.from) {
            return Ok(true);
        }
        if self.since.elapsed() >= REQUEST_INTERVAL {
            return Err(self.request_backup(record).await);
        }
        Ok(false)
    }

    async fn request_backup(self, record: &mut Record) -> FollowFailed {
        let why = format!("the log has a gap before revision {}", self.from + 1);
        record.store().await.err().unwrap_or(FollowFailed::NoBackup(why))
    }
}

//! Direct access to a PersistentVolume, which is a simulated disk or a real directory.

use std::{io, sync::Arc};

use bytes::Bytes;
use futures::{FutureExt, TryStreamExt};
use jiff::Timestamp;
use object_store::{ObjectStore, ObjectStoreExt, PutMode, path::Path};
use simulator::etcd::{DataDirSummary, Disk, LogEntryId};

use super::WorldOperationError;

/// Rolls a volume back to the time at which [`Volume::take_snapshot`] returned this function.
pub type VolumeRollback = Arc<dyn Fn() -> io::Result<()> + Send + Sync>;

pub(crate) fn volume_error(error: io::Error) -> WorldOperationError {
    WorldOperationError::Host { doing: "a fault on a volume".to_owned(), why: error.to_string() }
}

/// A short-lived handle to a volume. It may cache what it has read, so get a new one for each inspection.
pub trait Volume: Send + Sync {
    /// Returns a summary of each etcd data directory. Skips those that are corrupt or have no write-ahead log.
    fn data_dirs(&self) -> Vec<DataDirSummary>;

    /// Whether an uncorrupted Raft log has `entry`. An entry that was already compacted counts as present.
    fn contains_entry(&self, entry: &LogEntryId) -> bool;

    fn is_database_corrupt(&self) -> bool;

    /// Returns the revision of the newest database, and that database as a snapshot file.
    fn copy_database(&self) -> Option<(i64, Vec<u8>)> {
        None
    }

    /// Returns a view in which a database with a flipped bit counts as intact.
    fn ignoring_bit_flips(&self) -> Arc<dyn Volume>;

    fn wipe(&self) -> io::Result<()>;

    /// Corrupts every write-ahead log, so that etcd's next start fails with a checksum error.
    fn corrupt_logs(&self) -> io::Result<()>;

    fn take_snapshot(&self) -> io::Result<VolumeRollback>;

    /// Returns the path and modification time of each file outside the etcd data directories, such as backups.
    fn list_files(&self) -> Vec<(String, Timestamp)>;

    fn file_size(&self, path: &str) -> Option<u64>;

    fn read_file(&self, path: &str) -> Option<Bytes>;

    fn remove_file(&self, path: &str);

    fn create_file_if_absent(&self, path: &str, content: Bytes);
}

// The files of a simulated disk are in memory, so each operation on them completes immediately.
impl Volume for Disk {
    fn data_dirs(&self) -> Vec<DataDirSummary> {
        self.data_dir_summaries()
    }

    fn contains_entry(&self, entry: &LogEntryId) -> bool {
        self.contains_raft_entry(entry)
    }

    fn is_database_corrupt(&self) -> bool {
        self.has_bit_flip()
    }

    fn copy_database(&self) -> Option<(i64, Vec<u8>)> {
        Self::copy_database(self)
    }

    fn ignoring_bit_flips(&self) -> Arc<dyn Volume> {
        Arc::new(self.without_bit_flips())
    }

    fn wipe(&self) -> io::Result<()> {
        self.erase();
        Ok(())
    }

    fn corrupt_logs(&self) -> io::Result<()> {
        self.corrupt_wal();
        Ok(())
    }

    fn take_snapshot(&self) -> io::Result<VolumeRollback> {
        let (disk, snapshot) = (self.clone(), self.duplicate());
        Ok(Arc::new(move || {
            disk.roll_back_to(&snapshot);
            Ok(())
        }))
    }

    fn list_files(&self) -> Vec<(String, Timestamp)> {
        let files = self.non_etcd_files().list(None).map_ok(|file| {
            let modified = Timestamp::from_microsecond(file.last_modified.timestamp_micros());
            (file.location.to_string(), modified.unwrap_or_default())
        });
        files.try_collect().now_or_never().and_then(Result::ok).unwrap_or_default()
    }

    fn file_size(&self, path: &str) -> Option<u64> {
        Some(self.non_etcd_files().head(&Path::parse(path).ok()?).now_or_never()?.ok()?.size)
    }

    fn read_file(&self, path: &str) -> Option<Bytes> {
        let file = self.non_etcd_files().get(&Path::parse(path).ok()?).now_or_never()?.ok()?;
        file.bytes().now_or_never()?.ok()
    }

    fn remove_file(&self, path: &str) {
        if let Ok(path) = Path::parse(path) {
            drop(self.non_etcd_files().delete(&path).now_or_never());
        }
    }

    fn create_file_if_absent(&self, path: &str, content: Bytes) {
        if let Ok(path) = Path::parse(path) {
            let files = self.non_etcd_files();
            drop(files.put_opts(&path, content.into(), PutMode::Create.into()).now_or_never());
        }
    }
}

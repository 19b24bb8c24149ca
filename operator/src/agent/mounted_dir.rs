//! Opens mounted directories as object stores, and deletes partial uploads that killed agents left in a store.
//!
//! Invariants: complete files are never deleted here.

use std::{
    fs::{self, DirEntry, File},
    io,
    path::Path,
    sync::Arc,
    time::{Duration, SystemTime},
};

use object_store::{ObjectStore, local::LocalFileSystem};
use tracing::{info, warn};

use super::{BackupJob, ClusterPathInStore, STORE_MOUNT, log::CHANGE_LOG_DIR};
use crate::error::error_chain_to_string;

/// A partial upload that has not been modified for this long is considered abandoned.
const ABANDONED_UPLOAD_TIMEOUT: Duration = Duration::from_secs(3600);

/// Opens the directory `path` as an object store. Writes to the backup volume (`STORE_MOUNT`) are fsynced, if its file
/// system supports that.
///
/// # Errors
/// Fails if the directory does not exist.
pub fn open_directory(path: &str) -> object_store::Result<Arc<dyn ObjectStore>> {
    let is_store = path == STORE_MOUNT;
    Ok(Arc::new(open_local_store(path, is_store)?))
}

fn open_local_store(path: &str, is_durable: bool) -> object_store::Result<LocalFileSystem> {
    // Some file systems (SMB) flush on close and reject fsync on a directory.
    let can_sync = || File::open(path).and_then(|it| it.sync_all()).is_ok();
    let folder = LocalFileSystem::new_with_prefix(path)?;
    Ok(folder.with_automatic_cleanup(true).with_fsync(is_durable && can_sync()))
}

impl BackupJob {
    /// Deletes partial uploads that killed agents left on the backup volume. `object_store` does not list these files,
    /// so normal pruning misses them and they would fill the volume.
    #[expect(
        clippy::disallowed_methods,
        reason = "file mtimes use the system clock, and only real directories are cleaned up"
    )]
    pub fn clean_up_partial_uploads(&self) {
        if self.store.volume.is_some()
            && let Err(error) =
                self.delete_abandoned_uploads(Path::new(STORE_MOUNT), SystemTime::now())
        {
            let error = error_chain_to_string(&error);
            warn!(%error, "failed to clean up partial uploads left by earlier backup pods");
        }
    }

    fn delete_abandoned_uploads(&self, mount: &Path, now: SystemTime) -> io::Result<()> {
        // Clusters with the same name each have a directory named after their UID.
        let of_name = ClusterPathInStore { uid: None, ..self.cluster.clone() };
        let of_name = mount.join(of_name.directory_in_store(self.store.prefix()).to_string());
        for folder in read_dir_or_empty(&of_name)? {
            let folder = folder.path();
            let logs =
                read_dir_or_empty(&folder.join(CHANGE_LOG_DIR))?.into_iter().map(|it| it.path());
            for folder in logs.chain([folder]) {
                let files = read_dir_or_empty(&folder)?;
                for file in files.iter().filter(|it| is_abandoned_upload(it, now)) {
                    info!(path = %file.path().display(), "deleting a partial upload left by an earlier backup pod");
                    fs::remove_file(file.path())?;
                }
            }
        }
        Ok(())
    }
}

fn read_dir_or_empty(folder: &Path) -> io::Result<Vec<DirEntry>> {
    use io::ErrorKind::{NotADirectory, NotFound};
    match fs::read_dir(folder) {
        Ok(entries) => entries.collect(),
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Whether `file` is an abandoned partial upload. Partial uploads have a `#NUMBER` suffix.
fn is_abandoned_upload(file: &DirEntry, now: SystemTime) -> bool {
    let name = file.file_name();
    let is_unfinished = name.to_str().and_then(|it| it.rsplit_once('#'));
    let is_unfinished = is_unfinished.is_some_and(|(name, number)| {
        let is_number = !number.is_empty() && number.bytes().all(|it| it.is_ascii_digit());
        is_number && [".db", ".json", ".zst", ".age"].iter().any(|it| name.ends_with(it))
    });
    let changed = || file.metadata().and_then(|it| it.modified()).ok();
    let age = || now.duration_since(changed()?).ok();
    is_unfinished && age().is_some_and(|age| age > ABANDONED_UPLOAD_TIMEOUT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::fixtures::parse_job;

    #[test]
    fn only_abandoned_uploads_are_deleted() {
        let mount = tempfile::tempdir().expect("a folder");
        let write = |path: &str| {
            let path = mount.path().join(path);
            fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
            fs::write(path, "x").expect("a file");
        };
        let left = [
            "prod/shop/demo/u1/a.db#1",
            "prod/shop/demo/u2/b.json#12",
            "prod/shop/demo/u2/log/7f-0/1-2-x.jsonl.zst#3",
        ];
        let complete = [
            "prod/shop/demo/u2/a.db",
            "prod/shop/demo/u2/a#1.db",
            "prod/shop/demo/u2/log/7f-0/1-2-x.jsonl.zst",
            "prod/shop/demo/u2/notes#1",
            "prod/shop/demo/readme",
            "prod/shop/other/u3/a.db#1",
        ];
        left.into_iter().chain(complete).for_each(write);
        let exists = |path: &&str| mount.path().join(path).exists();
        let written = fs::metadata(mount.path().join(left[1])).and_then(|it| it.modified());
        let now = written.expect("a time");
        let store = r#"--store {"volume":{"claimName":"c","subPath":"prod"}}"#;
        let job: BackupJob = parse_job(&format!("{store} --name b --time 2026-12-20T06:00:00Z"));
        job.delete_abandoned_uploads(mount.path(), now).expect("to tidy");
        assert!(left.iter().all(exists), "a recent upload may still be in progress");
        job.delete_abandoned_uploads(mount.path(), now + 2 * ABANDONED_UPLOAD_TIMEOUT)
            .expect("to tidy");
        assert!(!left.iter().any(exists));
        assert!(complete.iter().all(exists));
    }

    #[test]
    fn only_the_store_volume_uses_fsync() {
        let mount = tempfile::tempdir().expect("a folder");
        let path = mount.path().to_str().expect("a path");
        let describe =
            |is_durable| format!("{:?}", open_local_store(path, is_durable).expect("a folder"));
        assert!(describe(true).contains("fsync: true"), "{}", describe(true));
        assert!(describe(false).contains("fsync: false"), "staging files need no fsync");
    }
}

//! Mounted folders, as pods have them.
//!
//! Owns: that what was stored on a volume is on its disk, and what killed agents have left there.
//! Always holds: a file that is whole is never touched here.
//! Deliberately does not know: what is in a file.

use std::{
    fs::{self, DirEntry, File},
    io,
    path::Path,
    sync::Arc,
    time::{Duration, SystemTime},
};

use object_store::{ObjectStore, local::LocalFileSystem};
use tracing::{info, warn};

use super::{BackupJob, Name, STORE_MOUNT, log::LOG};

/// Nobody writes to a file any more that has not changed for this long.
const ABANDONED: Duration = Duration::from_secs(3600);

/// Opens a mounted folder. In that of a store, a file has its name only once it is on the disk.
///
/// # Errors
/// When there is none.
pub fn open_folder(path: &str) -> object_store::Result<Arc<dyn ObjectStore>> {
    let is_store = path == STORE_MOUNT;
    Ok(Arc::new(folder(path, is_store)?))
}

fn folder(path: &str, is_lasting: bool) -> object_store::Result<LocalFileSystem> {
    // Some file systems write everything down when a file is closed, and refuse to be asked for a folder (SMB).
    let can_sync = || File::open(path).and_then(|it| it.sync_all()).is_ok();
    let folder = LocalFileSystem::new_with_prefix(path)?;
    Ok(folder.with_automatic_cleanup(true).with_fsync(is_lasting && can_sync()))
}

impl BackupJob {
    /// Deletes from the volume of a store what earlier agents were killed over. No list shows it, so that it would
    /// fill the volume unseen.
    #[expect(
        clippy::disallowed_methods,
        reason = "files have the time of the machine, and only real folders are tidied"
    )]
    pub fn tidy_volume(&self) {
        if self.store.volume.is_some()
            && let Err(error) = self.tidy(Path::new(STORE_MOUNT), SystemTime::now())
        {
            warn!(%error, "failed to look for what earlier agents have left");
        }
    }

    fn tidy(&self, mount: &Path, now: SystemTime) -> io::Result<()> {
        // Clusters of one name have a folder each, by their UID.
        let of_name = Name { uid: None, ..self.cluster.clone() };
        let of_name = mount.join(of_name.folder(self.store.prefix()).to_string());
        for folder in entries(&of_name)? {
            let folder = folder.path();
            let logs = entries(&folder.join(LOG))?.into_iter().map(|it| it.path());
            for folder in logs.chain([folder]) {
                for file in entries(&folder)?.into_iter().filter(|it| is_left_behind(it, now)) {
                    info!(path = %file.path().display(), "deleting what an earlier agent has left");
                    fs::remove_file(file.path())?;
                }
            }
        }
        Ok(())
    }
}

fn entries(folder: &Path) -> io::Result<Vec<DirEntry>> {
    match fs::read_dir(folder) {
        Ok(entries) => entries.collect(),
        Err(error)
            if [io::ErrorKind::NotFound, io::ErrorKind::NotADirectory].contains(&error.kind()) =>
        {
            Ok(Vec::new())
        }
        Err(error) => Err(error),
    }
}

/// A file that is on its way has a number behind its name.
fn is_left_behind(file: &DirEntry, now: SystemTime) -> bool {
    let name = file.file_name();
    let is_unfinished = name.to_str().and_then(|it| it.rsplit_once('#'));
    let is_unfinished = is_unfinished.is_some_and(|(name, number)| {
        let is_number = !number.is_empty() && number.bytes().all(|it| it.is_ascii_digit());
        is_number && [".db", ".json", ".zst", ".age"].iter().any(|it| name.ends_with(it))
    });
    let changed = || file.metadata().and_then(|it| it.modified()).ok();
    let age = || now.duration_since(changed()?).ok();
    is_unfinished && age().is_some_and(|age| age > ABANDONED)
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};

    use super::*;

    fn job() -> BackupJob {
        let store = r#"{"volume": {"claimName": "c", "subPath": "prod"}}"#;
        let words = [
            ["--member", "m"],
            ["--store", store],
            ["--cluster", "shop/demo/u2"],
            ["--name", "b"],
            ["--time", "2026-12-20T06:00:00Z"],
        ];
        let words = ["backup"].into_iter().chain(words.into_iter().flatten());
        let command = BackupJob::augment_args(clap::Command::new("backup"));
        BackupJob::from_arg_matches(&command.get_matches_from(words)).expect("a job")
    }

    #[test]
    fn what_killed_agents_leave_goes_and_nothing_else() {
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
        let whole = [
            "prod/shop/demo/u2/a.db",
            "prod/shop/demo/u2/a#1.db",
            "prod/shop/demo/u2/log/7f-0/1-2-x.jsonl.zst",
            "prod/shop/demo/u2/notes#1",
            "prod/shop/demo/readme",
            "prod/shop/other/u3/a.db#1",
        ];
        left.into_iter().chain(whole).for_each(write);
        let exists = |path: &&str| mount.path().join(path).exists();
        let written = fs::metadata(mount.path().join(left[1])).and_then(|it| it.modified());
        let now = written.expect("a time");
        job().tidy(mount.path(), now).expect("to tidy");
        assert!(left.iter().all(exists), "somebody may write to it");
        job().tidy(mount.path(), now + 2 * ABANDONED).expect("to tidy");
        assert!(!left.iter().any(exists));
        assert!(whole.iter().all(exists));
    }

    #[test]
    fn what_is_on_a_volume_is_on_its_disk() {
        let mount = tempfile::tempdir().expect("a folder");
        let path = mount.path().to_str().expect("a path");
        let told = |is_lasting| format!("{:?}", folder(path, is_lasting).expect("a folder"));
        assert!(told(true).contains("fsync: true"), "{}", told(true));
        assert!(told(false).contains("fsync: false"), "what is on its way is read once");
    }
}

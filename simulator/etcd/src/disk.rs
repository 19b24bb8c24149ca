//! Disks: what outlives a process.
//!
//! Owns: data dirs by path, what is durable in them, and other programs' files.
//! Always holds: a write reaches a disk only when its sync has ended, so a process that dies loses
//! what it had not synced, and nothing else.
//! Deliberately does not know: raft's rules, who mounts the disk.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use object_store::memory::InMemory;
use parking_lot::Mutex;

use super::{raft_log::RaftLog, version::Version};

/// Time that a sync takes on a healthy disk.
const SYNC_TIME: Duration = Duration::from_micros(1500);

/// A disk. A clone is another handle on the same disk.
#[derive(Clone, Debug)]
pub struct Disk {
    inner: Arc<Mutex<Content>>,
    /// Where on it a process that has this handle mounted puts its data dirs.
    folder: String,
}

#[derive(Debug)]
struct Content {
    dirs: BTreeMap<String, DataDir>,
    /// What is no data dir.
    files: Arc<InMemory>,
    sync_time: Duration,
    is_full: bool,
    /// The processes that hold the lock of a database file, by data dir.
    locks: BTreeMap<String, Weak<()>>,
}

/// What an etcd data dir holds.
#[derive(Clone, Debug, Default)]
pub(super) struct DataDir {
    /// Identity written into the write-ahead log; `None` while there is no log.
    pub(super) identity: Option<Identity>,
    pub(super) log: RaftLog,
    /// What the log says to be committed as far as that was synced: etcd does not sync for the sake
    /// of a commit index, so a process that is killed forgets the last one.
    pub(super) synced_commit: u64,
    /// The members that a joining member was told of, with their peer URLs.
    pub(super) told: BTreeMap<u64, Vec<String>>,
    /// The file of the database grows and only shrinks by defragmentation.
    pub(super) allocated: i64,
    /// Whose format the database has; no release before 3.6 says so.
    pub(super) format: Option<Version>,
    /// The log fails its checksum.
    pub(super) corrupt: bool,
    /// The file of the database is no database.
    pub(super) corrupt_database: bool,
    /// Something in the database that nobody reads is not what was written.
    pub(super) damaged: bool,
    /// The commit index that the log had before its volume was rolled back; 0 if it never was.
    pub(super) commit_before_rollback: u64,
}

impl DataDir {
    /// Everything is synced: the log was written whole, or closed in order.
    pub(super) fn settle(&mut self) {
        self.synced_commit = self.log.hard_state().commit;
    }
}

/// Whose data this is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) member: u64,
    pub(super) cluster: u64,
}

impl Default for Disk {
    fn default() -> Self {
        Self::new()
    }
}

impl Disk {
    /// An empty, healthy disk.
    #[must_use]
    pub fn new() -> Self {
        let content = Content {
            dirs: BTreeMap::new(),
            files: Arc::default(),
            sync_time: SYNC_TIME,
            is_full: false,
            locks: BTreeMap::new(),
        };
        Self { inner: Arc::new(Mutex::new(content)), folder: String::new() }
    }

    /// A handle on the same disk for a mount with a `subPath`.
    #[must_use]
    pub fn below(&self, folder: &str) -> Self {
        Self { inner: Arc::clone(&self.inner), folder: folder.to_owned() }
    }

    /// Throws everything away. A process that still runs keeps what it has in memory, and what it
    /// writes from then on does not make a usable data dir again.
    pub fn erase(&self) {
        let mut content = self.inner.lock();
        content.dirs.clear();
        content.locks.clear();
        content.files = Arc::default();
    }

    /// Files on it that are no member's.
    #[must_use]
    pub fn files(&self) -> Arc<InMemory> {
        Arc::clone(&self.inner.lock().files)
    }

    /// Data dirs on it, relative to the mount.
    #[must_use]
    pub fn data_dirs(&self) -> Vec<String> {
        self.inner.lock().dirs.keys().cloned().collect()
    }

    /// Deletes the data dir at `path` relative to the mount.
    pub fn delete_data_dir(&self, path: &str) {
        let mut content = self.inner.lock();
        content.dirs.remove(path);
        content.locks.remove(path);
    }

    /// Damages every write-ahead log on it: the next start fails its checksum.
    pub fn corrupt(&self) {
        for dir in self.inner.lock().dirs.values_mut() {
            dir.corrupt = true;
        }
    }

    /// Damages every database on it: the next start panics.
    pub fn corrupt_database(&self) {
        for dir in self.inner.lock().dirs.values_mut() {
            dir.corrupt_database = true;
        }
    }

    /// Makes every sync take this long.
    pub fn set_sync_time(&self, time: Duration) {
        self.inner.lock().sync_time = time;
    }

    /// Makes syncs as fast as on a healthy disk again.
    pub fn reset_sync_time(&self) {
        self.set_sync_time(SYNC_TIME);
    }

    /// Fills it up, or makes room again. A member that has something to write to a full disk ends.
    pub fn set_full(&self, is_full: bool) {
        self.inner.lock().is_full = is_full;
    }

    /// Whether some etcd has ever written a log here.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.inner.lock().dirs.values().all(|dir| dir.identity.is_none())
    }

    /// A copy of all content, on a disk of its own: a volume snapshot.
    #[must_use]
    pub fn duplicate(&self) -> Self {
        let content = self.inner.lock();
        let copy = Content {
            dirs: content.dirs.clone(),
            files: Arc::new(content.files.fork()),
            sync_time: SYNC_TIME,
            is_full: false,
            locks: BTreeMap::new(),
        };
        Self { inner: Arc::new(Mutex::new(copy)), folder: self.folder.clone() }
    }

    /// Replaces all content with that of an earlier [`Disk::duplicate`], as restoring a volume
    /// snapshot does. Stop the process that uses the disk first.
    pub fn roll_back_to(&self, snapshot: &Self) {
        let (mut dirs, files) = {
            let snapshot = snapshot.inner.lock();
            (snapshot.dirs.clone(), Arc::new(snapshot.files.fork()))
        };
        let mut content = self.inner.lock();
        for (path, dir) in &mut dirs {
            // A data dir that had been deleted never catches up.
            dir.commit_before_rollback = content.dirs.get(path).map_or(u64::MAX, |current| {
                current.log.hard_state().commit.max(current.commit_before_rollback)
            });
        }
        (content.dirs, content.files) = (dirs, files);
    }

    /// This disk as it appears before a hash check: if a bit has flipped in a database, a copy
    /// without the flip.
    #[must_use]
    pub fn without_bit_flips(&self) -> Self {
        if !self.of_each_dir(|dir| dir.damaged).contains(&true) {
            return self.clone();
        }
        let copy = self.duplicate();
        copy.inner.lock().dirs.values_mut().for_each(|dir| dir.damaged = false);
        copy
    }

    /// IDs of the member and cluster whose data is at `path` relative to the mount.
    #[must_use]
    pub fn identity(&self, path: &str) -> Option<(u64, u64)> {
        let content = self.inner.lock();
        let identity = content.dirs.get(path)?.identity?;
        Some((identity.member, identity.cluster))
    }

    /// Reads something of every data dir.
    pub(super) fn of_each_dir<T>(&self, read: impl Fn(&DataDir) -> T) -> Vec<T> {
        self.inner.lock().dirs.values().map(read).collect()
    }
}

/// One data dir on some disk.
#[derive(Clone, Debug)]
pub(super) struct Dir {
    disk: Disk,
    path: String,
}

impl Dir {
    /// The data dir at an absolute path: on the disk mounted closest above it, or, when there is
    /// none, on a disk that nobody else will ever see.
    pub(super) fn locate(disks: &BTreeMap<String, Disk>, path: &str) -> Self {
        let inside = |mount: &str| {
            let rest = path.strip_prefix(mount.trim_end_matches('/'))?;
            (rest.is_empty() || rest.starts_with('/')).then(|| rest.trim_matches('/').to_owned())
        };
        disks
            .iter()
            .filter_map(|(mount, disk)| Some((mount.len(), disk, inside(mount)?)))
            .max_by_key(|(length, _, _)| *length)
            .map_or_else(
                || Self { disk: Disk::new(), path: path.to_owned() },
                |(_, disk, path)| {
                    let path = format!("{}/{path}", disk.folder).trim_matches('/').to_owned();
                    Self { disk: disk.clone(), path }
                },
            )
    }

    /// Takes the lock on the database file, unless another process has it. It is held for as long as the result lives.
    pub(super) fn try_lock(&self) -> Option<Arc<()>> {
        let mut content = self.disk.inner.lock();
        let holder = content.locks.entry(self.path.clone()).or_default();
        (holder.strong_count() == 0).then(|| {
            let lock = Arc::new(());
            *holder = Arc::downgrade(&lock);
            lock
        })
    }

    pub(super) fn read(&self) -> DataDir {
        self.disk.inner.lock().dirs.get(&self.path).cloned().unwrap_or_default()
    }

    pub(super) fn sync_time(&self) -> Duration {
        self.disk.inner.lock().sync_time
    }

    pub(super) fn is_full(&self) -> bool {
        self.disk.inner.lock().is_full
    }

    /// Writes a whole data dir: at bootstrap.
    pub(super) fn create(&self, dir: DataDir) {
        self.disk.inner.lock().dirs.insert(self.path.clone(), dir);
    }

    /// Changes the data dir, if it was not thrown away meanwhile.
    pub(super) fn update(&self, change: impl FnOnce(&mut DataDir)) {
        if let Some(dir) = self.disk.inner.lock().dirs.get_mut(&self.path) {
            change(dir);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_dir_lives_on_the_closest_mount_above_it() {
        let (outer, inner) = (Disk::new(), Disk::new());
        let disks = BTreeMap::from([
            ("/var/lib".to_owned(), outer.clone()),
            ("/var/lib/etcd".to_owned(), inner.clone()),
        ]);
        let identity = Some(Identity { member: 1, cluster: 2 });
        Dir::locate(&disks, "/var/lib/etcd/data")
            .create(DataDir { identity, ..DataDir::default() });
        assert!(outer.is_empty());
        assert_eq!(inner.identity("data"), Some((1, 2)));
    }

    #[test]
    fn a_mount_of_a_similar_name_is_not_above() {
        let disk = Disk::new();
        let disks = BTreeMap::from([("/var/lib/et".to_owned(), disk.clone())]);
        let identity = Some(Identity { member: 1, cluster: 2 });
        Dir::locate(&disks, "/var/lib/etcd").create(DataDir { identity, ..DataDir::default() });
        assert!(disk.is_empty());
    }

    #[test]
    fn one_process_at_a_time_has_a_data_dir() {
        let disks = BTreeMap::from([("/var/lib/etcd".to_owned(), Disk::new())]);
        let lock = |path| Dir::locate(&disks, path).try_lock();
        let held = lock("/var/lib/etcd/a").expect("it is free");
        assert!(lock("/var/lib/etcd/a").is_none());
        assert!(lock("/var/lib/etcd/b").is_some());
        drop(held);
        assert!(lock("/var/lib/etcd/a").is_some());
    }
}

//! Simulated disks, which hold etcd data directories and other files across process restarts.
//!
//! Invariants: a write reaches the disk only when its sync completes, so a killed process loses exactly its unsynced
//! writes.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use object_store::memory::InMemory;
use parking_lot::Mutex;

use super::{raft_log::RaftLog, version::Version};

const DEFAULT_FSYNC_LATENCY: Duration = Duration::from_micros(1500);

/// A simulated disk. Clones share the same contents.
#[derive(Clone, Debug)]
pub struct Disk {
    inner: Arc<Mutex<DiskState>>,
    /// The `subPath` of the volume mount. All data directory paths are relative to this folder.
    folder: String,
}

#[derive(Debug)]
struct DiskState {
    dirs: BTreeMap<String, DataDir>,
    /// Files outside etcd data directories, such as backups.
    files: Arc<InMemory>,
    sync_time: Duration,
    is_full: bool,
    /// The lock on each data directory's database file, by path. A lock is held while its `Weak` can be upgraded.
    locks: BTreeMap<String, Weak<()>>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct DataDir {
    /// The member and cluster IDs in the write-ahead log, or `None` if there is no log yet.
    pub(super) identity: Option<DataDirIdentity>,
    pub(super) log: RaftLog,
    /// The last commit index that was flushed to disk. It can lag behind the real commit index, because etcd does not
    /// fsync when only the commit index changes. A killed process then restarts from this older index.
    pub(super) synced_commit: u64,
    /// The other members' peer URLs by member ID, as fetched from the cluster when this member joined.
    pub(super) remotes: BTreeMap<u64, Vec<String>>,
    /// The size of the database file in bytes. Only defragmentation shrinks it.
    pub(super) allocated: i64,
    /// The storage version of the database. Releases before 3.6 do not record one.
    pub(super) format: Option<Version>,
    /// Whether the write-ahead log fails its checksum.
    pub(super) corrupt: bool,
    /// Whether the database file is unreadable.
    pub(super) corrupt_database: bool,
    /// Whether the database has silent corruption, which only a hash check detects.
    pub(super) damaged: bool,
    /// The commit index that this directory had before [`Disk::roll_back_to`], or 0 if it was never rolled back.
    pub(super) commit_before_rollback: u64,
    /// The commit index at which etcd last exited with a downgrade error while it caught up after a rollback.
    pub(super) commit_at_failed_catch_up: Option<u64>,
    /// Whether every etcd process that used this directory listened on ports that no client knows.
    pub(super) was_always_isolated: bool,
}

impl DataDir {
    /// Marks the current commit index as flushed to disk, so that it survives a crash. Call this after an fsync or a
    /// clean shutdown.
    pub(super) fn mark_commit_index_durable(&mut self) {
        self.synced_commit = self.log.hard_state().commit;
    }

    /// Records that etcd exited because the entry at `index` raised the cluster version above its own version.
    pub(super) fn record_downgrade_error(&mut self, index: u64, commit_index: u64) {
        if index <= self.commit_before_rollback {
            self.commit_at_failed_catch_up = Some(commit_index);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DataDirIdentity {
    pub(super) member: u64,
    pub(super) cluster: u64,
}

impl Default for Disk {
    fn default() -> Self {
        Self::new()
    }
}

impl Disk {
    #[must_use]
    pub fn new() -> Self {
        Self::from_contents(BTreeMap::new(), InMemory::new(), String::new())
    }

    fn from_contents(dirs: BTreeMap<String, DataDir>, files: InMemory, folder: String) -> Self {
        let (files, sync_time) = (Arc::new(files), DEFAULT_FSYNC_LATENCY);
        let content = DiskState { dirs, files, sync_time, is_full: false, locks: BTreeMap::new() };
        Self { inner: Arc::new(Mutex::new(content)), folder }
    }

    /// Returns a handle to this disk whose data directory paths are relative to `folder`. This simulates the `subPath`
    /// of a Kubernetes volume mount.
    #[must_use]
    pub fn with_sub_path(&self, folder: &str) -> Self {
        Self { inner: Arc::clone(&self.inner), folder: folder.to_owned() }
    }

    /// Deletes everything on the disk. A running member carries on with its in-memory state. Its later writes do not
    /// recreate the data directory.
    pub fn erase(&self) {
        let mut content = self.inner.lock();
        content.dirs.clear();
        content.locks.clear();
        content.files = Arc::default();
    }

    /// Returns the files outside etcd data directories, such as backups.
    #[must_use]
    pub fn non_etcd_files(&self) -> Arc<InMemory> {
        Arc::clone(&self.inner.lock().files)
    }

    /// Returns the paths of the data directories, relative to the mount.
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

    /// Corrupts every write-ahead log on the disk, so that the next start fails with a checksum error.
    pub fn corrupt_wal(&self) {
        self.inner.lock().dirs.values_mut().for_each(|dir| dir.corrupt = true);
    }

    /// Corrupts every database on the disk, so that the next start panics.
    #[cfg(test)]
    pub(crate) fn corrupt_database(&self) {
        self.inner.lock().dirs.values_mut().for_each(|dir| dir.corrupt_database = true);
    }

    pub fn set_fsync_latency(&self, time: Duration) {
        self.inner.lock().sync_time = time;
    }

    /// Makes each fsync take `delay` longer than on a healthy disk.
    pub fn set_extra_fsync_latency(&self, delay: Duration) {
        self.set_fsync_latency(DEFAULT_FSYNC_LATENCY + delay);
    }

    pub fn reset_fsync_latency(&self) {
        self.set_fsync_latency(DEFAULT_FSYNC_LATENCY);
    }

    /// Sets whether the disk is full. A member that writes to a full disk exits.
    pub fn set_full(&self, is_full: bool) {
        self.inner.lock().is_full = is_full;
    }

    /// Whether the disk has no etcd write-ahead log.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn has_no_wal(&self) -> bool {
        self.inner.lock().dirs.values().all(|dir| dir.identity.is_none())
    }

    /// Returns an independent copy of the disk, like a volume snapshot.
    #[must_use]
    pub fn duplicate(&self) -> Self {
        let content = self.inner.lock();
        Self::from_contents(content.dirs.clone(), content.files.fork(), self.folder.clone())
    }

    /// Rolls this disk back to `snapshot`, a copy made earlier with [`Disk::duplicate`]. This simulates restoring a
    /// volume snapshot. Before calling this, stop the process that uses the disk.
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

    /// Whether a simulated bit flip has corrupted any etcd database on this disk.
    #[must_use]
    pub fn has_bit_flip(&self) -> bool {
        self.map_data_dirs(|dir| dir.damaged).contains(&true)
    }

    /// Returns a copy of this disk with its simulated bit flips repaired. If there are none, returns a handle to this
    /// disk instead of a copy.
    #[must_use]
    pub fn without_bit_flips(&self) -> Self {
        if !self.has_bit_flip() {
            return self.clone();
        }
        let copy = self.duplicate();
        copy.inner.lock().dirs.values_mut().for_each(|dir| dir.damaged = false);
        copy
    }

    /// Returns the member and cluster IDs of the data directory at `path`, relative to the mount.
    #[must_use]
    pub fn member_and_cluster_ids(&self, path: &str) -> Option<(u64, u64)> {
        let content = self.inner.lock();
        let identity = content.dirs.get(path)?.identity?;
        Some((identity.member, identity.cluster))
    }

    pub(super) fn map_data_dirs<T>(&self, read: impl Fn(&DataDir) -> T) -> Vec<T> {
        self.inner.lock().dirs.values().map(read).collect()
    }
}

#[derive(Clone, Debug)]
pub(super) struct DataDirHandle {
    disk: Disk,
    path: String,
}

impl DataDirHandle {
    /// Finds the data directory at the absolute `path`. `disks` maps mount paths to disks. If several mounts contain
    /// `path`, the innermost mount is used. If no mount contains `path`, the directory is on a new, empty disk.
    pub(super) fn locate(disks: &BTreeMap<String, Disk>, path: &str) -> Self {
        let inside = |mount: &str| {
            let rest = path.strip_prefix(mount.trim_end_matches('/'))?;
            (rest.is_empty() || rest.starts_with('/')).then(|| rest.trim_matches('/').to_owned())
        };
        let mounts = disks.iter().filter_map(|(mount, disk)| Some((mount, disk, inside(mount)?)));
        let Some((_, disk, rest)) = mounts.max_by_key(|(mount, ..)| mount.len()) else {
            return Self { disk: Disk::new(), path: path.to_owned() };
        };
        let path = format!("{}/{rest}", disk.folder).trim_matches('/').to_owned();
        Self { disk: disk.clone(), path }
    }

    /// Locks the database file until the result is dropped. Returns `None` if another process holds the lock.
    pub(super) fn try_lock_database_file(&self) -> Option<Arc<()>> {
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

    pub(super) fn fsync_latency(&self) -> Duration {
        self.disk.inner.lock().sync_time
    }

    pub(super) fn is_full(&self) -> bool {
        self.disk.inner.lock().is_full
    }

    /// Writes a complete data directory, at bootstrap.
    pub(super) fn create(&self, dir: DataDir) {
        self.disk.inner.lock().dirs.insert(self.path.clone(), dir);
    }

    /// Modifies the data directory, unless it has been deleted.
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
        let identity = Some(DataDirIdentity { member: 1, cluster: 2 });
        DataDirHandle::locate(&disks, "/var/lib/etcd/data")
            .create(DataDir { identity, ..DataDir::default() });
        assert!(outer.has_no_wal());
        assert_eq!(inner.member_and_cluster_ids("data"), Some((1, 2)));
    }

    #[test]
    fn mount_with_a_common_name_prefix_does_not_match() {
        let disk = Disk::new();
        let disks = BTreeMap::from([("/var/lib/et".to_owned(), disk.clone())]);
        let identity = Some(DataDirIdentity { member: 1, cluster: 2 });
        DataDirHandle::locate(&disks, "/var/lib/etcd")
            .create(DataDir { identity, ..DataDir::default() });
        assert!(disk.has_no_wal());
    }

    #[test]
    fn data_dir_lock_is_exclusive() {
        let disks = BTreeMap::from([("/var/lib/etcd".to_owned(), Disk::new())]);
        let lock = |path| DataDirHandle::locate(&disks, path).try_lock_database_file();
        let held = lock("/var/lib/etcd/a").expect("it is free");
        assert!(lock("/var/lib/etcd/a").is_none());
        assert!(lock("/var/lib/etcd/b").is_some());
        drop(held);
        assert!(lock("/var/lib/etcd/a").is_some());
    }
}

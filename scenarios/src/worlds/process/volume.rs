//! A PersistentVolume that is a real directory: reads its etcd data directories and backup files, and damages them.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use chaos::world::{Volume, VolumeRollback};
use jiff::Timestamp;
use parking_lot::Mutex;
use simulator::etcd::{DataDirSummary, LogEntryId};

use super::{
    database,
    pod_registry::PodRegistry,
    wal::{self, WriteAheadLog},
};

pub(super) struct DirectoryVolume {
    folder: PathBuf,
    pods: Arc<Mutex<PodRegistry>>,
    ignores_bit_flips: bool,
    /// The intact logs, by data directory.
    logs: OnceLock<BTreeMap<PathBuf, WriteAheadLog>>,
}

impl DirectoryVolume {
    pub(super) fn new(folder: PathBuf, pods: &Arc<Mutex<PodRegistry>>) -> Self {
        Self { folder, pods: Arc::clone(pods), ignores_bit_flips: false, logs: OnceLock::new() }
    }

    fn logs(&self) -> &BTreeMap<PathBuf, WriteAheadLog> {
        self.logs.get_or_init(|| {
            let dirs = data_dirs_in(&self.folder).into_iter();
            let intact = dirs.filter(|dir| self.ignores_bit_flips || !self.has_bit_flip(dir));
            intact.filter_map(|dir| Some((dir.clone(), WriteAheadLog::read(&dir)?))).collect()
        })
    }

    fn has_bit_flip(&self, data_dir: &Path) -> bool {
        self.pods.lock().damage.has_bit_flips && database::has_flipped_bit(data_dir)
    }

    fn roll_back_to(&self, snapshot: &[FileSnapshot]) -> io::Result<()> {
        let commits = self.logs().iter().map(|(dir, log)| (dir.clone(), log.committed().index));
        let commits: BTreeMap<PathBuf, u64> = commits.collect();
        self.wipe()?;
        snapshot.iter().try_for_each(FileSnapshot::restore)?;
        let before = &mut self.pods.lock().damage.commit_before_rollback;
        for dir in data_dirs_in(&self.folder) {
            // A data directory that had been deleted never catches up.
            let commit = commits.get(&dir).copied().unwrap_or(u64::MAX);
            before.entry(dir).and_modify(|it| *it = commit.max(*it)).or_insert(commit);
        }
        Ok(())
    }
}

impl Volume for DirectoryVolume {
    fn data_dirs(&self) -> Vec<DataDirSummary> {
        let summarize = |(dir, log): (&PathBuf, &WriteAheadLog)| {
            let committed = log.committed();
            let before = self.pods.lock().damage.commit_before_rollback.get(dir).copied();
            DataDirSummary {
                member: log.member,
                cluster: log.cluster,
                is_rolled_back: before.is_some_and(|it| committed.index < it),
                // The files show neither, so such a directory counts as a copy of the data.
                has_failed_to_catch_up: false,
                was_always_isolated: false,
                committed,
            }
        };
        self.logs().iter().map(summarize).collect()
    }

    fn contains_entry(&self, entry: &LogEntryId) -> bool {
        self.logs().values().any(|log| log.contains(entry))
    }

    fn is_database_corrupt(&self) -> bool {
        !self.ignores_bit_flips && data_dirs_in(&self.folder).iter().any(|it| self.has_bit_flip(it))
    }

    fn ignoring_bit_flips(&self) -> Arc<dyn Volume> {
        Arc::new(Self { ignores_bit_flips: true, ..Self::new(self.folder.clone(), &self.pods) })
    }

    fn wipe(&self) -> io::Result<()> {
        let remove = |path: PathBuf| {
            if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
        };
        let remove_all = || fs::read_dir(&self.folder)?.try_for_each(|it| remove(it?.path()));
        self.pods.lock().while_writers_are_paused(&self.folder, remove_all)
    }

    fn corrupt_logs(&self) -> io::Result<()> {
        data_dirs_in(&self.folder).iter().try_for_each(|dir| wal::corrupt(dir))
    }

    fn take_snapshot(&self) -> io::Result<VolumeRollback> {
        let copy = || files_in(&self.folder).into_iter().map(FileSnapshot::take).collect();
        let files: io::Result<Vec<_>> =
            self.pods.lock().while_writers_are_paused(&self.folder, copy);
        let (files, folder, pods) = (files?, self.folder.clone(), Arc::clone(&self.pods));
        Ok(Arc::new(move || Self::new(folder.clone(), &pods).roll_back_to(&files)))
    }

    fn list_files(&self) -> Vec<(String, Timestamp)> {
        let data_dirs = data_dirs_in(&self.folder);
        let files = files_in(&self.folder).into_iter();
        let others = files.filter(|file| !data_dirs.iter().any(|dir| file.starts_with(dir)));
        let listed = others.filter_map(|file| {
            let modified = file.metadata().ok()?.modified().ok()?.try_into().ok()?;
            Some((file.strip_prefix(&self.folder).ok()?.to_str()?.to_owned(), modified))
        });
        // object_store stages an upload under the name `FILE#NUMBER`.
        listed.filter(|(path, _)| !path.contains('#')).collect()
    }

    fn file_size(&self, path: &str) -> Option<u64> {
        Some(self.folder.join(path).metadata().ok()?.len())
    }

    fn read_file(&self, path: &str) -> Option<Bytes> {
        fs::read(self.folder.join(path)).ok().map(Bytes::from)
    }

    fn remove_file(&self, path: &str) {
        // A backup pod may have removed the file first.
        let _ = fs::remove_file(self.folder.join(path));
    }

    fn create_file_if_absent(&self, path: &str, content: Bytes) {
        let path = self.folder.join(path);
        let staged = PathBuf::from(format!("{}#0", path.display()));
        // Unlike a rename, a link does not replace an existing file.
        let _ = fs::create_dir_all(path.parent().unwrap_or(&self.folder))
            .and_then(|()| fs::write(&staged, content))
            .and_then(|()| fs::hard_link(&staged, &path));
        let _ = fs::remove_file(staged);
    }
}

/// Returns the etcd data directories in `folder`, which may be one itself.
pub(super) fn data_dirs_in(folder: &Path) -> Vec<PathBuf> {
    if folder.join("member").is_dir() {
        return vec![folder.to_owned()];
    }
    entries_of(folder).filter(|it| it.is_dir()).flat_map(|it| data_dirs_in(&it)).collect()
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    entries_of(folder).flat_map(|it| if it.is_dir() { files_in(&it) } else { vec![it] }).collect()
}

fn entries_of(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// The content of a file, without the blocks of zeros that make up most of a preallocated WAL file.
struct FileSnapshot {
    path: PathBuf,
    length: u64,
    /// The offset and content of each other block.
    blocks: Vec<(u64, Vec<u8>)>,
}

impl FileSnapshot {
    fn take(path: PathBuf) -> io::Result<Self> {
        static ZEROS: [u8; 1 << 16] = [0; 1 << 16];
        let is_written_in_order = path.parent().is_some_and(|it| it.ends_with("wal"));
        let file = File::open(&path)?;
        let (length, mut blocks) = (file.metadata()?.len(), Vec::new());
        for offset in (0..length).step_by(ZEROS.len()) {
            let mut block = Vec::with_capacity(ZEROS.len());
            (&file).take(ZEROS.len() as u64).read_to_end(&mut block)?;
            if block != ZEROS[..block.len()] {
                blocks.push((offset, block));
            } else if is_written_in_order {
                break;
            }
        }
        Ok(Self { path, length, blocks })
    }

    fn restore(&self) -> io::Result<()> {
        fs::create_dir_all(self.path.parent().unwrap_or(&self.path))?;
        let file = File::create(&self.path)?;
        file.set_len(self.length)?;
        self.blocks.iter().try_for_each(|(offset, block)| file.write_all_at(block, *offset))
    }
}

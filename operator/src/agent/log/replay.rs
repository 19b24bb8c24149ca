//! Converts the watch events in change log files into etcd database rows, which a restore appends to a full backup.
//!
//! Invariants: each revision is replayed only once, even if several files contain it. A missing revision is an error.

use std::{error::Error, sync::Arc};

use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use object_store::{ObjectStore, path::Path};

use super::{BackupLogEntry, read_entries};
use crate::{
    agent::packing::stream_raw_file,
    database::{ChangeToReplay, Lease},
};

#[derive(Debug, thiserror::Error)]
pub(in super::super) enum ReplayError {
    #[error("failed to read change log file {0}")]
    Unreadable(String, #[source] super::ChangeLogReadError),
    #[error("change log file {file} skips from revision {last} to {found}")]
    Gap { file: String, found: i64, last: i64 },
}

#[derive(Clone, Debug)]
pub(in super::super) struct StagedLogFile {
    pub(in super::super) staged: Path,
    /// The path of the original in the backup store. Errors name this path.
    pub(in super::super) source: Path,
}

/// Reads the change log `files`, and streams their leases and their writes after revision `after`. Each write becomes
/// an etcd database row. `files` must be in revision order.
pub(in super::super) fn stream_change_log_for_replay(
    store: &Arc<dyn ObjectStore>,
    files: &[StagedLogFile],
    after: i64,
) -> BoxStream<'static, Result<ChangeToReplay, Box<dyn Error + Send + Sync>>> {
    let (store, files) = (Arc::clone(store), files.to_vec());
    let steps = stream::iter(files).flat_map(move |file| {
        let lines = read_entries(stream_raw_file(&store, &file.staged)).map(LogReplayInput::Line);
        stream::iter([LogReplayInput::File(file.source)]).chain(lines)
    });
    let mut cursor = ReplayCursor { file: Path::default(), last: after, writes: 0 };
    let rows = steps.map(move |step| cursor.process_input(step));
    rows.try_filter_map(|row| std::future::ready(Ok(row))).map_err(Into::into).boxed()
}

/// An input to the replay: the start of a new file, or a line of the current one.
enum LogReplayInput {
    File(Path),
    Line(Result<BackupLogEntry, super::ChangeLogReadError>),
}

struct ReplayCursor {
    file: Path,
    last: i64,
    /// How many writes of revision `last` have been replayed from `file`. This is also the next write's sub-revision.
    writes: i64,
}

impl ReplayCursor {
    fn process_input(
        &mut self,
        step: LogReplayInput,
    ) -> Result<Option<ChangeToReplay>, ReplayError> {
        let line = match step {
            LogReplayInput::File(file) => {
                // A revision never spans files, so a repeat of `last` in the new file is a duplicate.
                (self.file, self.writes) = (file, 0);
                return Ok(None);
            }
            LogReplayInput::Line(line) => line,
        };
        let write = match line.map_err(|why| ReplayError::Unreadable(self.file.to_string(), why))? {
            BackupLogEntry::Write(write) => write,
            BackupLogEntry::Lease { id, granted } => {
                return Ok(Some(ChangeToReplay::Lease(Lease { id, granted, left: 0 })));
            }
            BackupLogEntry::Time(_) => return Ok(None),
        };
        let found = write.kv.mod_revision;
        if found == self.last + 1 {
            (self.last, self.writes) = (found, 0);
        } else if found > self.last {
            return Err(ReplayError::Gap { file: self.file.to_string(), found, last: self.last });
        } else if found < self.last || self.writes == 0 {
            return Ok(None);
        }
        self.writes += 1;
        Ok(Some(ChangeToReplay::Row(write.to_row(self.writes - 1))))
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use object_store::{ObjectStoreExt, memory::InMemory};

    use super::{super::LogFileBuilder, *};
    use crate::database::{KeyValue, PutOrDeleteEvent, Revision};

    /// Stores a log file with two writes for each revision from `first` to `last`.
    async fn store_log_file(store: &Arc<dyn ObjectStore>, first: i64, last: i64) -> StagedLogFile {
        let now = Timestamp::UNIX_EPOCH;
        let mut file = LogFileBuilder::new_after_revision(first - 1).expect("memory");
        for mod_revision in first..=last {
            let write = |key: &'static str| {
                let kv = KeyValue { key: key.into(), mod_revision, ..KeyValue::default() };
                PutOrDeleteEvent { is_deletion: false, kv }
            };
            file.append_revision(vec![write("a"), write("b")], Some(now)).expect("memory");
        }
        let (_, bytes) = file.finish(now).expect("memory");
        let staged = Path::from(format!("staged/{first}"));
        store.put(&staged, bytes.into()).await.expect("room");
        StagedLogFile { staged, source: Path::from(format!("log/{first}-{last}")) }
    }

    #[tokio::test]
    async fn replay_deduplicates_revisions_and_rejects_gaps() {
        let folder: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let mut files = Vec::new();
        for (first, last) in [(1, 5), (4, 7), (7, 8)] {
            files.push(store_log_file(&folder, first, last).await);
        }
        let rows: Vec<_> =
            stream_change_log_for_replay(&folder, &files, 3).try_collect().await.expect("a log");
        let found = rows.into_iter().map(|it| match it {
            ChangeToReplay::Row(row) => Revision::from_bytes(&row.key).expect("a revision"),
            ChangeToReplay::Lease(_) => unreachable!("the fixture has no leases"),
        });
        let found: Vec<(i64, i64)> = found.map(|it| (it.main, it.sub)).collect();
        let expected: Vec<_> = (4..=8).flat_map(|main| [(main, 0), (main, 1)]).collect();
        assert_eq!(found, expected);
        files.remove(1);
        let refused =
            stream_change_log_for_replay(&folder, &files, 0).try_collect::<Vec<_>>().await;
        let message = refused.expect_err("6 is missing").to_string();
        assert_eq!(message, "change log file log/7-8 skips from revision 5 to 7");
    }

    #[tokio::test]
    async fn an_unreadable_file_is_named_by_its_path_in_the_backup_store() {
        let folder: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let file = store_log_file(&folder, 1, 2).await;
        folder.put(&file.staged, b"not zstd".to_vec().into()).await.expect("room");
        let refused =
            stream_change_log_for_replay(&folder, &[file], 0).try_collect::<Vec<_>>().await;
        let message = refused.expect_err("the file is corrupt").to_string();
        assert_eq!(message, "failed to read change log file log/1-2");
    }
}

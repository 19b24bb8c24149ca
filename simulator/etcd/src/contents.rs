//! Inspects the etcd data on a disk, without changing the data or starting a member.
//!
//! Invariants: a corrupt data directory is treated as if it were empty.

use raft::{GetEntriesContext, Storage};

use super::{
    bootstrap::replay,
    database_file::encode_with_checksum,
    disk::{DataDir, Disk},
    raft_log::RaftLog,
    version::Version,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataDirSummary {
    pub member: u64,
    pub cluster: u64,
    /// The last entry that the member knows to be committed.
    pub committed: LogEntryId,
    /// Whether the Raft log has lost committed entries because the volume was restored from an older snapshot. Becomes
    /// `false` once the member has caught up to its former commit index.
    pub is_rolled_back: bool,
    /// Whether etcd exited after a rollback because it replayed an upgrade that the cluster has since reverted. Becomes
    /// `false` if the member runs again and commits a further entry.
    pub has_failed_to_catch_up: bool,
    /// Whether no client could ever connect to an etcd process that used this directory.
    pub was_always_isolated: bool,
}

/// Identifies one Raft log entry. By Raft's log matching property, it also identifies all the entries before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntryId {
    pub index: u64,
    term: u64,
    /// The entry's payload, or `None` if the entry was compacted into the snapshot.
    data: Option<Vec<u8>>,
}

impl LogEntryId {
    /// Identifies the entry at `index`. `data` is its payload or a fixed part of it, or `None` if it was compacted.
    #[must_use]
    pub fn new(index: u64, term: u64, data: Option<Vec<u8>>) -> Self {
        Self { index, term, data }
    }

    /// Whether both are the same entry. The payloads are compared only if both are known.
    #[must_use]
    pub fn is_same_entry(&self, other: &Self) -> bool {
        let differs = self.data.is_some() && other.data.is_some() && self.data != other.data;
        (self.index, self.term) == (other.index, other.term) && !differs
    }
}

impl DataDirSummary {
    /// Whether the Raft log shows that the cluster has ever elected a leader. If `false`, the data directory holds only
    /// the initial member list or a restored snapshot.
    #[must_use]
    pub fn has_had_leader(&self) -> bool {
        self.committed.term > 1
    }
}

impl Disk {
    /// Returns a summary of each data directory on the disk. Skips those that are corrupt or have no write-ahead log.
    #[must_use]
    pub fn data_dir_summaries(&self) -> Vec<DataDirSummary> {
        self.map_data_dirs(summarize_data_dir).into_iter().flatten().collect()
    }

    /// Returns the size in bytes of the largest database file on the disk.
    #[must_use]
    pub fn largest_database_bytes(&self) -> u64 {
        let largest = self.map_data_dirs(|dir| dir.allocated).into_iter().max();
        largest.and_then(|it| u64::try_from(it).ok()).unwrap_or_default()
    }

    /// Returns the highest revision in an uncorrupted data directory, and that database as a snapshot file.
    #[must_use]
    pub fn copy_database(&self) -> Option<(i64, Vec<u8>)> {
        let copy = |dir: &DataDir| {
            summarize_data_dir(dir)?;
            // Only releases before 3.6 record no storage version.
            let quirks = dir.format.unwrap_or(Version::new(3, 5, 0)).quirks();
            let state = replay(dir, quirks, usize::MAX);
            Some((state.store.revision(), encode_with_checksum(&state, dir.format)))
        };
        self.map_data_dirs(copy).into_iter().flatten().max_by_key(|(revision, _)| *revision)
    }

    /// Whether an uncorrupted Raft log on this disk has `entry`. An entry that was already compacted counts as present.
    #[must_use]
    pub fn contains_raft_entry(&self, entry: &LogEntryId) -> bool {
        let has = |dir: &DataDir| is_usable_data_dir(dir) && has_entry(&dir.log, entry);
        self.map_data_dirs(has).contains(&true)
    }
}

fn is_usable_data_dir(dir: &DataDir) -> bool {
    !dir.corrupt && !dir.corrupt_database && !dir.damaged
}

fn summarize_data_dir(dir: &DataDir) -> Option<DataDirSummary> {
    let identity = dir.identity.filter(|_| is_usable_data_dir(dir))?;
    let index = dir.log.hard_state().commit;
    let term = dir.log.term_of(index).unwrap_or_default();
    Some(DataDirSummary {
        member: identity.member,
        cluster: identity.cluster,
        is_rolled_back: index < dir.commit_before_rollback,
        has_failed_to_catch_up: dir.commit_at_failed_catch_up.is_some_and(|at| index <= at),
        was_always_isolated: dir.was_always_isolated,
        committed: LogEntryId { index, term, data: entry_data(&dir.log, index) },
    })
}

fn has_entry(log: &RaftLog, entry: &LogEntryId) -> bool {
    if entry.index < log.compacted_index() {
        return true;
    }
    let ours = |term| LogEntryId::new(entry.index, term, entry_data(log, entry.index));
    log.term_of(entry.index).is_some_and(|term| ours(term).is_same_entry(entry))
}

fn entry_data(log: &RaftLog, index: u64) -> Option<Vec<u8>> {
    let entries = log.entries(index, index + 1, None, GetEntriesContext::empty(false));
    Some(entries.ok()?.first()?.data.to_vec())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use raft::eraftpb::{Entry, HardState};

    use super::*;
    use crate::{
        disk::{DataDirHandle, DataDirIdentity},
        raft_log::RaftLogWriteBatch,
    };

    /// Creates a disk with committed entries of these terms. Only the last entry has a payload.
    fn disk_with_entries(terms: &[u64], payload: &str) -> Disk {
        let disk = Disk::new();
        let identity = Some(DataDirIdentity { member: 1, cluster: 7 });
        let mut dir = DataDir { identity, ..DataDir::default() };
        let entries = terms.iter().zip(1..).map(|(term, index)| Entry {
            index,
            term: *term,
            data: if index == terms.len() as u64 { payload } else { "" }.into(),
            ..Entry::default()
        });
        let hard_state = Some(HardState { commit: terms.len() as u64, ..HardState::default() });
        let entries = entries.collect();
        dir.log.apply_write(&RaftLogWriteBatch { hard_state, entries, snapshot: None });
        let disks = BTreeMap::from([("/data".to_owned(), disk.clone())]);
        DataDirHandle::locate(&disks, "/data/1").create(dir);
        disk
    }

    #[test]
    fn longer_log_contains_the_entries_of_a_shorter_one() {
        let (short, long) = (disk_with_entries(&[1, 1], ""), disk_with_entries(&[1, 1, 2], ""));
        let mark = |disk: &Disk| disk.data_dir_summaries()[0].committed.clone();
        assert!(long.contains_raft_entry(&mark(&short)));
        assert!(!short.contains_raft_entry(&mark(&long)));
    }

    #[test]
    fn logs_that_diverge_within_a_term_are_distinguished() {
        let (one, other) = (disk_with_entries(&[1, 2], "a"), disk_with_entries(&[1, 2], "b"));
        assert!(!one.contains_raft_entry(&other.data_dir_summaries()[0].committed));
    }

    #[test]
    fn a_log_that_fails_its_checksum_is_no_data() {
        let disk = disk_with_entries(&[1], "");
        let mark = disk.data_dir_summaries()[0].committed.clone();
        disk.corrupt_wal();
        assert_eq!((disk.data_dir_summaries(), disk.contains_raft_entry(&mark)), (vec![], false));
    }

    #[test]
    fn a_rolled_back_disk_has_the_earlier_log_and_is_marked() {
        let (snapshot, current) =
            (disk_with_entries(&[1, 1], ""), disk_with_entries(&[1, 1, 2], ""));
        assert!(!current.data_dir_summaries()[0].is_rolled_back);
        current.roll_back_to(&snapshot);
        let contents = &current.data_dir_summaries()[0];
        assert_eq!((contents.committed.index, contents.is_rolled_back), (2, true));
    }

    #[test]
    fn a_downgrade_error_on_a_rolled_back_entry_marks_the_member_until_it_commits_more() {
        let is_marked_after_error = |index, commit_index| {
            let disk = disk_with_entries(&[1, 1, 2, 2], "");
            let disks = BTreeMap::from([("/data".to_owned(), disk.clone())]);
            DataDirHandle::locate(&disks, "/data/1").update(|dir| {
                dir.commit_before_rollback = 3;
                dir.record_downgrade_error(index, commit_index);
            });
            disk.data_dir_summaries()[0].has_failed_to_catch_up
        };
        assert!(is_marked_after_error(3, 4));
        assert!(!is_marked_after_error(3, 3), "it has committed another entry");
        assert!(!is_marked_after_error(4, 4), "it had caught up before the error");
    }

    #[test]
    fn a_database_with_a_flipped_bit_counts_only_where_flips_are_ignored() {
        let disk = disk_with_entries(&[1], "");
        let disks = BTreeMap::from([("/data".to_owned(), disk.clone())]);
        DataDirHandle::locate(&disks, "/data/1").update(|dir| dir.damaged = true);
        assert_eq!(disk.without_bit_flips().data_dir_summaries().len(), 1);
        assert_eq!(disk.data_dir_summaries(), []);
    }
}

//! The in-memory Raft log: hard state, entries and the latest snapshot. [`super::disk`] handles durability.
//!
//! Invariants: entry indexes have no gaps, and start right after the last entry that compaction discarded.

use raft::{
    Error, GetEntriesContext, RaftState, Storage, StorageError,
    eraftpb::{ConfState, Entry, HardState, Snapshot},
};

/// One member's Raft log, which implements raft-rs's `Storage`.
#[derive(Clone, Debug, Default)]
pub(super) struct RaftLog {
    hard_state: HardState,
    /// Index and term of the last entry discarded by compaction.
    compacted: (u64, u64),
    entries: Vec<Entry>,
    snapshot: Snapshot,
    /// Snapshot to send to followers that need compacted entries.
    outgoing: Option<Snapshot>,
    /// The voters and learners that Raft starts with. Set when the log is opened.
    conf_state: ConfState,
}

#[derive(Clone, Debug, Default)]
pub(super) struct RaftLogWriteBatch {
    pub(super) hard_state: Option<HardState>,
    pub(super) entries: Vec<Entry>,
    pub(super) snapshot: Option<Snapshot>,
}

impl RaftLog {
    pub(super) fn apply_write(&mut self, apply_write: &RaftLogWriteBatch) {
        if let Some(snapshot) = &apply_write.snapshot {
            self.install_snapshot(snapshot.clone());
        }
        self.append(&apply_write.entries);
        if let Some(hard_state) = &apply_write.hard_state {
            self.hard_state = hard_state.clone();
        }
    }

    fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        let keep = first.index.saturating_sub(self.compacted.0 + 1);
        let is_contiguous = keep <= self.entries.len() as u64;
        assert!(is_contiguous, "appended Raft entries must not leave a gap in the log");
        self.entries.truncate(usize::try_from(keep).unwrap_or(usize::MAX));
        self.entries.extend_from_slice(entries);
    }

    /// Replaces the whole log with a snapshot received from the leader.
    fn install_snapshot(&mut self, snapshot: Snapshot) {
        let (index, term) = (snapshot.get_metadata().index, snapshot.get_metadata().term);
        self.entries.clear();
        self.compacted = (index, term);
        self.hard_state.commit = self.hard_state.commit.max(index);
        self.hard_state.term = self.hard_state.term.max(term);
        self.snapshot = snapshot;
    }

    /// Stores `snapshot` and discards the log entries up to its index. Keeps the last `catch_up_entries` of those
    /// entries, so that slow followers can catch up without a snapshot.
    pub(super) fn compact(&mut self, snapshot: Snapshot, catch_up_entries: u64) {
        // Entry 1 is always discarded, as in `compactRaftLog` in etcd's `server.go`.
        let first_kept = snapshot.get_metadata().index.saturating_sub(catch_up_entries).max(1) + 1;
        self.snapshot = snapshot;
        let drop = first_kept.saturating_sub(self.compacted.0 + 1);
        let drop = usize::try_from(drop).unwrap_or(usize::MAX).min(self.entries.len());
        if let Some(last) = self.entries.drain(..drop).next_back() {
            self.compacted = (last.index, last.term);
        }
    }

    /// Discards uncommitted entries, which is the first step of `force-new-cluster`.
    pub(super) fn drop_uncommitted(&mut self) {
        let keep = self.hard_state.commit.saturating_sub(self.compacted.0);
        self.entries.truncate(usize::try_from(keep).unwrap_or(usize::MAX));
    }

    pub(super) fn uncommitted_entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|it| it.index > self.hard_state.commit)
    }

    pub(super) fn committed_entries_to_replay(&self) -> Vec<Entry> {
        let from = self.snapshot.get_metadata().index;
        let committed = self.hard_state.commit;
        let in_range = |entry: &&Entry| entry.index > from && entry.index <= committed;
        self.entries.iter().filter(in_range).cloned().collect()
    }

    pub(super) fn latest_snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    pub(super) fn set_outgoing_snapshot(&mut self, snapshot: Option<Snapshot>) {
        self.outgoing = snapshot;
    }

    pub(super) fn snapshot_for_followers(&self) -> Option<&Snapshot> {
        self.outgoing.as_ref()
    }

    pub(super) fn compacted_index(&self) -> u64 {
        self.compacted.0
    }

    pub(super) fn hard_state(&self) -> &HardState {
        &self.hard_state
    }

    pub(super) fn set_conf_state(&mut self, conf_state: ConfState) {
        self.conf_state = conf_state;
    }

    pub(super) fn last_entry_index(&self) -> u64 {
        self.entries.last().map_or(self.compacted.0, |entry| entry.index)
    }

    pub(super) fn term_of(&self, index: u64) -> Option<u64> {
        if index == self.compacted.0 {
            return Some(self.compacted.1);
        }
        let at = usize::try_from(index.checked_sub(self.compacted.0 + 1)?).ok()?;
        self.entries.get(at).map(|entry| entry.term)
    }
}

impl Storage for RaftLog {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.conf_state.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let first = self.compacted.0 + 1;
        if low < first {
            return Err(Error::Store(StorageError::Compacted));
        }
        let at = |index: u64| usize::try_from(index - first).unwrap_or(usize::MAX);
        let range = self.entries.get(at(low)..at(high.max(low)));
        let mut entries = range.ok_or(Error::Store(StorageError::Unavailable))?.to_vec();
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        use StorageError::{Compacted, Unavailable};
        let missing = if index < self.compacted.0 { Compacted } else { Unavailable };
        self.term_of(index).ok_or(Error::Store(missing))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.compacted.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last_entry_index())
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        let outgoing = self.outgoing.as_ref();
        let new_enough = outgoing.filter(|snapshot| snapshot.get_metadata().index >= request_index);
        let missing = Error::Store(StorageError::SnapshotTemporarilyUnavailable);
        new_enough.cloned().ok_or(missing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, term: u64) -> Entry {
        Entry { index, term, ..Entry::default() }
    }

    fn log_with_entries(entries: Vec<Entry>) -> RaftLog {
        let mut log = RaftLog::default();
        log.apply_write(&RaftLogWriteBatch { entries, ..RaftLogWriteBatch::default() });
        log
    }

    #[test]
    fn a_later_leader_overwrites_the_tail() {
        let mut log = log_with_entries(vec![entry(1, 1), entry(2, 1), entry(3, 1)]);
        let entries = vec![entry(2, 2)];
        log.apply_write(&RaftLogWriteBatch { entries, ..RaftLogWriteBatch::default() });
        assert_eq!((log.last_entry_index(), log.term_of(2)), (2, Some(2)));
    }

    #[test]
    fn compaction_keeps_the_catch_up_entries_and_the_term_before_them() {
        let mut log = log_with_entries((1..=10).map(|index| entry(index, 1)).collect());
        let mut snapshot = Snapshot::default();
        snapshot.mut_metadata().index = 8;
        snapshot.mut_metadata().term = 1;
        log.compact(snapshot, 3);
        let found = (log.first_index(), log.last_entry_index(), log.term_of(5));
        assert_eq!(found, (Ok(6), 10, Some(1)));
        assert_eq!(log.term_of(4), None);
    }
}

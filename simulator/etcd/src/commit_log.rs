//! Simulates an edit of a stopped member's write-ahead log that marks its entries as committed.

use std::collections::BTreeMap;

use raft::eraftpb::{Entry, EntryType, HardState};

use super::{
    disk::{DataDirHandle, Disk},
    member::decode_membership_change,
    membership::Change,
    raft_log::RaftLogWriteBatch,
};

/// Commits the entries in the data directory at `path`, up to one that removes the member itself. `disks` maps mount
/// paths to disks. Does nothing if the directory has no log.
pub fn commit_all_entries(disks: &BTreeMap<String, Disk>, path: &str) {
    DataDirHandle::locate(disks, path).update(|dir| {
        let Some(own) = dir.identity.map(|it| it.member) else { return };
        let removes_member = |entry: &Entry| {
            entry.get_entry_type() == EntryType::EntryConfChange
                && matches!(decode_membership_change(entry).1, Change::Remove(id) if id == own)
        };
        let Some(last) = dir.log.uncommitted_entries().take_while(|it| !removes_member(it)).last()
        else {
            return;
        };
        let hard_state = Some(HardState { commit: last.index, ..dir.log.hard_state().clone() });
        dir.log.apply_write(&RaftLogWriteBatch { hard_state, ..RaftLogWriteBatch::default() });
        dir.mark_commit_index_durable();
    });
}

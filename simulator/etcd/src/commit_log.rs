//! Simulates an edit of a stopped member's write-ahead log that commits its entries and removes all other members.

use std::collections::BTreeMap;

use raft::eraftpb::{Entry, EntryType, HardState};

use super::{
    bootstrap::{force_new_cluster, replay},
    disk::{DataDirHandle, Disk},
    member::decode_membership_change,
    membership::Change,
    raft_log::RaftLogWriteBatch,
    version::Version,
};

/// Commits the entries in the data directory at `path`, up to one that removes the member itself, and then makes that
/// member the only voter. `disks` maps mount paths to disks. Does nothing if the directory has no log.
pub fn commit_all_entries(disks: &BTreeMap<String, Disk>, path: &str) {
    DataDirHandle::locate(disks, path).update(|dir| {
        let Some(own) = dir.identity.map(|it| it.member) else { return };
        let removes_member = |entry: &Entry| {
            entry.get_entry_type() == EntryType::EntryConfChange
                && matches!(decode_membership_change(entry).1, Change::Remove(id) if id == own)
        };
        let last = dir.log.uncommitted_entries().take_while(|it| !removes_member(it)).last();
        let hard_state =
            last.map(|it| HardState { commit: it.index, ..dir.log.hard_state().clone() });
        dir.log.apply_write(&RaftLogWriteBatch { hard_state, ..RaftLogWriteBatch::default() });
        // The membership does not depend on the version.
        let members = replay(dir, Version::new(3, 6, 0).quirks(), usize::MAX).members;
        force_new_cluster(dir, &members);
    });
}

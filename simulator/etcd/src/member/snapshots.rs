//! Takes Raft snapshots to compact the log, and installs the leader's snapshots to catch up.
//!
//! Invariants: a snapshot with index N holds the state right after entry N was applied.

use std::time::Duration;

use prost::Message as _;
use raft::eraftpb::Snapshot;

use super::Member;
use crate::{command::ReplicatedStateDump, state::ReplicatedState};

impl Member {
    /// Takes a Raft snapshot and compacts the log if enough entries were applied since the last snapshot. Also prepares
    /// a snapshot to send if a follower needs entries that were compacted.
    pub(super) fn snapshot_if_due(&mut self) {
        let since = self.applied.saturating_sub(self.snapshot_at);
        let first = self.snapshot_at == 0 && since > self.config.first_compaction;
        if std::mem::take(&mut self.padding_needs_snapshot) {
            self.compact_log(0);
        } else if self.state.was_downgraded || first || since > self.config.snapshot_count {
            self.compact_log(self.config.catch_up);
        }
        // As in etcd, send the latest state: it may contain a member's published client URLs.
        let lacking = self.raft.has_follower_needing_snapshot();
        if lacking && self.raft.outgoing_snapshot_index() != Some(self.applied) {
            let snapshot = self.snapshot();
            self.raft.set_outgoing_snapshot(Some(snapshot));
        } else if !lacking && self.raft.outgoing_snapshot_index().is_some() {
            self.raft.set_outgoing_snapshot(None);
        }
    }

    fn snapshot(&self) -> Snapshot {
        encode_snapshot(&self.state, self.applied, self.raft.term_of(self.applied))
    }

    fn compact_log(&mut self, catch_up_entries: u64) {
        let snapshot = self.snapshot();
        self.raft.compact(&snapshot, catch_up_entries);
        self.snapshot_at = self.applied;
        self.state.was_downgraded = false;
        self.effects.lines.push(format!("took a snapshot at index {}", self.applied));
    }

    pub(super) fn install_snapshot(&mut self, snapshot: &Snapshot, now: Duration) {
        let index = snapshot.get_metadata().index;
        self.state = decode_snapshot(snapshot);
        self.applied = index;
        self.replayed = None;
        self.snapshot_at = index;
        self.allocated = self.state.store.bytes();
        let damaged = self.state.store.is_corrupt();
        self.dir.update(|dir| dir.damaged = damaged);
        self.leases.on_role_change(false, &self.state.leases, now);
        self.effects.members_changed = true;
        self.effects.has_new_revision = true;
        self.effects.lines.push(format!("installed a snapshot at index {index}"));
        if self.state.members.is_removed(self.id) {
            self.stop(super::MemberExitReason::Removed);
        }
    }
}

pub(crate) fn encode_snapshot(state: &ReplicatedState, index: u64, term: u64) -> Snapshot {
    let mut snapshot =
        Snapshot { data: state.to_snapshot_dump().encode_to_vec(), ..Snapshot::default() };
    let metadata = snapshot.mut_metadata();
    metadata.index = index;
    metadata.term = term;
    metadata.set_conf_state(state.members.conf_state());
    snapshot
}

pub(crate) fn decode_snapshot(snapshot: &Snapshot) -> ReplicatedState {
    let dump = ReplicatedStateDump::decode(snapshot.data.as_slice())
        .expect("a snapshot should decode: members only send complete snapshots that they encoded");
    ReplicatedState::from_snapshot_dump(dump)
}

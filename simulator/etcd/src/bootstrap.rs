//! Creates a member's data directory, or replays an existing directory's Raft log to rebuild the member's state. Also
//! implements `--force-new-cluster`. See [`super::startup`] for the startup sequence.
//!
//! Invariants: a replay applies every entry up to the log's commit index, and no later entry.

use std::collections::BTreeMap;

use etcd_client::proto::PbMember;
use protobuf::Message as _;
use raft::eraftpb::{Entry, EntryType, HardState};

use super::{
    disk::{DataDir, DataDirIdentity},
    identity,
    member::{decode_command, decode_membership_change, decode_snapshot, encode_membership_change},
    membership::{Change, Membership},
    raft_log::{RaftLog, RaftLogWriteBatch},
    state::ReplicatedState,
    urls::{Url, urls_to_strings},
    version::Quirks,
};

/// Returns the members of `--initial-cluster`, with IDs computed as etcd does.
pub(super) fn initial_members(
    cluster: &BTreeMap<String, Vec<Url>>,
    cluster_token: &str,
) -> Vec<PbMember> {
    let members = cluster.iter().map(|(name, urls)| {
        let peer_ur_ls = urls_to_strings(urls);
        let id = identity::member_id(&peer_ur_ls, cluster_token, None);
        PbMember { id, name: name.clone(), peer_ur_ls, ..PbMember::default() }
    });
    let mut members: Vec<PbMember> = members.collect();
    members.sort_by_key(|member| member.id);
    members
}

/// Creates the data directory for an initial member of a new cluster. The Raft log starts with one committed "add
/// member" entry for each of `members`.
pub(super) fn bootstrap_data_dir(member_id: u64, members: &[PbMember]) -> DataDir {
    let cluster = identity::cluster_id(members.iter().map(|member| member.id));
    let changes = members.iter().map(|member| Change::Add(member.clone()));
    let entries: Vec<Entry> =
        changes.zip(1..).map(|(change, index)| conf_change_entry(&change, index, 1)).collect();
    let commit = entries.len() as u64;
    let mut log = RaftLog::default();
    let hard_state = Some(HardState { term: 1, vote: 0, commit });
    log.apply_write(&RaftLogWriteBatch { hard_state, entries, snapshot: None });
    let identity = Some(DataDirIdentity { member: member_id, cluster });
    DataDir { identity, log, synced_commit: commit, ..DataDir::default() }
}

/// Creates the data directory for a member that joins an existing cluster.
///
/// The Raft log starts empty. The URLs of `peers` are stored next to it, so that the member knows where to fetch the
/// log from.
pub(super) fn new_data_dir_for_join(member_id: u64, cluster: u64, peers: &[PbMember]) -> DataDir {
    let remotes = peers.iter().map(|member| (member.id, member.peer_ur_ls.clone())).collect();
    let identity = Some(DataDirIdentity { member: member_id, cluster });
    DataDir { identity, remotes, ..DataDir::default() }
}

/// Rebuilds the state from the data directory's snapshot and committed entries.
pub(super) fn replay(data: &DataDir, quirks: Quirks, max_learners: usize) -> ReplicatedState {
    let snapshot = data.log.latest_snapshot();
    let mut state =
        if snapshot.is_empty() { ReplicatedState::default() } else { decode_snapshot(snapshot) };
    state.cluster = data.identity.map_or(state.cluster, |identity| identity.cluster);
    for entry in data.log.committed_entries_to_replay() {
        apply_entry(&mut state, &entry, quirks, max_learners);
    }
    state
}

fn apply_entry(state: &mut ReplicatedState, entry: &Entry, quirks: Quirks, max_learners: usize) {
    if entry.get_entry_type() == EntryType::EntryConfChange {
        let (_, change, _) = decode_membership_change(entry);
        if state.members.validate_change(&change, max_learners).is_ok() {
            state.members.apply(change);
        }
    } else if !entry.data.is_empty() {
        // A command that failed originally fails again and has no effect.
        let _ = state.apply(&decode_command(entry), quirks);
    }
}

/// Implements `--force-new-cluster`: drops uncommitted entries, removes all other members and makes this member a
/// voter.
pub(super) fn force_new_cluster(data: &mut DataDir, members: &Membership) {
    let Some(own) = data.identity.map(|identity| identity.member) else { return };
    data.log.drop_uncommitted();
    let mut changes: Vec<Change> =
        members.ids().filter(|id| *id != own).map(Change::Remove).collect();
    if members.is_learner(own) {
        changes.push(Change::Promote(own));
    }
    let hard_state = data.log.hard_state().clone();
    let first = data.log.last_entry_index() + 1;
    let to_entry = |(change, index)| conf_change_entry(change, index, hard_state.term);
    let entries: Vec<Entry> = changes.iter().zip(first..).map(to_entry).collect();
    let commit = data.log.last_entry_index() + entries.len() as u64;
    let hard_state = Some(HardState { commit, ..hard_state });
    data.log.apply_write(&RaftLogWriteBatch { hard_state, entries, snapshot: None });
    data.mark_commit_index_durable();
}

fn conf_change_entry(change: &Change, index: u64, term: u64) -> Entry {
    let data = encode_membership_change(change, 0)
        .write_to_bytes()
        .expect("encoding a ConfChange should not fail: it has no required fields");
    let mut entry = Entry { index, term, data, ..Entry::default() };
    entry.set_entry_type(EntryType::EntryConfChange);
    entry
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::Version;

    const QUIRKS: fn() -> Quirks = || Version::new(3, 6, 16).quirks();

    fn three_members() -> Vec<PbMember> {
        let cluster = crate::urls::parse_initial_cluster("a=http://a:1,b=http://b:1,c=http://c:1");
        initial_members(&cluster.expect("valid"), "token")
    }

    #[test]
    fn new_data_dir_replays_to_its_initial_members() {
        let data = bootstrap_data_dir(three_members()[0].id, &three_members());
        let state = replay(&data, QUIRKS(), 1);
        assert_eq!(state.members.list(), three_members());
        assert_eq!(state.cluster, identity::cluster_id(three_members().iter().map(|m| m.id)));
    }

    #[test]
    fn a_forced_new_cluster_has_one_member_and_the_same_ids() {
        let own = three_members()[1].id;
        let mut data = bootstrap_data_dir(own, &three_members());
        let before = replay(&data, QUIRKS(), 1);
        force_new_cluster(&mut data, &before.members);
        let after = replay(&data, QUIRKS(), 1);
        assert_eq!(after.members.ids().collect::<Vec<_>>(), [own]);
        assert!(after.members.is_removed(three_members()[0].id));
        assert_eq!(after.cluster, before.cluster);
    }
}

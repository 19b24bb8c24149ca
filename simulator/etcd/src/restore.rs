//! Simulates `etcdutl snapshot restore`, which creates a data directory from a snapshot.
//!
//! Invariants: the restored member gets a new member ID and cluster ID, computed as for a new cluster. The restore
//! fails if the data directory is not empty.

use std::collections::BTreeMap;

use raft::eraftpb::HardState;
use sha2::{Digest, Sha256};

use super::{
    bootstrap::initial_members,
    disk::{DataDir, DataDirHandle, DataDirIdentity, Disk},
    identity::cluster_id,
    member::encode_snapshot,
    membership::Membership,
    raft_log::{RaftLog, RaftLogWriteBatch},
    state::ReplicatedState,
    urls::parse_initial_cluster,
};
use crate::database_file;

/// Length of the SHA-256 checksum appended to the database in a snapshot.
const SNAPSHOT_CHECKSUM_LENGTH: usize = 32;

/// An error from restoring a snapshot. The messages imitate `etcdutl`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    #[error("data-dir {0:?} not empty or could not be read")]
    NotEmpty(String),
    #[error("expected sha256 does not match the database")]
    Checksum,
    #[error("{0}")]
    Database(String),
    #[error("{0}")]
    Arguments(String),
}

/// Restores a snapshot into a new data dir, like `etcdutl snapshot restore` with the given arguments.
pub fn restore(
    arguments: &[String],
    snapshot: &[u8],
    disks: &BTreeMap<String, Disk>,
) -> Result<(), RestoreError> {
    let value = |name: &str| {
        let at = arguments.iter().position(|argument| argument == name);
        at.and_then(|at| arguments.get(at + 1)).cloned()
    };
    let needed = |name: &str| {
        value(name).ok_or_else(|| RestoreError::Arguments(format!("{name} is missing")))
    };
    let data_dir = needed("--data-dir")?;
    let dir = DataDirHandle::locate(disks, &data_dir);
    if dir.read().identity.is_some() {
        return Err(RestoreError::NotEmpty(data_dir));
    }
    let (database, checksum) =
        snapshot.split_at(snapshot.len().saturating_sub(SNAPSHOT_CHECKSUM_LENGTH));
    if Sha256::digest(database).as_slice() != checksum {
        return Err(RestoreError::Checksum);
    }
    let cluster = parse_initial_cluster(&needed("--initial-cluster")?);
    let cluster = cluster.map_err(|error| RestoreError::Arguments(error.to_string()))?;
    let members = initial_members(&cluster, &needed("--initial-cluster-token")?);
    let name = needed("--name")?;
    let own = members.iter().find(|member| member.name == name);
    let own = own.ok_or_else(|| {
        RestoreError::Arguments(format!(
            "couldn't find local name {name:?} in the initial cluster configuration"
        ))
    })?;
    let cluster = cluster_id(members.iter().map(|member| member.id));
    let identity = DataDirIdentity { member: own.id, cluster };
    let read = database_file::decode_database(database);
    let (mut dump, mut scheduled) =
        read.map_err(|error| RestoreError::Database(error.to_string()))?;
    if let Some(bump) = value("--bump-revision").and_then(|text| text.parse::<i64>().ok()) {
        dump.revision += bump;
    }
    if arguments.iter().any(|argument| argument == "--mark-compacted") {
        scheduled = dump.revision;
    }
    let mut state = ReplicatedState::from_snapshot_dump(dump);
    // A real member finishes the scheduled compaction when it starts.
    if scheduled > state.store.compact_revision() {
        let compacted = state.store.compact(scheduled);
        compacted.map_err(|failure| RestoreError::Database(failure.to_string()))?;
    }
    state.cluster = identity.cluster;
    state.members = Membership::new(members, []);
    dir.create(build_data_dir(&state, identity));
    Ok(())
}

fn build_data_dir(state: &ReplicatedState, identity: DataDirIdentity) -> DataDir {
    let (index, term) = (1, 1);
    let mut log = RaftLog::default();
    let snapshot = Some(encode_snapshot(state, index, term));
    let hard_state = Some(HardState { term, vote: 0, commit: index });
    log.apply_write(&RaftLogWriteBatch { hard_state, entries: Vec::new(), snapshot });
    let (identity, allocated) = (Some(identity), state.store.bytes());
    DataDir { identity, log, synced_commit: index, allocated, ..DataDir::default() }
}

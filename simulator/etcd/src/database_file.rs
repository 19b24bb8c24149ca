//! Converts the replicated state to and from etcd's bbolt database file, which is also the snapshot format. The
//! `etcd_database` crate writes the bbolt pages.
//!
//! Invariants: real `etcdutl` can restore the file. The file lists no members, because a restore replaces them.

use std::sync::Arc;

use etcd_client::proto::PbAlarmMember;
use etcd_database::{
    AUTH_BUCKET, DEFAULT_PAGE_SIZE, Database, DatabaseWriter, FINISHED_COMPACTION_KEY, KEY_BUCKET,
    LEASE_BUCKET, Lease, META_BUCKET, ReadError, Revision, Row, SCHEDULED_COMPACTION_KEY,
};
use futures::FutureExt as _;
use object_store::{ObjectStore, ObjectStoreExt, memory::InMemory, path::Path};
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use super::{
    auth::AuthStore,
    command::{KeyRevisionInSnapshot, LeaseDump, ReplicatedStateDump},
    member::Member,
    state::{ALARM_CORRUPT, ALARM_NO_SPACE, ReplicatedState},
    store,
    version::Version,
};

const ALARM_BUCKET: &str = "alarm";
const CLUSTER_BUCKET: &str = "cluster";
const USERS_BUCKET: &str = "authUsers";
const ROLES_BUCKET: &str = "authRoles";
/// Buckets that every etcd database has, and that the simulator leaves empty.
const EMPTY_BUCKETS: [&str; 2] = ["members", "members_removed"];
const DATABASE_PADDING_BUCKET: &str = "simulated";

const CLUSTER_VERSION_KEY: &str = "clusterVersion";
const STORAGE_VERSION_KEY: &str = "storageVersion";
const DATABASE_PADDING_SIZE_KEY: &str = "madeUp";

#[derive(Debug, thiserror::Error)]
pub(super) enum DecodeStateError {
    #[error(transparent)]
    Unreadable(#[from] ReadError),
    #[error("the etcd database has an invalid row in its `{0}` bucket")]
    Row(&'static str),
}

fn new_bucket_row(key: &str, value: impl Into<Vec<u8>>) -> Row {
    let value: Vec<u8> = value.into();
    Row { key: key.to_owned().into(), value: value.into() }
}

/// Encodes `state` as a database file, without the trailing checksum. `storage_version` is `None` if the etcd
/// release does not record one.
fn encode_database(state: &ReplicatedState, storage_version: Option<Version>) -> Vec<u8> {
    let mut writer = DatabaseWriter::new(DEFAULT_PAGE_SIZE);
    let mut pages = Vec::new();
    let mut bucket = |name: &'static str, rows: &mut dyn Iterator<Item = Row>| {
        for row in rows {
            writer.put(row.key, row.value);
        }
        writer.end_bucket(name);
        pages.extend_from_slice(&writer.take_pages());
    };
    bucket(KEY_BUCKET, &mut state.store.database_rows());
    let leases = state.leases.iter().map(|(&id, &granted)| Lease { id, granted, left: 0 });
    let mut leases: Vec<Row> = leases.map(|it| it.to_row()).collect();
    // Rows must be in byte order, which differs from numeric order for negative IDs.
    leases.sort_by(|one, other| one.key.cmp(&other.key));
    bucket(LEASE_BUCKET, &mut leases.into_iter());
    bucket(META_BUCKET, &mut meta_bucket_rows(state, storage_version).into_iter());
    let mut alarms: Vec<Row> = state.alarms().iter().map(alarm_row).collect();
    alarms.sort_by(|one, other| one.key.cmp(&other.key));
    bucket(ALARM_BUCKET, &mut alarms.into_iter());
    let version = state.cluster_version.iter();
    let version = version.map(|it| new_bucket_row(CLUSTER_VERSION_KEY, it.as_bytes()));
    bucket(CLUSTER_BUCKET, &mut version.into_iter());
    bucket(AUTH_BUCKET, &mut state.auth.auth_bucket_rows().into_iter());
    bucket(USERS_BUCKET, &mut state.auth.database_rows_for_users());
    bucket(ROLES_BUCKET, &mut state.auth.role_rows());
    for name in EMPTY_BUCKETS {
        bucket(name, &mut std::iter::empty());
    }
    let padding = state.store.padding_bytes();
    if padding > 0 {
        let synthetic = new_bucket_row(DATABASE_PADDING_SIZE_KEY, padding.to_be_bytes());
        bucket(DATABASE_PADDING_BUCKET, &mut std::iter::once(synthetic));
    }
    let (last, head) = writer.finish();
    [&head[..], &pages, &last].concat()
}

/// Encodes the member's database with the trailing checksum of a snapshot. Also returns its storage version.
pub(super) fn encode_snapshot_file(member: &Member) -> (Vec<u8>, Option<Version>) {
    let version = member.version_quirks().tells_storage.then(|| member.version());
    (encode_with_checksum(member.state(), version), version)
}

pub(super) fn encode_with_checksum(state: &ReplicatedState, version: Option<Version>) -> Vec<u8> {
    let mut file = encode_database(state, version);
    let checksum = Sha256::digest(&file);
    file.extend_from_slice(&checksum);
    file
}

fn alarm_row(alarm: &PbAlarmMember) -> Row {
    Row { key: alarm.encode_to_vec().into(), value: Vec::new().into() }
}

/// Returns the rows of the `meta` bucket, sorted by key.
fn meta_bucket_rows(state: &ReplicatedState, storage_version: Option<Version>) -> Vec<Row> {
    let compacted = Revision { main: state.store.compact_revision(), ..Revision::default() };
    let mut rows = Vec::new();
    if compacted.main > 0 {
        rows.push(new_bucket_row(FINISHED_COMPACTION_KEY, compacted.to_bytes()));
        rows.push(new_bucket_row(SCHEDULED_COMPACTION_KEY, compacted.to_bytes()));
    }
    let version = storage_version.map(|it| it.to_cluster_version().to_string());
    rows.extend(version.map(|it| new_bucket_row(STORAGE_VERSION_KEY, it)));
    rows
}

/// Decodes a database file into `(state, compaction revision)`. The state may still hold older history, so the caller
/// must compact it to that revision.
pub(super) fn decode_database(file: &[u8]) -> Result<(ReplicatedStateDump, i64), DecodeStateError> {
    let folder: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let path = Path::from("db");
    let read = async {
        folder.put(&path, file.to_vec().into()).await.map_err(ReadError::from)?;
        read_state_dump(&Database::open(&folder, &path).await?).await
    };
    read.now_or_never().expect("an in-memory store never blocks")
}

async fn read_bucket(database: &Database, name: &str) -> Result<Vec<Row>, ReadError> {
    let (mut rows, mut found) = (database.rows_in_bucket(name).await?, Vec::new());
    while let Some(row) = rows.next().await? {
        found.push(row);
    }
    Ok(found)
}

async fn read_state_dump(
    database: &Database,
) -> Result<(ReplicatedStateDump, i64), DecodeStateError> {
    let mut dump =
        ReplicatedStateDump { revision: 1, compacted: -1, ..ReplicatedStateDump::default() };
    for row in read_bucket(database, KEY_BUCKET).await? {
        let at = Revision::from_bytes(&row.key)?;
        let (kv, is_damaged) =
            store::decode_key_row(at, &row).ok_or(DecodeStateError::Row(KEY_BUCKET))?;
        dump.is_damaged |= is_damaged;
        dump.revision = at.main;
        let (position, deleted) = (at.sub, at.is_deletion);
        dump.versions.push(KeyRevisionInSnapshot { position, deleted, kv: Some(kv) });
    }
    for row in read_bucket(database, LEASE_BUCKET).await? {
        let lease = Lease::decode(row.value).map_err(|_| DecodeStateError::Row(LEASE_BUCKET))?;
        dump.leases.push(LeaseDump { id: lease.id, ttl: lease.granted });
    }
    let mut scheduled = -1;
    for row in read_bucket(database, META_BUCKET).await? {
        if row.key == FINISHED_COMPACTION_KEY {
            dump.compacted = Revision::from_bytes(&row.value)?.main;
        } else if row.key == SCHEDULED_COMPACTION_KEY {
            scheduled = Revision::from_bytes(&row.value)?.main;
        }
    }
    dump.revision = dump.revision.max(dump.compacted).max(scheduled);
    for row in read_bucket(database, ALARM_BUCKET).await? {
        let alarm =
            PbAlarmMember::decode(row.key).map_err(|_| DecodeStateError::Row(ALARM_BUCKET))?;
        match alarm.alarm {
            ALARM_NO_SPACE => dump.no_space.push(alarm.member_id),
            ALARM_CORRUPT => dump.corrupt.push(alarm.member_id),
            _ => return Err(DecodeStateError::Row(ALARM_BUCKET)),
        }
    }
    let version = read_bucket(database, CLUSTER_BUCKET).await?.into_iter();
    let version = version.filter(|it| it.key == CLUSTER_VERSION_KEY).last();
    dump.cluster_version =
        version.map(|it| String::from_utf8_lossy(&it.value).into_owned()).unwrap_or_default();
    let (own, users) =
        (read_bucket(database, AUTH_BUCKET).await?, read_bucket(database, USERS_BUCKET).await?);
    let auth = AuthStore::from_rows(&own, &users, &read_bucket(database, ROLES_BUCKET).await?);
    dump.auth = Some(auth.ok_or(DecodeStateError::Row(AUTH_BUCKET))?);
    if let Some(synthetic) = read_bucket(database, DATABASE_PADDING_BUCKET).await?.pop() {
        let bytes = synthetic.value.as_ref().try_into();
        dump.synthetic =
            i64::from_be_bytes(bytes.map_err(|_| DecodeStateError::Row(DATABASE_PADDING_BUCKET))?);
    }
    Ok((dump, scheduled))
}

#[cfg(test)]
mod tests {
    use std::process::Command as Program;

    use etcd_client::proto::{
        PbAlarmRequest, PbAuthUserAddRequest, PbCompactionRequest, PbDeleteRequest,
        PbLeaseGrantRequest, PbPutRequest,
    };
    use sha2::Sha256;

    use super::*;
    use crate::{
        auth::{AuthChange, AuthOp},
        command::{Op, ReplicatedCommand},
    };

    fn put(key: &str, value: &str, lease: i64) -> Op {
        let (key, value) = (key.into(), value.into());
        Op::Put(PbPutRequest { key, value, lease, ..PbPutRequest::default() })
    }

    /// Returns a state with keys, leases, a compaction, a user and an alarm.
    fn sample_state() -> ReplicatedState {
        let grant = |id| Op::LeaseGrant(PbLeaseGrantRequest { id, ttl: 60 });
        let (name, password) = ("anna".to_owned(), "secret".to_owned());
        let user = PbAuthUserAddRequest { name, password, ..PbAuthUserAddRequest::default() };
        let operations = [
            grant(7),
            grant(i64::MAX),
            put("a", "1", 7),
            put("a", "2", 0),
            put("gone", "x", 0),
            Op::Delete(PbDeleteRequest { key: "gone".into(), ..PbDeleteRequest::default() }),
            put("large", &"x".repeat(10_000), 0),
            Op::Compact(PbCompactionRequest { revision: 3, physical: true }),
            Op::Auth(AuthChange { op: Some(AuthOp::UserAdd(user)) }),
            Op::Grow(1 << 30),
            Op::Alarm(PbAlarmRequest { action: 1, member_id: u64::MAX, alarm: ALARM_NO_SPACE }),
        ];
        let mut state = ReplicatedState::default();
        for op in operations {
            let command = ReplicatedCommand { request: 1, op: Some(op), caller: None };
            state.apply(&command, Version::new(3, 6, 16).quirks()).expect("a valid request");
        }
        state
    }

    #[test]
    fn state_round_trips_including_corruption() {
        let mut state = sample_state();
        for damaged in [false, true] {
            if damaged {
                state.store.mark_corrupt();
            }
            let (dump, scheduled) =
                decode_database(&encode_database(&state, None)).expect("a state");
            assert_eq!(scheduled, 3);
            assert_eq!(ReplicatedState::from_snapshot_dump(dump), state);
        }
    }

    /// Checks the file with real `etcdutl`, if `ETCDUTL_BIN` or `ETCDUTL_BIN_3_6` is set.
    #[test]
    fn etcdutl_accepts_the_file() {
        let programs = ["ETCDUTL_BIN", "ETCDUTL_BIN_3_6"].into_iter();
        let programs: Vec<_> = programs.filter_map(std::env::var_os).collect();
        if programs.is_empty() {
            println!("skipped: ETCDUTL_BIN and ETCDUTL_BIN_3_6 are not set");
        }
        for program in programs {
            let folder = tempfile::tempdir().expect("a folder");
            let mut file = encode_database(&sample_state(), Some(Version::new(3, 6, 16)));
            let checksum = Sha256::digest(&file);
            file.extend_from_slice(&checksum);
            let path = folder.path().join("db");
            std::fs::write(&path, file).expect("room");
            let data = folder.path().join("data");
            let mut status = Program::new(&program);
            status.args(["snapshot", "status"]).arg(&path);
            let mut restore = Program::new(&program);
            restore.args(["snapshot", "restore"]).arg(&path);
            restore.arg("--data-dir").arg(data);
            for command in [&mut status, &mut restore] {
                let output = command.output().expect("it runs");
                let stderr = String::from_utf8_lossy(&output.stderr);
                assert!(output.status.success(), "{stderr}");
            }
        }
    }
}

//! Converts the replicated state to and from etcd's bbolt database file, which is also the snapshot format.
//!
//! Invariants: real `etcdutl` can restore the file. The membership is omitted, because a restore replaces it.
//! `etcd_database` lays out the pages.

use std::sync::Arc;

use etcd_client::proto::PbAlarmMember;
use etcd_database::{
    AUTH, Database, FINISHED_COMPACTION, KEY, LEASE, Lease, META, PAGE, Revision, Row,
    SCHEDULED_COMPACTION, Unreadable, Writer,
};
use futures::FutureExt as _;
use object_store::{ObjectStore, ObjectStoreExt, memory::InMemory, path::Path};
use prost::Message as _;

use super::{
    auth::Auth,
    command::{LeaseDump, StateDump, VersionDump},
    state::{CORRUPT, NO_SPACE, State},
    store,
    version::Version,
};

const ALARM: &str = "alarm";
const CLUSTER: &str = "cluster";
const USERS: &str = "authUsers";
const ROLES: &str = "authRoles";
/// Buckets that every etcd database has, and that the simulator leaves empty.
const EMPTY: [&str; 2] = ["members", "members_removed"];
/// The bucket for simulator-only state.
const SIMULATED: &str = "simulated";

const CLUSTER_VERSION: &str = "clusterVersion";
const STORAGE_VERSION: &str = "storageVersion";
const MADE_UP: &str = "madeUp";

/// An error while decoding a database file.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoState {
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    #[error("invalid row in bucket {0}")]
    Row(&'static str),
}

fn row(key: &str, value: impl Into<Vec<u8>>) -> Row {
    let value: Vec<u8> = value.into();
    Row { key: key.to_owned().into(), value: value.into() }
}

/// Encodes `state` as a database file, without the trailing checksum. `format` is the storage version, for releases
/// that record one.
pub(super) fn write(state: &State, format: Option<Version>) -> Vec<u8> {
    let mut writer = Writer::new(PAGE);
    let mut pages = Vec::new();
    let mut bucket = |name: &'static str, rows: &mut dyn Iterator<Item = Row>| {
        for row in rows {
            writer.put(row.key, row.value);
        }
        writer.end_bucket(name);
        pages.extend_from_slice(&writer.take());
    };
    bucket(KEY, &mut state.store.rows());
    let leases = state.leases.iter().map(|(&id, &granted)| Lease { id, granted, left: 0 });
    let mut leases: Vec<Row> = leases.map(|it| it.write()).collect();
    // Rows must be in byte order, which differs from numeric order for negative IDs.
    leases.sort_by(|one, other| one.key.cmp(&other.key));
    bucket(LEASE, &mut leases.into_iter());
    bucket(META, &mut meta(state, format).into_iter());
    let mut alarms: Vec<Row> = state.alarms().iter().map(alarm).collect();
    alarms.sort_by(|one, other| one.key.cmp(&other.key));
    bucket(ALARM, &mut alarms.into_iter());
    let version = state.cluster_version.iter();
    let version = version.map(|it| row(CLUSTER_VERSION, it.as_bytes()));
    bucket(CLUSTER, &mut version.into_iter());
    bucket(AUTH, &mut state.auth.rows().into_iter());
    bucket(USERS, &mut state.auth.user_rows());
    bucket(ROLES, &mut state.auth.role_rows());
    for name in EMPTY {
        bucket(name, &mut std::iter::empty());
    }
    if state.store.made_up() > 0 {
        let made_up = row(MADE_UP, state.store.made_up().to_be_bytes());
        bucket(SIMULATED, &mut std::iter::once(made_up));
    }
    let (last, head) = writer.finish();
    [&head[..], &pages, &last].concat()
}

fn alarm(alarm: &PbAlarmMember) -> Row {
    Row { key: alarm.encode_to_vec().into(), value: Vec::new().into() }
}

/// Returns the rows of the `meta` bucket, sorted by key.
fn meta(state: &State, format: Option<Version>) -> Vec<Row> {
    let compacted = Revision { main: state.store.compacted(), ..Revision::default() };
    let mut rows = Vec::new();
    if compacted.main > 0 {
        rows.push(row(FINISHED_COMPACTION, compacted.write()));
        rows.push(row(SCHEDULED_COMPACTION, compacted.write()));
    }
    rows.extend(format.map(|it| row(STORAGE_VERSION, it.of_cluster().to_string())));
    rows
}

/// Decodes a database file. Also returns the revision of the scheduled compaction, which the caller must still apply.
pub(super) fn read(file: &[u8]) -> Result<(StateDump, i64), NoState> {
    let folder: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let path = Path::from("db");
    let read = async {
        let stored = folder.put(&path, file.to_vec().into()).await;
        stored.map_err(Unreadable::from)?;
        dump(&Database::open(&folder, &path).await?).await
    };
    read.now_or_never().expect("an in-memory store never blocks")
}

async fn rows(database: &Database, name: &str) -> Result<Vec<Row>, Unreadable> {
    let (mut rows, mut found) = (database.rows_of(name).await?, Vec::new());
    while let Some(row) = rows.next().await? {
        found.push(row);
    }
    Ok(found)
}

async fn dump(database: &Database) -> Result<(StateDump, i64), NoState> {
    let mut dump = StateDump { revision: 1, compacted: -1, ..StateDump::default() };
    for row in rows(database, KEY).await? {
        let at = Revision::read(&row.key)?;
        let (kv, is_damaged) = store::read_version(at, &row).ok_or(NoState::Row(KEY))?;
        dump.is_damaged |= is_damaged;
        dump.revision = at.main;
        dump.versions.push(VersionDump { position: at.sub, deleted: at.is_deletion, kv: Some(kv) });
    }
    for row in rows(database, LEASE).await? {
        let lease = Lease::decode(row.value).map_err(|_| NoState::Row(LEASE))?;
        dump.leases.push(LeaseDump { id: lease.id, ttl: lease.granted });
    }
    let mut scheduled = -1;
    for row in rows(database, META).await? {
        if row.key == FINISHED_COMPACTION {
            dump.compacted = Revision::read(&row.value)?.main;
        } else if row.key == SCHEDULED_COMPACTION {
            scheduled = Revision::read(&row.value)?.main;
        }
    }
    dump.revision = dump.revision.max(dump.compacted).max(scheduled);
    for row in rows(database, ALARM).await? {
        let alarm = PbAlarmMember::decode(row.key).map_err(|_| NoState::Row(ALARM))?;
        match alarm.alarm {
            NO_SPACE => dump.no_space.push(alarm.member_id),
            CORRUPT => dump.corrupt.push(alarm.member_id),
            _ => return Err(NoState::Row(ALARM)),
        }
    }
    let version = rows(database, CLUSTER).await?.into_iter();
    let version = version.filter(|it| it.key == CLUSTER_VERSION).last();
    dump.cluster_version =
        version.map(|it| String::from_utf8_lossy(&it.value).into_owned()).unwrap_or_default();
    let (own, users) = (rows(database, AUTH).await?, rows(database, USERS).await?);
    let auth = Auth::read(&own, &users, &rows(database, ROLES).await?);
    dump.auth = Some(auth.ok_or(NoState::Row(AUTH))?);
    if let Some(made_up) = rows(database, SIMULATED).await?.pop() {
        let bytes = made_up.value.as_ref().try_into();
        dump.made_up = i64::from_be_bytes(bytes.map_err(|_| NoState::Row(SIMULATED))?);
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
    use sha2::{Digest as _, Sha256};

    use super::*;
    use crate::{
        auth::{AuthChange, AuthOp},
        command::{Command, Op},
    };

    fn put(key: &str, value: &str, lease: i64) -> Op {
        Op::Put(PbPutRequest {
            key: key.into(),
            value: value.into(),
            lease,
            ..PbPutRequest::default()
        })
    }

    /// Returns a state with keys, leases, a compaction, a user and an alarm.
    fn state() -> State {
        let grant = |id| Op::LeaseGrant(PbLeaseGrantRequest { id, ttl: 60 });
        let user = PbAuthUserAddRequest {
            name: "anna".to_owned(),
            password: "secret".to_owned(),
            ..PbAuthUserAddRequest::default()
        };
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
            Op::Alarm(PbAlarmRequest { action: 1, member_id: u64::MAX, alarm: NO_SPACE }),
        ];
        let mut state = State::default();
        for op in operations {
            let command = Command { request: 1, op: Some(op), asker: None };
            let applied = state.apply(&command, Version::new(3, 6, 16).quirks());
            applied.expect("a valid request");
        }
        state
    }

    #[test]
    fn a_state_comes_back_out_of_its_file_damage_included() {
        let mut sound = state();
        for damaged in [false, true] {
            if damaged {
                sound.store.damage();
            }
            let (dump, scheduled) = read(&write(&sound, None)).expect("a state");
            assert_eq!(scheduled, 3);
            assert_eq!(State::load(dump), sound);
        }
    }

    /// Checks the file with real `etcdutl`, if `ETCDUTL_BIN` or `ETCDUTL_BIN_3_6` is set.
    #[test]
    fn etcds_own_program_takes_the_file() {
        let programs = ["ETCDUTL_BIN", "ETCDUTL_BIN_3_6"].into_iter();
        let programs: Vec<_> = programs.filter_map(std::env::var_os).collect();
        if programs.is_empty() {
            println!("skipped: ETCDUTL_BIN and ETCDUTL_BIN_3_6 are not set");
        }
        for program in programs {
            let folder = tempfile::tempdir().expect("a folder");
            let mut file = write(&state(), Some(Version::new(3, 6, 16)));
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
                let told = String::from_utf8_lossy(&output.stderr);
                assert!(output.status.success(), "{told}");
            }
        }
    }
}

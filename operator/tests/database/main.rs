//! Tests reading, hashing and rewriting etcd database files against real etcd.
//!
//! Recorded snapshots and `HashKV` results let the basic tests run without etcd; the others are skipped if it is
//! missing. `ETCD_BIN`, `ETCD_BIN_3_6` and `ETCD_BIN_3_7` name the binaries. `etcdutl` is beside each, or in
//! `ETCDUTL_BIN` with the same suffix. `RECORD=1` updates the recordings.

mod archiver;
mod branches;
mod busy;
mod damaged;
mod forced_cluster;
mod log_replay;
mod member;
mod point_in_time;
mod real_etcd;
#[path = "../skipped/mod.rs"]
mod skipped;
mod stores;
mod workload;

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use object_store::{ObjectStore, ObjectStoreExt, memory::InMemory, path::Path};
use operator::database::{
    Database, DatabaseMetadata, HashKvResult, RewriteOptions, hash_kv, rewrite,
};
use serde::{Deserialize, Serialize};

/// The state that a real member reported when its snapshot was taken.
#[derive(Serialize, Deserialize)]
struct ReportedState {
    revision: i64,
    compact_revision: i64,
    /// The `HashKV` result for each revision that is not compacted.
    hashes: BTreeMap<i64, u32>,
    authentication: bool,
}

const DATABASE_FILE: &str = "db";

async fn open_in_memory(bytes: Vec<u8>) -> (Arc<dyn ObjectStore>, Database) {
    let folder: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let stored = folder.put(&Path::from(DATABASE_FILE), bytes.into()).await;
    stored.expect("room for the file");
    let database = Database::open(&folder, &Path::from(DATABASE_FILE)).await;
    (folder, database.expect("a database"))
}

async fn rewrite_in_memory(database: &Database, edit: RewriteOptions) -> (Vec<u8>, Database) {
    let folder: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let path = Path::from(DATABASE_FILE);
    let done = rewrite(database, edit, &folder, &path).await;
    done.expect("a change that is possible");
    let bytes = folder.get(&path).await.expect("the file").bytes().await;
    let database = Database::open(&folder, &path).await.expect("a database");
    (bytes.expect("its bytes").into(), database)
}

fn recording_path(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/database/recorded");
    folder.join(name)
}

/// Loads each recorded snapshot with its name and the state that its member reported.
fn load_recordings() -> Vec<(String, Vec<u8>, ReportedState)> {
    let files = std::fs::read_dir(recording_path("")).expect("the recordings");
    let mut names: Vec<PathBuf> = files.map(|it| it.expect("a file").path()).collect();
    names.sort();
    names.retain(|it| it.extension().is_some_and(|it| it == "json"));
    let read = |answers: PathBuf| {
        let packed = std::fs::read(answers.with_extension("db.lz4")).expect("a snapshot");
        let text = std::fs::read_to_string(&answers).expect("the answers");
        let snapshot =
            lz4_flex::block::decompress_size_prepended(&packed).expect("a whole snapshot");
        let answers_of = serde_json::from_str(&text).expect("the answers");
        (answers.display().to_string(), snapshot, answers_of)
    };
    names.into_iter().map(read).collect()
}

/// Asserts that the snapshot's hash matches the member's, both at the last revision and after a rollback to each
/// earlier one.
async fn assert_snapshot_matches(name: &str, snapshot: Vec<u8>, answers: &ReportedState) {
    let (_, database) = open_in_memory(snapshot).await;
    let ReportedState { revision, compact_revision, .. } = *answers;
    let all = HashKvResult { revision, compact_revision, hash: answers.hashes[&revision] };
    assert_eq!(hash_kv(&database).await.expect("a hash"), all, "{name}");
    let summary = DatabaseMetadata::read(&database).await.expect("a summary");
    assert_eq!(summary.authentication, answers.authentication, "{name}");
    for (&revision, &expected) in &answers.hashes {
        let edit = RewriteOptions { to: Some(revision), begin_at: None, compact: None };
        let (_, earlier) = rewrite_in_memory(&database, edit).await;
        let found = hash_kv(&earlier).await.expect("a hash");
        let expected = HashKvResult { revision, compact_revision, hash: expected };
        assert_eq!(found, expected, "{name}");
    }
}

#[tokio::test]
async fn recorded_snapshots_match_recorded_hashes() {
    let recordings = load_recordings();
    assert!(recordings.len() >= 2, "3.5 and 3.6");
    for (name, snapshot, answers) in recordings {
        assert_snapshot_matches(&name, snapshot, &answers).await;
    }
}

//! Tests, without etcd, that an early full backup plus the log reproduces each later revision's recorded hash.

use std::collections::BTreeMap;

use object_store::{ObjectStoreExt, path::Path};
use operator::database::{Database, KEY_BUCKET, KeyValue, Revision, RewriteOptions, hash_kv};
use prost::Message;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    open_in_memory, rewrite_in_memory,
    stores::{AgentFixture, object_path, uncompacted_recording},
};

/// The revision of the full backup.
const BACKUP_REVISION: i64 = 20;
/// Number of new revisions per log file. Each file also repeats the end of the previous one, as with two concurrent
/// archivers.
const REVISIONS_PER_FILE: i64 = 15;
const OVERLAPPING_REVISIONS: i64 = 4;

/// Returns each row's revision and its watch event, as `etcdctl watch -w json` prints it.
async fn watch_events(database: &Database) -> Vec<(i64, Value)> {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let mut rows = database.rows_in_bucket(KEY_BUCKET).await.expect("the keys");
    let mut told = Vec::new();
    while let Some(row) = rows.next().await.expect("the next row") {
        let at = Revision::from_bytes(&row.key).expect("a revision");
        let kv = KeyValue::decode(row.value).expect("a version of a key");
        let key = STANDARD.encode(&kv.key);
        let line = if at.is_deletion {
            json!({"type": 1, "kv": {"key": key, "mod_revision": at.main}})
        } else {
            let (create_revision, lease) = (kv.create_revision, kv.lease);
            json!({"kv": {
                "key": key, "create_revision": create_revision, "mod_revision": kv.mod_revision,
                "version": kv.version, "value": STANDARD.encode(&kv.value), "lease": lease,
            }})
        };
        told.push((at.main, line));
    }
    told
}

async fn store_backup(folders: &AgentFixture, snapshot: Vec<u8>) {
    let checksum = &Sha256::digest(&snapshot[..snapshot.len() - 32]);
    let sha256: String = checksum.iter().map(|byte| format!("{byte:02x}")).collect();
    let manifest = json!({
        "format": 1, "name": "b", "cluster": "shop/demo/u1", "time": "2026-12-01T06:00:00Z",
        "revision": BACKUP_REVISION, "compactRevision": -1, "hash": 1, "size": snapshot.len(),
        "sha256": sha256, "etcdVersion": "3.5.21", "path": "", "history": "7f-0",
    });
    let stem = format!("shop/demo/u1/20261201T060000Z-{BACKUP_REVISION:019}");
    for (ending, bytes) in [("db", snapshot), ("json", manifest.to_string().into_bytes())] {
        let file = object_path(&format!("{stem}.{ending}"));
        folders.store.put(&file, bytes.into()).await.expect("room");
    }
}

async fn store_log(folders: &AgentFixture, told: &[(i64, Value)], last: i64) {
    let mut first = BACKUP_REVISION + 1;
    while first <= last {
        let (begin, end) =
            ((first - OVERLAPPING_REVISIONS).max(1), last.min(first + REVISIONS_PER_FILE - 1));
        let lines = told.iter().filter(|(at, _)| (begin..=end).contains(at));
        let text: String = lines.map(|(_, line)| format!("{line}\n")).collect();
        let packed = zstd::encode_all(text.as_bytes(), 3).expect("memory");
        let name = format!("{begin:019}-{end:019}-20261201T07{:02}00Z.jsonl.zst", end % 60);
        let file = object_path(&format!("shop/demo/u1/log/7f-0/{name}"));
        folders.store.put(&file, packed.into()).await.expect("room");
        first = end + 1;
    }
}

#[tokio::test]
async fn each_revision_is_rebuilt_from_a_backup_and_the_log() {
    let (snapshot, answers) = uncompacted_recording();
    let (_, database) = open_in_memory(snapshot).await;
    let folders = AgentFixture::new();
    let edit = RewriteOptions { to: Some(BACKUP_REVISION), begin_at: None, compact: None };
    store_backup(&folders, rewrite_in_memory(&database, edit).await.0).await;
    store_log(&folders, &watch_events(&database).await, answers.revision).await;
    let later: Vec<_> = answers.hashes.range(BACKUP_REVISION..).collect();
    assert!(later.len() > 20, "{}", later.len());
    for (revision, expected) in later {
        folders
            .fetch_backup("", &["--to", &revision.to_string()])
            .await
            .expect("a restorable revision");
        let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
        let keys = hash_kv(&database.expect("a database")).await.expect("a hash");
        assert_eq!((keys.revision, keys.hash), (*revision, *expected));
    }
    folders.fetch_backup("", &[]).await.expect("the last write");
    let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
    let keys = hash_kv(&database.expect("a database")).await.expect("a hash");
    assert_eq!(keys.revision, answers.revision);
}

/// Returns the keys that exist at revision `to`, each with the revision of its last write.
fn live_keys(told: &[(i64, Value)], to: i64) -> BTreeMap<String, i64> {
    let mut living = BTreeMap::new();
    for (at, line) in told.iter().filter(|(at, _)| *at <= to) {
        let key = line["kv"]["key"].as_str().expect("a key").to_owned();
        match line["type"] == 1 {
            true => living.remove(&key),
            false => living.insert(key, *at),
        };
    }
    living
}

#[tokio::test]
async fn new_cluster_starts_with_one_version_per_live_key() {
    let (snapshot, answers) = uncompacted_recording();
    let (_, database) = open_in_memory(snapshot).await;
    let folders = AgentFixture::new();
    let edit = RewriteOptions { to: Some(BACKUP_REVISION), begin_at: None, compact: None };
    store_backup(&folders, rewrite_in_memory(&database, edit).await.0).await;
    let all = watch_events(&database).await;
    store_log(&folders, &all, answers.revision).await;
    for to in [BACKUP_REVISION, BACKUP_REVISION + 1, BACKUP_REVISION + 17, answers.revision] {
        let begin_at = 1 << 50;
        let more = ["--to", &to.to_string(), "--begin-at", &begin_at.to_string()];
        folders.fetch_backup("", &more).await.expect("a restorable revision");
        let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
        let mut found = watch_events(&database.expect("a database")).await;
        // The last row only marks the cluster's starting revision.
        assert_eq!(found.pop().map(|(at, _)| at), Some(begin_at));
        let expected = live_keys(&all, to);
        if to > BACKUP_REVISION {
            assert_eq!(found.len(), expected.len(), "{to}");
        }
        assert_eq!(live_keys(&found, i64::MAX), expected, "{to}");
    }
}

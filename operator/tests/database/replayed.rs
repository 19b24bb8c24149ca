//! Tests, without etcd, that an early full backup plus the log reproduces each later revision's recorded hash.

use std::collections::BTreeMap;

use object_store::{ObjectStoreExt, path::Path};
use operator::database::{Database, Edit, KEY, KeyValue, Revision, hash};
use prost::Message;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    opened, rewritten,
    stores::{Folders, path, recording},
};

/// The revision of the full backup.
const BACKED_UP: i64 = 20;
/// Number of new revisions per log file. Each file also repeats the end of the previous one, as with two concurrent
/// archivers.
const IN_A_FILE: i64 = 15;
const TWICE: i64 = 4;

/// Returns each row's revision and its watch event, as `etcdctl watch -w json` prints it.
async fn told(database: &Database) -> Vec<(i64, Value)> {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let mut rows = database.rows_of(KEY).await.expect("the keys");
    let mut told = Vec::new();
    while let Some(row) = rows.next().await.expect("the next row") {
        let at = Revision::read(&row.key).expect("a revision");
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

async fn has_backup(folders: &Folders, snapshot: Vec<u8>) {
    let checksum = &Sha256::digest(&snapshot[..snapshot.len() - 32]);
    let sha256: String = checksum.iter().map(|byte| format!("{byte:02x}")).collect();
    let manifest = json!({
        "format": 1, "name": "b", "cluster": "shop/demo/u1", "time": "2026-12-01T06:00:00Z",
        "revision": BACKED_UP, "compactRevision": -1, "hash": 1, "size": snapshot.len(),
        "sha256": sha256, "etcdVersion": "3.5.21", "path": "", "history": "7f-0",
    });
    let stem = format!("shop/demo/u1/20261201T060000Z-{BACKED_UP:019}");
    for (ending, bytes) in [("db", snapshot), ("json", manifest.to_string().into_bytes())] {
        let file = path(&format!("{stem}.{ending}"));
        folders.store.put(&file, bytes.into()).await.expect("room");
    }
}

async fn has_log(folders: &Folders, told: &[(i64, Value)], last: i64) {
    let mut first = BACKED_UP + 1;
    while first <= last {
        let (begin, end) = ((first - TWICE).max(1), last.min(first + IN_A_FILE - 1));
        let lines = told.iter().filter(|(at, _)| (begin..=end).contains(at));
        let text: String = lines.map(|(_, line)| format!("{line}\n")).collect();
        let packed = zstd::encode_all(text.as_bytes(), 3).expect("memory");
        let name = format!("{begin:019}-{end:019}-20261201T07{:02}00Z.jsonl.zst", end % 60);
        let file = path(&format!("shop/demo/u1/log/7f-0/{name}"));
        folders.store.put(&file, packed.into()).await.expect("room");
        first = end + 1;
    }
}

#[tokio::test]
async fn each_revision_is_made_again_out_of_an_early_backup_and_the_log() {
    let (snapshot, answers) = recording();
    let (_, database) = opened(snapshot).await;
    let folders = Folders::new();
    let edit = Edit { to: Some(BACKED_UP), begin_at: None, compact: None };
    has_backup(&folders, rewritten(&database, edit).await.0).await;
    has_log(&folders, &told(&database).await, answers.revision).await;
    let later: Vec<_> = answers.hashes.range(BACKED_UP..).collect();
    assert!(later.len() > 20, "{}", later.len());
    for (revision, expected) in later {
        folders.fetch("", &["--to", &revision.to_string()]).await.expect("a restorable revision");
        let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
        let keys = hash(&database.expect("a database")).await.expect("a hash");
        assert_eq!((keys.revision, keys.hash), (*revision, *expected));
    }
    folders.fetch("", &[]).await.expect("the last write");
    let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
    let keys = hash(&database.expect("a database")).await.expect("a hash");
    assert_eq!(keys.revision, answers.revision);
}

/// Returns the keys that exist at revision `to`, each with the revision of its last write.
fn living(told: &[(i64, Value)], to: i64) -> BTreeMap<String, i64> {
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
async fn a_new_cluster_begins_with_each_living_key_once() {
    let (snapshot, answers) = recording();
    let (_, database) = opened(snapshot).await;
    let folders = Folders::new();
    let edit = Edit { to: Some(BACKED_UP), begin_at: None, compact: None };
    has_backup(&folders, rewritten(&database, edit).await.0).await;
    let all = told(&database).await;
    has_log(&folders, &all, answers.revision).await;
    for to in [BACKED_UP, BACKED_UP + 1, BACKED_UP + 17, answers.revision] {
        let begin_at = 1 << 50;
        let more = ["--to", &to.to_string(), "--begin-at", &begin_at.to_string()];
        folders.fetch("", &more).await.expect("a restorable revision");
        let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
        let mut found = told(&database.expect("a database")).await;
        // The last row only marks the cluster's starting revision.
        assert_eq!(found.pop().map(|(at, _)| at), Some(begin_at));
        let expected = living(&all, to);
        if to > BACKED_UP {
            assert_eq!(found.len(), expected.len(), "{to}");
        }
        assert_eq!(living(&found, i64::MAX), expected, "{to}");
    }
}

//! Tests how the agent finds backups in a store and fetches them into a staging directory.

use std::{collections::BTreeMap, sync::Arc};

use clap::Parser;
use futures::{FutureExt, StreamExt, future::pending};
use object_store::{ObjectStore, ObjectStoreExt, memory::InMemory, path::Path};
use operator::{
    agent::{AgentCommand, AgentContext, ShutdownSignal, production_http_client},
    backend::SystemClock,
    database::{Database, hash_kv},
};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    ReportedState, load_recordings,
    member::{EtcdProcess, free_port, installed_releases},
};

/// Parser for the agent subcommands of the operator binary.
#[derive(Parser)]
struct CommandLine {
    #[command(subcommand)]
    agent: AgentCommand,
}

/// An in-memory backup store and staging directory for running the agent.
#[derive(Clone)]
pub(crate) struct AgentFixture {
    pub store: Arc<dyn ObjectStore>,
    pub staging: Arc<dyn ObjectStore>,
    /// Shutdown signal for long-running agents, such as the log archiver.
    pub stop: ShutdownSignal,
}

/// Returns a recorded snapshot that was never compacted, with its member's reported state.
pub(crate) fn uncompacted_recording() -> (Vec<u8>, ReportedState) {
    let mut all = load_recordings().into_iter();
    let (_, snapshot, answers) = all
        .find(|(_, _, answers)| answers.compact_revision < 0)
        .expect("one that was never compacted");
    (snapshot, answers)
}

/// Parses an object path without percent-encoding it.
pub(crate) fn object_path(text: &str) -> Path {
    Path::parse(text).expect("a path")
}

impl AgentFixture {
    pub(crate) fn new() -> Self {
        let (store, staging) = (Arc::new(InMemory::new()), Arc::new(InMemory::new()));
        Self { store, staging, stop: pending().boxed().shared() }
    }

    fn agent_context(&self) -> AgentContext {
        let (store, staging) = (Arc::clone(&self.store), Arc::clone(&self.staging));
        AgentContext {
            etcd: Arc::new(operator::backend::TcpDial),
            http: production_http_client(&BTreeMap::new()).expect("a client"),
            folder: Arc::new(move |path| {
                Ok(Arc::clone(if path == "/backups" { &store } else { &staging }))
            }),
            variables: BTreeMap::new(),
            clock: Arc::new(SystemClock),
            serve: Arc::new(operator::agent::start_http_server),
            stop: self.stop.clone(),
        }
    }

    /// Stores the uncompacted snapshot in `folder`, with a manifest in the format of earlier releases.
    async fn store_backup(&self, folder: &str, name: &str, day: u32, revisions: (i64, i64)) {
        let (snapshot, _) = uncompacted_recording();
        let checksum = &Sha256::digest(&snapshot[..snapshot.len() - 32]);
        let sha256: String = checksum.iter().map(|byte| format!("{byte:02x}")).collect();
        let uid = folder.rsplit('/').next().expect("a UID");
        let manifest = json!({
            "format": 1, "name": name, "cluster": format!("shop/demo/{uid}"), "scheduled": true,
            "time": format!("2026-12-{day:02}T06:00:00Z"), "compactRevision": revisions.0,
            "revision": revisions.1, "hash": 1, "size": snapshot.len(), "sha256": sha256,
            "etcdVersion": "3.5.21", "path": "somewhere/else.db",
        });
        let stem = format!("{folder}/202612{day:02}T060000Z-{:019}", revisions.1);
        for (ending, bytes) in [("db", snapshot), ("json", manifest.to_string().into_bytes())] {
            let path = object_path(&format!("{stem}.{ending}"));
            let stored = self.store.put(&path, bytes.into());
            stored.await.expect("room");
        }
    }

    /// Runs the agent with `arguments` against the store under `prefix`, and returns its termination message.
    pub(crate) async fn run_agent(
        &self,
        prefix: &str,
        arguments: &[&str],
    ) -> Result<Value, String> {
        let store = json!({"volume": {"claimName": "c", "subPath": prefix}}).to_string();
        let arguments = ["operator"].iter().chain(arguments).copied();
        let line = CommandLine::try_parse_from(arguments.chain(["--store", &store]));
        let line = line.expect("a command line");
        let (code, words) = line.agent.run_to_exit_status(&self.agent_context()).await;
        assert!(words.len() < 4096, "termination message exceeds the kubelet's limit: {words}");
        match code {
            0 if words.is_empty() => Ok(Value::Null),
            0 => Ok(serde_json::from_str(&words).expect("JSON")),
            _ => Err(words),
        }
    }

    /// Runs the agent's `fetch` and returns the name and revision of the fetched backup.
    pub(crate) async fn fetch_backup(&self, prefix: &str, more: &[&str]) -> Result<String, String> {
        let arguments = ["fetch", "--version", "3.6.0", "--data-dir", "new"];
        let mut arguments: Vec<&str> = [&arguments, more].concat();
        if !more.contains(&"--cluster") {
            arguments.extend(["--cluster", "shop/demo"]);
        }
        let done = self.run_agent(prefix, &arguments).await?;
        let backup = &done["backup"];
        let name = backup["name"].as_str().expect("a name");
        Ok(format!("{name} {}", backup["revision"]))
    }
}

#[tokio::test]
async fn backups_are_found_under_current_and_legacy_prefixes() {
    for (prefix, earlier) in [
        ("Büro", "B%25C3%25BCro"),
        ("Kunde #7 (neu)", "Kunde %25237 (neu)"),
        ("team~a/prod", "team%257Ea/prod"),
    ] {
        let folders = AgentFixture::new();
        folders.store_backup(&format!("{earlier}/shop/demo/u1"), "old", 1, (-1, 50)).await;
        assert_eq!(folders.fetch_backup(prefix, &[]).await, Ok("old 50".to_owned()));
        folders.store_backup(&format!("{prefix}/shop/demo/u1"), "new", 2, (-1, 60)).await;
        assert_eq!(folders.fetch_backup(prefix, &[]).await, Ok("new 60".to_owned()));
        let old = folders.fetch_backup(prefix, &["--from", "old"]).await;
        assert_eq!(old, Ok("old 50".to_owned()));
    }
}

#[tokio::test]
async fn ambiguous_cluster_name_is_rejected() {
    let folders = AgentFixture::new();
    folders.store_backup("prod/shop/demo/u1", "b", 1, (-1, 50)).await;
    folders.store_backup("prod/shop/demo/u1", "c", 2, (-1, 55)).await;
    folders.store_backup("prod/shop/demo/u2", "b", 3, (-1, 2)).await;
    for from in ["latest", "b"] {
        let refused = folders.fetch_backup("prod", &["--from", from]).await;
        let refused = refused.expect_err("two of them");
        for told in ["shop/demo/u1", "2026-12-03T06:00:00Z from cluster shop/demo/u2 at revision 2"]
        {
            assert!(refused.contains(told), "{refused}");
        }
    }
    for (uid, found) in [("u1", "c 55"), ("u2", "b 2")] {
        let cluster = format!("shop/demo/{uid}");
        let fetched = folders.fetch_backup("prod", &["--cluster", &cluster]).await;
        assert_eq!(fetched, Ok(found.to_owned()));
    }
    let only = folders.fetch_backup("prod", &["--from", "c"]).await;
    assert_eq!(only, Ok("c 55".to_owned()));
    let none = folders.fetch_backup("prod", &["--from", "d"]).await;
    assert!(none.expect_err("none").contains("Available backups: b, c, b"));
}

#[tokio::test]
async fn revision_is_restored_from_the_backup_that_contains_it() {
    let (_, answers) = uncompacted_recording();
    let folders = AgentFixture::new();
    let last = answers.revision;
    folders.store_backup("shop/demo/u1", "early", 1, (-1, 20)).await;
    folders.store_backup("shop/demo/u1", "right", 2, (30, last)).await;
    folders.store_backup("shop/demo/u1", "late", 3, (last + 5, last + 9)).await;
    let right = folders.fetch_backup("", &["--to", "40"]).await;
    assert_eq!(right, Ok(format!("right {last}")));
    let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
    let keys = hash_kv(&database.expect("a database")).await.expect("a hash");
    assert_eq!((keys.revision, keys.hash), (40, answers.hashes[&40]));
    assert!(
        folders.staging.head(&Path::from("fetched.db")).await.is_err(),
        "the intermediate file must be deleted"
    );
    let refused = folders.fetch_backup("", &["--to", "25"]).await;
    let refused = refused.expect_err("no such revision");
    assert!(refused.contains("revision 25 is not covered by any backup of shop/demo"), "{refused}");
}

#[tokio::test]
async fn old_data_is_deleted_only_after_a_successful_fetch() {
    let folders = AgentFixture::new();
    folders.store_backup("shop/demo/u1", "b", 1, (-1, 50)).await;
    let snapshot = object_path("shop/demo/u1/20261201T060000Z-0000000000000000050.db");
    let whole = folders.store.get(&snapshot).await.expect("a snapshot");
    let whole = whole.bytes().await.expect("its bytes");
    let earlier = object_path("before/member/snap/db");
    let fetch = async |snapshot_is: Vec<u8>, more: &[&str]| {
        let stored = folders.store.put(&snapshot, snapshot_is.into()).await;
        stored.expect("room");
        let stored = folders.staging.put(&earlier, "data".into()).await;
        stored.expect("room");
        let makes_room = ["--backed-up", "before"];
        let arguments = [&makes_room, more].concat();
        let fetched = folders.fetch_backup("", &arguments).await;
        (fetched, folders.staging.head(&earlier).await.is_ok())
    };
    for more in [[].as_slice(), &["--begin-at", "1000"]] {
        let (fetched, is_there) = fetch(b"damaged".to_vec(), more).await;
        assert!(fetched.is_err() && is_there, "{fetched:?}");
        let (fetched, is_there) = fetch(whole.to_vec(), more).await;
        assert_eq!((fetched, is_there), (Ok("b 50".to_owned()), false));
    }
    // The snapshot is intact but lacks the requested revision.
    let (fetched, is_there) = fetch(whole.to_vec(), &["--from", "b", "--to", "50"]).await;
    assert!(fetched.is_err() && is_there, "{fetched:?}");
}

pub(crate) async fn back_up(
    folders: &AgentFixture,
    port: u16,
    name: &str,
    time: &str,
    more: &[&str],
) -> Value {
    let port = port.to_string();
    let job = ["backup", "--member", "127.0.0.1", "--port", &port, "--cluster", "shop/demo/u1"];
    let this = ["--name", name, "--time", time, "--recoveries", "0"];
    let done = folders.run_agent("größe", &[&job, this.as_slice(), more].concat()).await;
    done.expect("a backup")
}

/// Retention arguments that keep only the latest backup.
const KEEP_ONE_ARGS: [&str; 2] = ["--keep", r#"{"last": 1, "daily": 0, "weekly": 0}"#];

#[tokio::test]
async fn backups_are_idempotent_and_prune_legacy_prefixes() {
    for release in installed_releases() {
        let data = tempfile::tempdir().expect("a folder");
        let member = EtcdProcess::start(&release, data.path(), free_port(), free_port()).await;
        let folders = AgentFixture::new();
        let earlier = "gr%25C3%25B6%25C3%259Fe/shop/demo/u1";
        for number in 1..=120 {
            let name = format!("{number:03}-{}", "x".repeat(40));
            folders.store_backup(earlier, &name, 1 + number / 60, (-1, number.into())).await;
        }
        let mut client = member.client(None).await;
        client.put("k", "v", None).await.expect("a put");
        let back_up = async |name: &str, hour: u32| {
            let time = format!("2026-12-24T{hour:02}:00:00Z");
            back_up(&folders, member.port, name, &time, &KEEP_ONE_ARGS).await
        };
        let first = back_up("b", 6).await;
        assert_eq!(first["backup"]["revision"], 2);
        client.put("k", "w", None).await.expect("a put");
        // Repeat the backup, as if its result had been lost.
        let again = back_up("b", 6).await;
        assert_eq!(again["backup"], first["backup"]);
        let mut pruned = first["pruned"].as_array().expect("a list").len();
        for hour in 7..11 {
            let next = back_up(&format!("b{hour}"), hour).await;
            assert_eq!(next["backup"]["revision"], 3);
            pruned += next["pruned"].as_array().map_or(0, Vec::len);
        }
        assert_eq!(pruned, 120 + 4);
        let left = folders.store.list(None).map(|it| it.expect("a file").location);
        let left: Vec<Path> = left.collect().await;
        assert_eq!(left.len(), 2, "{left:?}");
        assert!(left.iter().all(|it| it.as_ref().starts_with("größe/shop/demo/u1/")));
    }
}

async fn gzip(data: &[u8]) -> Vec<u8> {
    let mut encoder = async_compression::futures::bufread::GzipEncoder::new(data);
    let mut packed = Vec::new();
    futures::AsyncReadExt::read_to_end(&mut encoder, &mut packed).await.expect("a gzip file");
    packed
}

async fn zip(data: &[u8]) -> Vec<u8> {
    let mut writer = async_zip::base::write::ZipFileWriter::new(Vec::new());
    let entry = async_zip::ZipEntryBuilder::new("snapshot".into(), async_zip::Compression::Deflate);
    writer.write_entry_whole(entry, data).await.expect("an entry");
    writer.close().await.expect("a zip file")
}

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "tables of files and expected errors")]
async fn plain_etcd_snapshots_can_be_restored() {
    let (snapshot, answers) = uncompacted_recording();
    let folders = AgentFixture::new();
    let plain = snapshot[..snapshot.len() - 32].to_vec();
    let mut changed = snapshot.clone();
    changed[5000] ^= 1;
    for (file, bytes) in [
        ("Büro/etcd/Montag #1.db", snapshot.clone()),
        ("Büro/member/snap/db", plain.clone()),
        ("Büro/changed.db", changed),
        ("Büro/cut.db", snapshot[..snapshot.len() / 2 + 7].to_vec()),
        ("Büro/packed.db.gz", [b"\x1f\x8b\x08", snapshot.as_slice()].concat()),
        ("Büro/packed.db.xz", [b"\xfd7zXZ", snapshot.as_slice()].concat()),
        ("Büro/Full-00000000-00000099.gz", gzip(&snapshot).await),
        ("Büro/on-demand-server-1.zip", zip(&snapshot).await),
        ("Büro/notes.txt", vec![b'x'; 4096]),
        ("Büro/empty.db", Vec::new()),
    ] {
        folders.store.put(&object_path(file), bytes.into()).await.expect("room");
    }
    let fetch = async |file: &str, more: &[&str]| {
        let fixed = ["fetch", "--version", "3.6.0", "--data-dir", "new", "--file", file];
        folders.run_agent("Büro", &[&fixed, more].concat()).await
    };
    let has_come = async || {
        let found = folders.staging.get(&Path::from("snapshot.db")).await.expect("a snapshot");
        let found = found.bytes().await.expect("its bytes");
        let (data, checksum) = found.split_at(found.len() - 32);
        assert_eq!(Sha256::digest(data).as_slice(), checksum, "etcdutl verifies the checksum");
        let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
        hash_kv(&database.expect("a database")).await.expect("a hash").hash
    };
    // Paths as users type them, or paste them from a browser or a command's output.
    for file in [
        "etcd/Montag #1.db",
        "/etcd/Montag #1.db\n",
        "Büro/etcd/Montag #1.db",
        "pvc://c/Büro/etcd/Montag #1.db",
        "member/snap/db",
        "Full-00000000-00000099.gz",
        "on-demand-server-1.zip",
    ] {
        let done = fetch(file, &[]).await.expect(file);
        assert_eq!(done["backup"]["revision"], answers.revision, "{file}");
        assert_eq!(done["backup"]["hash"], answers.hashes[&answers.revision]);
        assert_eq!(has_come().await, answers.hashes[&answers.revision]);
    }
    fetch("member/snap/db", &["--to", "40"]).await.expect("an earlier revision");
    assert_eq!(has_come().await, answers.hashes[&40]);
    for (file, told) in [
        ("changed.db", "does not match its checksum"),
        ("cut.db", "the snapshot is truncated after"),
        ("packed.db.gz", "failed to unpack Büro/packed.db.gz, because the file is corrupt"),
        ("packed.db.xz", "unsupported format xz: extract the snapshot"),
        ("notes.txt", "not an etcd database"),
        ("empty.db", "Büro/empty.db is empty"),
        (
            "etcd/Montag.db",
            "file Büro/etcd/Montag.db was not found in the store. Found instead: Büro/etcd/Montag #1.db",
        ),
        (
            "elsewhere/x.db",
            "file Büro/elsewhere/x.db was not found in the store. Found instead: Büro/",
        ),
    ] {
        let refused = fetch(file, &[]).await.expect_err(file);
        assert!(refused.contains(told), "{file}: {refused}");
    }
    let small = fetch("member/snap/db", &["--quota", "4096"]).await.expect_err("no room");
    assert!(small.contains("raise spec.options.quotaBackendBytes"), "{small}");
}

#[tokio::test]
async fn data_dir_copy_includes_only_the_member_directory() {
    let folders = AgentFixture::new();
    let files = ["data/member/snap/db", "data/member/wal/0-0.wal", "data/notes", "other/member/x"];
    for file in files {
        let stored = folders.store.put(&object_path(file), file.as_bytes().to_vec().into()).await;
        stored.expect("room");
    }
    let copied = folders.run_agent("", &["copy", "--folder", "/data/"]).await.expect("a copy");
    assert_eq!(copied["backup"]["name"], "/data/");
    let found: Vec<_> = folders.staging.list(None).collect().await;
    let mut found: Vec<String> =
        found.into_iter().map(|it| it.expect("a file").location.to_string()).collect();
    found.sort();
    assert_eq!(found, ["copied/member/snap/db", "copied/member/wal/0-0.wal"]);
    let refused =
        folders.run_agent("", &["copy", "--folder", "data/member"]).await.expect_err("no");
    assert!(refused.contains("dataDir to the directory that contains `member`"), "{refused}");
    assert!(refused.contains("data/member/snap/db"), "{refused}");
}

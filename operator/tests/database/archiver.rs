//! Tests the log archiver against a real etcd: the log has every write, however archivers start, overlap and stop.

use std::{collections::BTreeMap, time::Duration};

use etcd_client::{Client, DeleteOptions, GetOptions, Txn, TxnOp};
use fastrand::Rng;
use futures::{FutureExt, TryStreamExt};
use object_store::ObjectStoreExt;
use serde_json::Value;
use tokio::{sync::watch, task::JoinHandle};

use super::{
    member::{EtcdProcess, free_port, installed_releases},
    stores::{AgentFixture, back_up},
};
use crate::workload::{compact, current_revision, write_randomly};

/// A log archiver agent that watches a member until it is stopped.
pub(crate) struct LogArchiver {
    end: watch::Sender<bool>,
    work: JoinHandle<Result<Value, String>>,
}

impl LogArchiver {
    pub(crate) fn start(folders: &AgentFixture, port: u16) -> Self {
        Self::start_with_args(folders, port, &[])
    }

    pub(crate) fn start_with_args(
        folders: &AgentFixture,
        port: u16,
        more: &'static [&str],
    ) -> Self {
        let (end, mut ended) = watch::channel(false);
        let stop = async move {
            let _ = ended.wait_for(|it| *it).await;
        };
        let folders = AgentFixture { stop: stop.boxed().shared(), ..folders.clone() };
        let work = async move {
            let port = port.to_string();
            let member = ["--member", "127.0.0.1", "--port", &port];
            let job = ["follow", "--cluster", "shop/demo/u1", "--interval", "1"];
            folders.run_agent("größe", &[job.as_slice(), &member, more].concat()).await
        };
        Self { end, work: tokio::spawn(work) }
    }

    /// Stops the archiver gracefully and waits until it has stored the writes that it received.
    pub(crate) async fn stop(self) -> Result<Value, String> {
        self.end.send_replace(true);
        self.wait_for_exit().await
    }

    /// Waits for the archiver to exit and returns its result.
    pub(crate) async fn wait_for_exit(self) -> Result<Value, String> {
        let ended = tokio::time::timeout(Duration::from_secs(100), self.work).await;
        ended.expect("it ends").expect("no panic")
    }

    /// Aborts the archiver without cleanup, as `kill -9` would.
    pub(crate) async fn kill(self) {
        self.work.abort();
        let _ = self.work.await;
    }
}

/// Returns the lines of each log file, by file name.
async fn read_log(folders: &AgentFixture) -> BTreeMap<String, Vec<Value>> {
    let files: Vec<_> = folders.store.list(None).try_collect().await.expect("a list");
    let mut found = BTreeMap::new();
    for file in files.into_iter().map(|it| it.location) {
        let name = file.filename().expect("a name").to_owned();
        if !name.ends_with(".jsonl.zst") {
            continue;
        }
        let packed = folders.store.get(&file).await.expect("a file").bytes().await;
        let text = zstd::decode_all(&packed.expect("its bytes")[..]).expect("zstd");
        let lines = serde_json::Deserializer::from_slice(&text).into_iter::<Value>();
        found.insert(name, lines.map(|it| it.expect("JSON")).collect());
    }
    found
}

/// Waits until the log in the store reaches `revision`.
pub(crate) async fn wait_until_archived(folders: &AgentFixture, revision: i64) {
    let is_there = async || {
        let files: Vec<_> = folders.store.list(None).try_collect().await.expect("a list");
        files.iter().any(|file| {
            let name = file.location.filename().unwrap_or_default();
            let last = name.split('-').nth(1).and_then(|it| it.parse::<i64>().ok());
            name.ends_with(".jsonl.zst") && last >= Some(revision)
        })
    };
    let wait = async {
        while !is_there().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), wait).await.expect("it is stored");
}

/// Replays the log and returns the resulting keys and values.
fn replay_log(log: &BTreeMap<String, Vec<Value>>) -> BTreeMap<String, Value> {
    let writes = log.values().flatten().filter(|line| line["kv"].is_object());
    let mut keys = BTreeMap::new();
    for write in writes {
        let key = write["kv"]["key"].as_str().expect("a key").to_owned();
        match write["type"].as_i64() {
            Some(_) => keys.remove(&key),
            None => keys.insert(key, write["kv"].clone()),
        };
    }
    keys
}

/// Reads all keys from the member, in the log's JSON format.
async fn read_all_keys(client: &mut Client) -> BTreeMap<String, Value> {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let all = client.get("", Some(GetOptions::new().with_all_keys())).await.expect("all keys");
    let told = all.kvs().iter().map(|kv| {
        let key = STANDARD.encode(kv.key());
        let mut told = serde_json::json!({
            "key": key, "create_revision": kv.create_revision(), "mod_revision": kv.mod_revision(),
            "version": kv.version(),
        });
        if !kv.value().is_empty() {
            told["value"] = STANDARD.encode(kv.value()).into();
        }
        if kv.lease() != 0 {
            told["lease"] = kv.lease().into();
        }
        (key, told)
    });
    told.collect()
}

#[tokio::test]
async fn log_has_every_write_across_archiver_restarts() {
    for release in installed_releases() {
        let data = tempfile::tempdir().expect("a folder");
        let member = EtcdProcess::start(&release, data.path(), free_port(), free_port()).await;
        let mut client = member.client(None).await;
        let folders = AgentFixture::new();
        let refused = LogArchiver::start(&folders, member.port).wait_for_exit().await;
        let refused = refused.expect_err("no full backup exists yet");
        assert!(
            refused.starts_with("the store has no full backup") && refused.contains("is needed"),
            "{refused}"
        );
        back_up(&folders, member.port, "b", "2026-12-24T06:00:00Z", &[]).await;

        let mut random = Rng::with_seed(3);
        let first = LogArchiver::start(&folders, member.port);
        write_randomly(&mut client, &mut random, 300, 1_400_000).await;
        let now = current_revision(&mut client).await;
        wait_until_archived(&folders, now).await;
        // Kill one archiver midway while a second one is running.
        write_randomly(&mut client, &mut random, 100, 3000).await;
        let second = LogArchiver::start(&folders, member.port);
        write_randomly(&mut client, &mut random, 100, 3000).await;
        first.kill().await;
        write_randomly(&mut client, &mut random, 100, 3000).await;
        // On a graceful stop, received writes are stored without waiting for the interval.
        assert_eq!(second.stop().await, Ok(Value::Null));
        let found = read_log(&folders).await;
        assert_eq!(replay_log(&found), read_all_keys(&mut client).await, "{}", release.name);

        // With no archiver running, compact up to the end of the log, and later beyond it.
        let now = current_revision(&mut client).await;
        compact(&mut client, now).await;
        let third = LogArchiver::start(&folders, member.port);
        write_randomly(&mut client, &mut random, 100, 3000).await;
        assert_eq!(third.stop().await, Ok(Value::Null));
        assert_eq!(replay_log(&read_log(&folders).await), read_all_keys(&mut client).await);
        write_randomly(&mut client, &mut random, 100, 3000).await;
        let now = current_revision(&mut client).await;
        compact(&mut client, now).await;
        let refused = LogArchiver::start(&folders, member.port).wait_for_exit().await;
        let refused = refused.expect_err("a gap");
        assert!(refused.contains("etcd has compacted its history up to"), "{refused}");
        back_up(&folders, member.port, "c", "2026-12-24T07:00:00Z", &[]).await;
        let fourth = LogArchiver::start(&folders, member.port);
        write_randomly(&mut client, &mut random, 20, 30).await;
        let now = current_revision(&mut client).await;
        wait_until_archived(&folders, now).await;
        fourth.stop().await.expect("archiving resumes");
        println!("{}: {} files", release.name, read_log(&folders).await.len());
    }
}

#[tokio::test]
async fn diverged_history_is_detected() {
    assert_detects_diverged_history(&[]).await;
}

#[tokio::test]
async fn diverged_history_is_detected_with_an_encrypted_log() {
    const AGE_RECIPIENT: &str = "age1e45hc039urec5smhyzpam4lqa44uz9sdfxtj4ezmwcr7ujmmkytq66kywn";
    assert_detects_diverged_history(&["--recipient", AGE_RECIPIENT]).await;
}

async fn assert_detects_diverged_history(more: &'static [&str]) {
    for release in installed_releases() {
        let folder = tempfile::tempdir().expect("a folder");
        let (port, peer) = (free_port(), free_port());
        let data = folder.path().join("data");
        let member = EtcdProcess::start(&release, &data, port, peer).await;
        let mut client = member.client(None).await;
        client.put("k", "before", None).await.expect("a put");
        let folders = AgentFixture::new();
        back_up(&folders, port, "b", "2026-12-24T06:00:00Z", &[]).await;
        drop(member);
        let copy = folder.path().join("copy");
        copy_folder(&data, &copy);
        let member = EtcdProcess::start(&release, &data, port, peer).await;
        let mut client = member.client(None).await;
        let follower = LogArchiver::start_with_args(&folders, port, more);
        client.put("k", "here", None).await.expect("a put");
        follower.stop().await.expect("a clean exit");
        drop(member);
        // Restart the cluster without its last write, so that a different write gets the same revision.
        let member = EtcdProcess::start(&release, &copy, port, peer).await;
        let mut client = member.client(None).await;
        let refused = LogArchiver::start_with_args(&folders, port, more).wait_for_exit().await;
        let refused = refused.expect_err("an earlier state");
        assert!(refused.contains("the cluster is only at revision 2"), "{refused}");
        client.put("k", "there", None).await.expect("a put");
        let refused = LogArchiver::start_with_args(&folders, port, more).wait_for_exit().await;
        let refused = refused.expect_err("another state");
        assert!(refused.contains("differ from those in the backup"), "{refused}");
    }
}

fn copy_folder(from: &std::path::Path, to: &std::path::Path) {
    std::fs::create_dir_all(to).expect("a folder");
    for entry in std::fs::read_dir(from).expect("a folder") {
        let entry = entry.expect("an entry");
        let (path, to) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() {
            copy_folder(&path, &to);
        } else {
            std::fs::copy(&path, &to).expect("room");
        }
    }
}

/// Calls `fill` to write `count` keys under `keys/`, backs them up, deletes them in one revision, and waits until the
/// log has it.
async fn assert_bulk_delete_is_archived(count: i64, fill: impl AsyncFn(&mut Client)) {
    for release in installed_releases() {
        let data = tempfile::tempdir().expect("a folder");
        let member = EtcdProcess::start(&release, data.path(), free_port(), free_port()).await;
        let (mut client, folders) = (member.client(None).await, AgentFixture::new());
        fill(&mut client).await;
        back_up(&folders, member.port, "b", "2026-12-20T06:00:00Z", &[]).await;
        let follower = LogArchiver::start(&folders, member.port);
        let deleted = client.delete("keys/", Some(DeleteOptions::new().with_prefix())).await;
        assert_eq!(deleted.expect("deleted").deleted(), count);
        wait_until_archived(&folders, current_revision(&mut client).await).await;
        follower.stop().await.expect("a clean exit");
    }
}

/// With fragments, etcd needs over a minute to send the first part of this revision.
#[tokio::test]
async fn a_delete_of_100_000_keys_is_stored() {
    assert_bulk_delete_is_archived(100_000, async |client| {
        for batch in 0..800 {
            let puts =
                (0..125).map(|key| TxnOp::put(format!("keys/{batch:05}/{key:05}"), "", None));
            client.txn(Txn::new().and_then(puts.collect::<Vec<_>>())).await.expect("written");
        }
    })
    .await;
}

#[tokio::test]
async fn a_revision_above_32_mib_is_stored_in_fragments() {
    assert_bulk_delete_is_archived(70, async |client| {
        for key in 0..70 {
            let key = format!("keys/{key}/{}", "k".repeat(512 << 10));
            client.put(key, "", None).await.expect("written");
        }
    })
    .await;
}

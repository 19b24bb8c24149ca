//! Tests against real etcd: snapshot hashes match `HashKV`, and members start from rewritten snapshots.

use std::{collections::BTreeMap, path::Path, process::Command};

use etcd_client::{Client, GetOptions, WatchOptions};
use fastrand::Rng;
use operator::database::RewriteOptions;

use super::{
    ReportedState, assert_snapshot_matches,
    member::{
        EtcdBinaries, EtcdProcess, download_snapshot, free_port, installed_releases, loopback_url,
        releases_with_etcdutl,
    },
    open_in_memory, recording_path, rewrite_in_memory,
};
use crate::workload::{compact, current_revision, write_randomly};

/// Queries `HashKV` for every revision that is not compacted.
async fn query_reported_state(client: &mut Client, authentication: bool) -> ReportedState {
    let now = client.hash_kv(0).await.expect("a hash");
    let revision = now.header().expect("a header").revision();
    let compact_revision = now.compact_version();
    let mut hashes = BTreeMap::from([(revision, now.hash())]);
    // Skip the compacted revision itself: for it, etcd returns a different hash, cached before the compaction.
    for earlier in compact_revision.max(1) + 1..revision {
        let then = client.hash_kv(earlier).await.expect("a hash");
        hashes.insert(earlier, then.hash());
    }
    ReportedState { revision, compact_revision, hashes, authentication }
}

fn save_recording(name: &str, snapshot: &[u8], answers: &ReportedState) {
    let text = serde_json::to_string(answers).expect("JSON") + "\n";
    std::fs::write(recording_path(&format!("{name}.json")), text).expect("a recording");
    let packed = lz4_flex::block::compress_prepend_size(snapshot);
    std::fs::write(recording_path(&format!("{name}.db.lz4")), packed).expect("a recording");
}

#[tokio::test]
async fn snapshot_hashes_match_live_members() {
    for release in installed_releases() {
        let folder = tempfile::tempdir().expect("a folder");
        let member = EtcdProcess::start(&release, folder.path(), free_port(), free_port()).await;
        let mut client = member.client(None).await;
        let mut random = Rng::with_seed(11);
        for (round, name) in ["new", "compacted", "users"].iter().enumerate() {
            write_randomly(&mut client, &mut random, 60, 3000).await;
            if round > 0 {
                let now = current_revision(&mut client).await;
                compact(&mut client, now - 25).await;
            }
            if *name == "users" {
                client = enable_auth(&member, client).await;
            }
            let told = query_reported_state(&mut client, *name == "users").await;
            let snapshot = download_snapshot(&mut client).await;
            let name = format!("{}-{name}", release.name);
            if std::env::var_os("RECORD").is_some() {
                save_recording(&name, &snapshot, &told);
            }
            assert_snapshot_matches(&name, snapshot, &told).await;
            println!("{name}: matches HashKV");
        }
        let mut random = Rng::with_seed(random.u64(..));
        for round in 0..6 {
            write_randomly(&mut client, &mut random, 300, 1_400_000).await;
            let now = current_revision(&mut client).await;
            // Alternate between full and partial compaction.
            compact(&mut client, now - if round % 2 == 0 { 0 } else { 40 }).await;
            let told = query_reported_state(&mut client, true).await;
            assert_snapshot_matches(release.name, download_snapshot(&mut client).await, &told)
                .await;
        }
        client.delete("", Some(all_keys())).await.expect("a deletion");
        let told = query_reported_state(&mut client, true).await;
        assert_snapshot_matches("without a key", download_snapshot(&mut client).await, &told).await;
    }
}

fn all_keys() -> etcd_client::DeleteOptions {
    etcd_client::DeleteOptions::new().with_all_keys()
}

async fn enable_auth(member: &EtcdProcess, mut client: Client) -> Client {
    client.user_add("root", "secret", None).await.expect("a user");
    client.user_grant_role("root", "root").await.expect("a role");
    client.auth_enable().await.expect("authentication");
    member.client(Some("secret")).await
}

/// Verifies a snapshot with `etcdutl`, restores it, and returns the data directory.
pub(crate) fn restore_data_dir(
    release: &EtcdBinaries,
    folder: &Path,
    name: &str,
    snapshot: &[u8],
    peer: u16,
) -> std::path::PathBuf {
    let file = folder.join(format!("{name}.db"));
    std::fs::write(&file, snapshot).expect("room for the file");
    let data = folder.join(name);
    let run = |arguments: &[&str]| {
        let etcdutl = release.etcdutl.as_ref().expect("etcdutl");
        let output = Command::new(etcdutl).args(["snapshot"]).args(arguments).output();
        let output = output.expect("etcdutl runs");
        let told = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{arguments:?}: {told}");
    };
    let (file, data_dir) = (file.display().to_string(), data.display().to_string());
    run(&["status", &file]);
    let cluster = format!("default={}", loopback_url(peer));
    run(&[
        "restore",
        &file,
        "--data-dir",
        &data_dir,
        "--name",
        "default",
        "--initial-cluster",
        &cluster,
        "--initial-advertise-peer-urls",
        &loopback_url(peer),
    ]);
    data
}

pub(crate) type KeyspaceState = Vec<(Vec<u8>, Vec<u8>, i64, i64, i64)>;

/// Reads all keys with their values, revisions and versions at revision `at`, or at the current one if `at` is 0.
pub(crate) async fn read_keyspace(client: &mut Client, at: i64) -> KeyspaceState {
    let options = GetOptions::new().with_all_keys().with_revision(at);
    let read = client.get("", Some(options)).await.expect("all keys");
    let kvs = read.kvs().iter().map(|kv| {
        let (key, value) = (kv.key().to_vec(), kv.value().to_vec());
        (key, value, kv.create_revision(), kv.mod_revision(), kv.version())
    });
    kvs.collect()
}

#[tokio::test]
async fn restored_etcd_starts_above_all_earlier_revisions() {
    for release in releases_with_etcdutl() {
        let folder = tempfile::tempdir().expect("a folder");
        let (port, peer) = (free_port(), free_port());
        let member = EtcdProcess::start(&release, &folder.path().join("first"), port, peer).await;
        let mut client = member.client(None).await;
        let mut random = Rng::with_seed(5);
        write_randomly(&mut client, &mut random, 1500, 300_000).await;
        let now = current_revision(&mut client).await;
        compact(&mut client, now - 600).await;
        let lease = client.lease_grant(3600, None).await.expect("a lease").id();
        let with_lease = etcd_client::PutOptions::new().with_lease(lease);
        let put = client.put("/leased", "x", Some(with_lease)).await;
        put.expect("a put");
        let to = current_revision(&mut client).await;
        client.lease_revoke(lease).await.expect("its end");
        write_randomly(&mut client, &mut random, 300, 300_000).await;
        let expected = [read_keyspace(&mut client, to).await, read_keyspace(&mut client, 0).await];
        let (_, database) = open_in_memory(download_snapshot(&mut client).await).await;
        let mut seen = current_revision(&mut client).await;
        drop(member);
        // Restore the same backup three times, as after a migration that fails repeatedly.
        for (round, to) in [Some(to), None, None].into_iter().enumerate() {
            let begin_at = 1_797_000_000_000_000 + 1_000_000 * round as i64;
            let edit = RewriteOptions { to, begin_at: Some(begin_at), compact: None };
            let (bytes, _) = rewrite_in_memory(&database, edit).await;
            let data =
                restore_data_dir(&release, folder.path(), &format!("again-{round}"), &bytes, peer);
            let member = EtcdProcess::start(&release, &data, port, peer).await;
            let mut client = member.client(None).await;
            assert_eq!(current_revision(&mut client).await, begin_at);
            assert_eq!(read_keyspace(&mut client, 0).await, expected[usize::from(to.is_none())]);
            assert_watch_is_compacted(&mut client, seen + 1).await;
            if to.is_some() {
                let left = client.lease_time_to_live(lease, None).await.expect("a lease");
                assert!((1..=60).contains(&left.ttl()), "{}", left.ttl());
            }
            write_randomly(&mut client, &mut random, 50, 100).await;
            seen = current_revision(&mut client).await;
            assert!(seen > begin_at);
            // The revision must survive a restart.
            drop(member);
            let member = EtcdProcess::start(&release, &data, port, peer).await;
            assert_eq!(current_revision(&mut member.client(None).await).await, seen);
        }
        println!("{}: three restores of one backup", release.name);
    }
}

/// Asserts that a watch resumed from the previous cluster's revision `next` is canceled as compacted.
async fn assert_watch_is_compacted(client: &mut Client, next: i64) {
    let options = WatchOptions::new().with_all_keys().with_start_revision(next);
    let mut watch = client.watch("", Some(options)).await.expect("a watch");
    loop {
        let answer = watch.message().await.expect("an answer").expect("an answer");
        if answer.canceled() {
            assert!(answer.compact_revision() >= next, "{answer:?}");
            return;
        }
        assert!(answer.events().is_empty(), "{answer:?}");
    }
}

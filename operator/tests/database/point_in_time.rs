//! Tests point-in-time recovery: a full backup plus the log reproduces the member's state at each restore target.

use etcd_client::{Client, PutOptions};
use fastrand::Rng;
use futures::TryStreamExt;
use object_store::{ObjectStoreExt, path::Path};
use operator::database::{Database, hash_kv};

use super::{
    member::{EtcdBinaries, EtcdProcess, free_port, installed_releases, releases_with_etcdutl},
    stores::{AgentFixture, back_up},
};
use crate::{
    archiver::{LogArchiver, wait_until_archived},
    real_etcd::{KeyspaceState, read_keyspace, restore_data_dir},
    workload::{compact, current_revision, write_randomly},
};

/// A member's state at one revision, used as a restore target.
struct Checkpoint {
    revision: i64,
    time: jiff::Timestamp,
    state: KeyspaceState,
    hash: u32,
}

#[expect(clippy::disallowed_methods, reason = "the agent under test uses the real clock")]
fn now() -> jiff::Timestamp {
    jiff::Timestamp::now()
}

async fn take_checkpoint(client: &mut Client) -> Checkpoint {
    let revision = current_revision(client).await;
    let hash = client.hash_kv(revision).await.expect("a hash").hash();
    Checkpoint { revision, time: now(), state: read_keyspace(client, revision).await, hash }
}

/// Runs the agent's `fetch` with these extra arguments and returns the restored snapshot.
async fn fetch_snapshot(folders: &AgentFixture, more: &[&str]) -> Result<Vec<u8>, String> {
    let job = ["fetch", "--version", "3.7.0", "--data-dir", "new", "--cluster", "shop/demo"];
    folders.run_agent("größe", &[&job, more].concat()).await?;
    let snapshot = folders.staging.get(&Path::from("snapshot.db")).await.expect("a snapshot");
    Ok(snapshot.bytes().await.expect("its bytes").into())
}

async fn assert_staged_hash(folders: &AgentFixture, noted: &Checkpoint) {
    let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
    let found = hash_kv(&database.expect("a database")).await.expect("a hash");
    assert_eq!((found.revision, found.hash), (noted.revision, noted.hash));
}

/// Restores a snapshot with `etcdutl`, starts a member on it, and returns the member and a client.
async fn start_from_snapshot(
    release: &EtcdBinaries,
    folder: &std::path::Path,
    name: &str,
    snapshot: &[u8],
) -> (EtcdProcess, Client) {
    let (port, peer) = (free_port(), free_port());
    let data = restore_data_dir(release, folder, name, snapshot, peer);
    let member = EtcdProcess::start(release, &data, port, peer).await;
    let client = member.client(None).await;
    (member, client)
}

/// A running member with a log, two full backups, several checkpoints and a lease.
struct ArchivedCluster {
    member: EtcdProcess,
    client: Client,
    folders: AgentFixture,
    noted: Vec<Checkpoint>,
    lease: i64,
}

/// TTL of the test lease in seconds.
const LEASE_TTL: i64 = 4711;

async fn build_archived_cluster(release: &EtcdBinaries, data: &std::path::Path) -> ArchivedCluster {
    let member = EtcdProcess::start(release, data, free_port(), free_port()).await;
    let mut client = member.client(None).await;
    let (folders, mut random, mut noted) = (AgentFixture::new(), Rng::with_seed(7), Vec::new());
    write_randomly(&mut client, &mut random, 100, 3000).await;
    back_up(&folders, member.port, "b", &now().to_string(), &[]).await;
    let follower = LogArchiver::start(&folders, member.port);
    // The log cannot date the writes that precede the archiver's first connection.
    client.put("/first", "x", None).await.expect("a put");
    wait_until_archived(&folders, current_revision(&mut client).await).await;
    for round in 0..8 {
        write_randomly(&mut client, &mut random, 60, 1_400_000).await;
        if round == 4 {
            back_up(&folders, member.port, "c", &now().to_string(), &[]).await;
        }
        noted.push(take_checkpoint(&mut client).await);
        // Wait, so that each checkpoint is in a separate log file.
        wait_until_archived(&folders, noted[round].revision).await;
    }
    let lease = client.lease_grant(LEASE_TTL, None).await.expect("a lease").id();
    let leased = PutOptions::new().with_lease(lease);
    client.put("/leased", "x", Some(leased)).await.expect("a put");
    noted.push(take_checkpoint(&mut client).await);
    follower.stop().await.expect("a clean exit");
    ArchivedCluster { member, client, folders, noted, lease }
}

#[tokio::test]
async fn each_restore_target_matches_the_original_state() {
    for release in releases_with_etcdutl() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut life = build_archived_cluster(&release, &folder.path().join("data")).await;
        let (folders, last) = (&life.folders, life.noted.last().expect("a checkpoint"));
        for moment in &life.noted {
            let to = moment.revision.to_string();
            fetch_snapshot(folders, &["--to", &to]).await.expect(&to);
            assert_staged_hash(folders, moment).await;
        }
        // Without a target, the restore reaches the last archived write.
        let snapshot = fetch_snapshot(folders, &[]).await.expect("the last state");
        assert_staged_hash(folders, last).await;
        let (_restored, mut other) =
            start_from_snapshot(&release, folder.path(), "last", &snapshot).await;
        assert_eq!(read_keyspace(&mut other, 0).await, last.state);
        let told = other.lease_time_to_live(life.lease, None).await.expect("a lease");
        assert_eq!(told.granted_ttl(), LEASE_TTL);
        // The hashes still match after both are compacted to the same revision.
        let mut told = Vec::new();
        for client in [&mut life.client, &mut other] {
            compact(client, life.noted[5].revision).await;
            let hashed = client.hash_kv(last.revision).await.expect("a hash");
            told.push((hashed.hash(), hashed.compact_version()));
        }
        assert_eq!(told[0], told[1]);
        drop(life.member);
        println!(
            "{}: {} restore targets up to revision {}",
            release.name,
            life.noted.len(),
            last.revision
        );
    }
}

#[tokio::test]
async fn restore_to_a_time_never_includes_later_writes() {
    for release in installed_releases() {
        let data = tempfile::tempdir().expect("a folder");
        let ArchivedCluster { folders, noted, .. } =
            build_archived_cluster(&release, data.path()).await;
        // Each checkpoint was archived before the next one was written.
        let mut before = 0;
        for moment in &noted {
            let time = moment.time.to_string();
            fetch_snapshot(&folders, &["--to", &time]).await.expect(&time);
            let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
            let found = hash_kv(&database.expect("a database")).await.expect("a hash").revision;
            assert!((before..=moment.revision).contains(&found), "{time}: {found}");
            before = moment.revision;
        }
        let refused = fetch_snapshot(&folders, &["--to", "2026-12-01T00:00:00Z"]).await;
        let refused = refused.expect_err("before the first backup");
        assert!(
            refused.contains("the state at 2026-12-01T00:00:00Z is not covered by any"),
            "{refused}"
        );
    }
}

#[tokio::test]
async fn log_gap_error_names_the_nearest_restorable_revisions() {
    for release in installed_releases() {
        let data = tempfile::tempdir().expect("a folder");
        let ArchivedCluster { folders, noted, client: mut etcd, member, .. } =
            build_archived_cluster(&release, data.path()).await;
        // Take another full backup, with history compacted past the gap.
        let compacted = noted[7].revision;
        compact(&mut etcd, compacted).await;
        back_up(&folders, member.port, "d", &now().to_string(), &[]).await;
        let to = |moment: &Checkpoint| moment.revision.to_string();
        let lost = log_file_containing(&folders, noted[6].revision).await;
        let packed = folders.store.get(&lost).await.expect("a file").bytes().await;
        let mut packed = packed.expect("its bytes").to_vec();
        let middle = packed.len() / 2;
        packed[middle] ^= 1;
        folders.store.put(&lost, packed.into()).await.expect("room");
        let refused =
            fetch_snapshot(&folders, &["--to", &to(&noted[6])]).await.expect_err("damaged");
        assert!(refused.contains("change log file"), "{refused}");
        folders.store.delete(&lost).await.expect("it goes");
        let refused = fetch_snapshot(&folders, &["--to", &to(&noted[6])]).await.expect_err("a gap");
        let nearest =
            format!("The nearest restorable revisions are {} and ", first_revision_of(&lost) - 1);
        assert!(refused.contains(&nearest), "{refused}");
        let port = member.port.to_string();
        let job = ["backup", "--member", "127.0.0.1", "--port", &port, "--cluster", "shop/demo/u1"];
        let (time, lost) = (now().to_string(), to(&noted[6]));
        let this = ["--name", "before", "--time", &time, "--leads-to", &lost];
        let refused = folders.run_agent("größe", &[&job, this.as_slice()].concat()).await;
        let refused = refused.expect_err("the preflight check rejects an unreachable target");
        assert!(refused.contains(&format!("cannot restore revision {lost}")), "{refused}");
        for moment in [&noted[5], &noted[7]] {
            fetch_snapshot(&folders, &["--to", &to(moment)]).await.expect("it is beside the gap");
        }
    }
}

/// Returns the first log file that contains `revision`.
async fn log_file_containing(folders: &AgentFixture, revision: i64) -> Path {
    let files = folders.store.list(None).try_collect::<Vec<_>>().await.expect("a list");
    let files = files.into_iter().map(|it| it.location);
    let mut found = files.filter(|file| file.as_ref().ends_with(".jsonl.zst"));
    let file = found.find(|file| {
        let last = file.filename().and_then(|it| it.split('-').nth(1)?.parse::<i64>().ok());
        first_revision_of(file) <= revision && last >= Some(revision)
    });
    file.expect("a file")
}

fn first_revision_of(file: &Path) -> i64 {
    let first = file.filename().and_then(|it| it.split('-').next()?.parse().ok());
    first.expect("a revision")
}

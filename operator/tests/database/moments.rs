//! Every moment can be had back: what is made of a full backup and the log is what the member had then.

use etcd_client::{Client, PutOptions};
use fastrand::Rng;
use futures::TryStreamExt;
use object_store::{ObjectStoreExt, path::Path};
use operator::database::{Database, hash};

use super::{
    followed::{Follower, stored},
    load::{compact, revision, write},
    member::{Member, Release, free_port, releases},
    real::{State, restored, state},
    stores::{Folders, back_up},
};

/// What a member had at a moment.
struct Noted {
    revision: i64,
    time: jiff::Timestamp,
    state: State,
    hash: u32,
}

#[expect(clippy::disallowed_methods, reason = "the agent's clock is that of this machine")]
fn now() -> jiff::Timestamp {
    jiff::Timestamp::now()
}

async fn note(client: &mut Client) -> Noted {
    let revision = revision(client).await;
    let hash = client.hash_kv(revision).await.expect("a hash").hash();
    Noted { revision, time: now(), state: state(client, revision).await, hash }
}

/// The snapshot of a moment.
async fn fetched(folders: &Folders, more: &[&str]) -> Result<Vec<u8>, String> {
    let job = ["fetch", "--version", "3.7.0", "--data-dir", "new", "--cluster", "shop/demo"];
    folders.run("größe", &[&job, more].concat()).await?;
    let snapshot = folders.staging.get(&Path::from("snapshot.db")).await.expect("a snapshot");
    Ok(snapshot.bytes().await.expect("its bytes").into())
}

async fn has_hash(folders: &Folders, noted: &Noted) {
    let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
    let found = hash(&database.expect("a database")).await.expect("a hash");
    assert_eq!((found.revision, found.hash), (noted.revision, noted.hash));
}

/// Starts a member with a snapshot, as users do, and hands over its client.
async fn started(
    release: &Release,
    folder: &std::path::Path,
    name: &str,
    snapshot: &[u8],
) -> (Member, Client) {
    let (port, peer) = (free_port(), free_port());
    let data = restored(release, folder, name, snapshot, peer);
    let member = Member::start(release, &data, port, peer).await;
    let client = member.client(None).await;
    (member, client)
}

/// A member whose log has some moments, two full backups and a lease.
struct Life {
    member: Member,
    client: Client,
    folders: Folders,
    noted: Vec<Noted>,
    lease: i64,
}

/// Seconds of the lease.
const GRANTED: i64 = 4711;

async fn life(release: &Release, data: &std::path::Path) -> Life {
    let member = Member::start(release, data, free_port(), free_port()).await;
    let mut client = member.client(None).await;
    let (folders, mut random, mut noted) = (Folders::new(), Rng::with_seed(7), Vec::new());
    write(&mut client, &mut random, 100, 3000).await;
    back_up(&folders, member.port, "b", &now().to_string(), &[]).await;
    let follower = Follower::start(&folders, member.port);
    for round in 0..8 {
        write(&mut client, &mut random, 60, 1_400_000).await;
        if round == 4 {
            back_up(&folders, member.port, "c", &now().to_string(), &[]).await;
        }
        noted.push(note(&mut client).await);
        // So that each has a file of its own.
        stored(&folders, noted[round].revision).await;
    }
    let lease = client.lease_grant(GRANTED, None).await.expect("a lease").id();
    let leased = PutOptions::new().with_lease(lease);
    client.put("/leased", "x", Some(leased)).await.expect("a put");
    noted.push(note(&mut client).await);
    follower.end().await.expect("it follows");
    Life { member, client, folders, noted, lease }
}

#[tokio::test]
async fn each_moment_is_as_the_member_had_it() {
    for release in releases().into_iter().filter(|it| it.etcdutl.is_some()) {
        let folder = tempfile::tempdir().expect("a folder");
        let mut life = life(&release, &folder.path().join("data")).await;
        let (folders, last) = (&life.folders, life.noted.last().expect("a moment"));
        for moment in &life.noted {
            let to = moment.revision.to_string();
            fetched(folders, &["--to", &to]).await.expect(&to);
            has_hash(folders, moment).await;
        }
        // Without a moment, it is the last write that the store has.
        let snapshot = fetched(folders, &[]).await.expect("the last state");
        has_hash(folders, last).await;
        let (_restored, mut other) = started(&release, folder.path(), "last", &snapshot).await;
        assert_eq!(state(&mut other, 0).await, last.state);
        let told = other.lease_time_to_live(life.lease, None).await.expect("a lease");
        assert_eq!(told.granted_ttl(), GRANTED);
        // Once both are compacted up to the same revision, both still tell the same.
        let mut told = Vec::new();
        for client in [&mut life.client, &mut other] {
            compact(client, life.noted[5].revision).await;
            let hashed = client.hash_kv(last.revision).await.expect("a hash");
            told.push((hashed.hash(), hashed.compact_version()));
        }
        assert_eq!(told[0], told[1]);
        drop(life.member);
        println!("{}: {} moments up to {}", release.name, life.noted.len(), last.revision);
    }
}

#[tokio::test]
async fn what_comes_back_of_a_time_is_never_later_than_asked() {
    for release in releases() {
        let data = tempfile::tempdir().expect("a folder");
        let Life { folders, noted, .. } = life(&release, data.path()).await;
        // Each was stored before the next one.
        let mut before = 0;
        for moment in &noted {
            let time = moment.time.to_string();
            fetched(&folders, &["--to", &time]).await.expect(&time);
            let database = Database::open(&folders.staging, &Path::from("snapshot.db")).await;
            let found = hash(&database.expect("a database")).await.expect("a hash").revision;
            assert!((before..=moment.revision).contains(&found), "{time}: {found}");
            before = moment.revision;
        }
        let refused = fetched(&folders, &["--to", "2026-12-01T00:00:00Z"]).await;
        let refused = refused.expect_err("before the first backup");
        assert!(refused.contains("what there was at 2026-12-01T00:00:00Z is in no"), "{refused}");
    }
}

#[tokio::test]
async fn a_gap_is_named_and_what_can_be_had_on_both_sides() {
    for release in releases() {
        let data = tempfile::tempdir().expect("a folder");
        let Life { folders, noted, client: mut etcd, member, .. } =
            life(&release, data.path()).await;
        // Another full backup, whose history does not go back as far as the gap.
        let compacted = noted[7].revision;
        compact(&mut etcd, compacted).await;
        back_up(&folders, member.port, "d", &now().to_string(), &[]).await;
        let to = |moment: &Noted| moment.revision.to_string();
        let lost = file_with(&folders, noted[6].revision).await;
        let packed = folders.store.get(&lost).await.expect("a file").bytes().await;
        let mut packed = packed.expect("its bytes").to_vec();
        let middle = packed.len() / 2;
        packed[middle] ^= 1;
        folders.store.put(&lost, packed.into()).await.expect("room");
        let refused = fetched(&folders, &["--to", &to(&noted[6])]).await.expect_err("damaged");
        assert!(refused.contains("of the log"), "{refused}");
        folders.store.delete(&lost).await.expect("it goes");
        let refused = fetched(&folders, &["--to", &to(&noted[6])]).await.expect_err("a gap");
        let nearest = format!("the nearest that can be restored are {} and ", first_of(&lost) - 1);
        assert!(refused.contains(&nearest), "{refused}");
        let port = member.port.to_string();
        let job = ["backup", "--member", "127.0.0.1", "--port", &port, "--cluster", "shop/demo/u1"];
        let (time, lost) = (now().to_string(), to(&noted[6]));
        let this = ["--name", "before", "--time", &time, "--leads-to", &lost];
        let refused = folders.run("größe", &[&job, this.as_slice()].concat()).await;
        let refused = refused.expect_err("nobody is to stop for it");
        assert!(refused.contains(&format!("cannot restore {lost}")), "{refused}");
        for moment in [&noted[5], &noted[7]] {
            fetched(&folders, &["--to", &to(moment)]).await.expect("it is beside the gap");
        }
    }
}

/// The first file of the log that has a revision.
async fn file_with(folders: &Folders, revision: i64) -> Path {
    let files = folders.store.list(None).try_collect::<Vec<_>>().await.expect("a list");
    let files = files.into_iter().map(|it| it.location);
    let mut found = files.filter(|file| file.as_ref().ends_with(".jsonl.zst"));
    let file = found.find(|file| {
        let last = file.filename().and_then(|it| it.split('-').nth(1)?.parse::<i64>().ok());
        first_of(file) <= revision && last >= Some(revision)
    });
    file.expect("a file")
}

fn first_of(file: &Path) -> i64 {
    let first = file.filename().and_then(|it| it.split('-').next()?.parse().ok());
    first.expect("a revision")
}

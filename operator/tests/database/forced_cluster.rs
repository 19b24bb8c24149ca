//! Tests that real etcd starts as a cluster of one from an edited write-ahead log, without `force-new-cluster`.

use std::{path::Path, time::Duration};

use etcd_client::{Client, GetOptions, MemberAddOptions};
use operator::{agent::read_consistent_index, database::force_new_cluster};
use tokio::time::{sleep, timeout};

use super::member::{EtcdBinaries, EtcdProcess, free_port, installed_releases, loopback_url};

const KEYS: i64 = 20;

/// Adds a learner to the cluster of one member with the peer port `leader`, and waits until it has all keys.
async fn join_learner(
    release: &EtcdBinaries,
    data: &Path,
    (client, leader): (&mut Client, u16),
    snapshot_count: &str,
) -> (EtcdProcess, (u16, u16)) {
    let ports = (free_port(), free_port());
    let (url, options) = (loopback_url(ports.1), MemberAddOptions::new().with_is_learner());
    client.member_add([&*url], Some(options)).await.expect("a learner");
    let cluster = format!("--initial-cluster=leader={},default={url}", loopback_url(leader));
    let flags = [&cluster, "--initial-cluster-state=existing", snapshot_count];
    let learner = EtcdProcess::start_with(release, data, ports, &flags).await;
    let mut own = learner.client(None).await;
    let catch_up = async {
        while count_keys(&mut own).await < KEYS {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(60), catch_up).await.expect("the learner catches up");
    (learner, ports)
}

async fn count_keys(client: &mut Client) -> i64 {
    let options = GetOptions::new().with_all_keys().with_count_only().with_serializable();
    client.get("", Some(options)).await.expect("a read").count()
}

#[tokio::test]
async fn a_voter_or_a_learner_continues_alone_and_takes_new_members() {
    for release in installed_releases() {
        // The membership is in the log's entries, or in its last snapshot.
        for snapshot_count in ["--snapshot-count=10000", "--snapshot-count=1"] {
            let folder = tempfile::tempdir().expect("a folder");
            let [first, second] = ["first", "second"].map(|it| folder.path().join(it));
            let ports = (free_port(), free_port());
            let voter = EtcdProcess::start_with(&release, &first, ports, &[snapshot_count]).await;
            let mut client = voter.client(None).await;
            for key in 0..KEYS {
                client.put(key.to_string(), "x", None).await.expect("a write");
            }
            let (learner, learner_ports) =
                join_learner(&release, &second, (&mut client, ports.1), snapshot_count).await;
            drop((voter, learner));
            for (data, ports) in [(first, ports), (second, learner_ports)] {
                let dir = data.to_string_lossy();
                let applied = async || read_consistent_index(&dir).await.expect("a database");
                force_new_cluster(&data, applied().await).expect("a valid log");
                drop(EtcdProcess::start_with(&release, &data, ports, &[]).await);
                let alone = EtcdProcess::start_with(&release, &data, ports, &[]).await;
                let mut client = alone.client(None).await;
                client.put("later", "x", None).await.expect("a quorum");
                assert_eq!(count_keys(&mut client).await, KEYS + 1);
                let members = client.member_list().await.expect("the members");
                assert!(matches!(members.members(), [only] if !only.is_learner()), "{members:?}");
                let new = data.with_extension("new");
                join_learner(&release, &new, (&mut client, ports.1), snapshot_count).await;
                // A defragmentation commits the database's last batch.
                client.defragment().await.expect("a defragmentation");
                drop(alone);
                assert!((KEYS as u64..100).contains(&applied().await));
            }
        }
    }
}

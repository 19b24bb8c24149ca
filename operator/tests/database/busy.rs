//! Tests continuous backup of a real etcd that advances so fast that every full backup is stale when it completes.

use std::time::Duration;

use etcd_client::Client;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::ObjectStoreExt;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::{
    followed::{Follower, stored},
    load::{compact, revision},
    member::{Member, free_port, releases},
    stores::{Folders, back_up},
};

async fn put_many(client: &Client, count: usize) {
    let put = async |_| client.kv_client().put("k", "v", None).await.map(drop);
    let puts = stream::iter(0..count).map(put).buffer_unordered(128);
    puts.try_collect::<()>().await.expect("written");
}

async fn is_ready(port: u16) -> bool {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.expect("the agent listens");
    let request = b"GET /readyz HTTP/1.1\r\nHost: agent\r\nConnection: close\r\n\r\n";
    stream.write_all(request).await.expect("sent");
    let mut status = [0; 12];
    stream.read_exact(&mut status).await.expect("a response");
    status.ends_with(b"200")
}

/// Asserts that the log becomes restorable although `outrun` advances etcd between each backup's snapshot and the end
/// of its upload.
async fn converges(cause: &str, outrun: impl AsyncFn(&mut Client)) {
    let Some(release) = releases().into_iter().next() else { return };
    let data = tempfile::tempdir().expect("a folder");
    let member = Member::start(&release, data.path(), free_port(), free_port()).await;
    let (mut client, folders) = (member.client(None).await, Folders::new());
    back_up(&folders, member.port, "first", "2026-12-20T06:00:00Z", &[]).await;
    outrun(&mut client).await;
    let request = Follower::start(&folders, member.port).words().await.expect_err("outrun");
    assert!(request.starts_with("a full backup is needed") && request.contains(cause), "{request}");

    let port = free_port();
    let address: &str = format!("127.0.0.1:{port}").leak();
    let restarted =
        Follower::start_with(&folders, member.port, vec!["--http-address", address].leak());
    put_many(&client, 10).await;
    stored(&folders, revision(&mut client).await).await;
    let uploading = Folders::new();
    back_up(&uploading, member.port, "second", "2026-12-20T07:00:00Z", &[]).await;
    outrun(&mut client).await;
    let last = revision(&mut client).await;
    stored(&folders, last).await;
    assert!(!is_ready(port).await, "the log cannot be restored yet");
    let refused = folders.fetch("größe", &[]).await.expect_err("a gap");
    assert!(refused.contains("accept the loss"), "{refused}");

    let files: Vec<_> = uploading.store.list(None).try_collect().await.expect("a list");
    for file in files.into_iter().map(|it| it.location) {
        let bytes = uploading.store.get(&file).await.expect("a file").bytes().await;
        folders.store.put(&file, bytes.expect("its bytes").into()).await.expect("room");
    }
    let ready = async {
        while !is_ready(port).await {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), ready).await.expect("it becomes ready");
    restarted.end().await.expect("a clean exit");
    let fetch = ["fetch", "--version", "3.6.0", "--data-dir", "new", "--cluster", "shop/demo"];
    let restored = folders.run("größe", &fetch).await.expect("the latest state");
    assert_eq!(restored["reached"]["revision"], last);
}

#[tokio::test]
async fn the_log_converges_with_over_20_000_revisions_during_each_backup() {
    converges("the cluster is at", async |client| put_many(client, 20_001).await).await;
}

#[tokio::test]
async fn the_log_converges_with_a_compaction_during_each_backup() {
    converges("history is compacted", async |client| {
        put_many(client, 10).await;
        let now = revision(client).await;
        // A running agent has received these writes long before a periodic compaction removes them.
        tokio::time::sleep(Duration::from_millis(500)).await;
        compact(client, now).await;
    })
    .await;
}

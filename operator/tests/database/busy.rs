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
    member::{EtcdProcess, free_port, installed_releases},
    stores::{AgentFixture, back_up},
};
use crate::{
    archiver::{LogArchiver, wait_until_archived},
    workload::{compact, current_revision},
};

async fn put_many(client: &Client, count: usize) {
    let put = async |_| client.kv_client().put("k", "v", None).await.map(drop);
    let puts = stream::iter(0..count).map(put).buffer_unordered(128);
    puts.try_collect::<()>().await.expect("written");
}

async fn is_agent_ready(port: u16) -> bool {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.expect("the agent listens");
    let request = b"GET /readyz HTTP/1.1\r\nHost: agent\r\nConnection: close\r\n\r\n";
    stream.write_all(request).await.expect("sent");
    let mut status = [0; 12];
    stream.read_exact(&mut status).await.expect("a response");
    status.ends_with(b"200")
}

/// Asserts that the log becomes restorable although `outrun` advances etcd between each backup's snapshot and the end
/// of its upload.
async fn assert_log_converges(cause: &str, outrun: impl AsyncFn(&mut Client)) {
    let Some(release) = installed_releases().into_iter().next() else { return };
    let data = tempfile::tempdir().expect("a folder");
    let member = EtcdProcess::start(&release, data.path(), free_port(), free_port()).await;
    let (mut client, folders) = (member.client(None).await, AgentFixture::new());
    back_up(&folders, member.port, "first", "2026-12-20T06:00:00Z", &[]).await;
    outrun(&mut client).await;
    let request =
        LogArchiver::start(&folders, member.port).wait_for_exit().await.expect_err("outrun");
    assert!(request.contains("a full backup is needed") && request.contains(cause), "{request}");

    let port = free_port();
    let address: &str = format!("127.0.0.1:{port}").leak();
    let restarted =
        LogArchiver::start_with_args(&folders, member.port, vec!["--http-address", address].leak());
    put_many(&client, 10).await;
    wait_until_archived(&folders, current_revision(&mut client).await).await;
    let uploading = AgentFixture::new();
    back_up(&uploading, member.port, "second", "2026-12-20T07:00:00Z", &[]).await;
    outrun(&mut client).await;
    let last = current_revision(&mut client).await;
    wait_until_archived(&folders, last).await;
    assert!(!is_agent_ready(port).await, "the log cannot be restored yet");
    let refused = folders.fetch_backup("größe", &[]).await.expect_err("a gap");
    assert!(refused.contains("accept the loss"), "{refused}");

    let files: Vec<_> = uploading.store.list(None).try_collect().await.expect("a list");
    for file in files.into_iter().map(|it| it.location) {
        let bytes = uploading.store.get(&file).await.expect("a file").bytes().await;
        folders.store.put(&file, bytes.expect("its bytes").into()).await.expect("room");
    }
    let ready = async {
        while !is_agent_ready(port).await {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), ready).await.expect("it becomes ready");
    restarted.stop().await.expect("a clean exit");
    let fetch = ["fetch", "--version", "3.6.0", "--data-dir", "new", "--cluster", "shop/demo"];
    let restored = folders.run_agent("größe", &fetch).await.expect("the latest state");
    assert_eq!(restored["reached"]["revision"], last);
}

#[tokio::test]
async fn the_log_converges_with_over_20_000_revisions_during_each_backup() {
    assert_log_converges("too far behind the cluster's revision", async |client| {
        put_many(client, 20_001).await
    })
    .await;
}

#[tokio::test]
async fn the_log_converges_with_a_compaction_during_each_backup() {
    assert_log_converges("etcd has compacted its history", async |client| {
        put_many(client, 10).await;
        let now = current_revision(client).await;
        // A running agent has received these writes long before a periodic compaction removes them.
        tokio::time::sleep(Duration::from_millis(500)).await;
        compact(client, now).await;
    })
    .await;
}

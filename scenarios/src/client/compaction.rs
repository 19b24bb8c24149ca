//! Deletes the keys that clients have finished using and compacts etcd, as applications do.

use std::{sync::Arc, time::Duration};

use chaos::{
    traffic::{Connection, Connector, key_prefix},
    world::WorldResult,
};
use etcd_client::{Client, CompactionOptions, DeleteOptions, Error};
use tokio::{sync::oneshot, time::sleep};

use super::User;

const KEY_READ_FOR_REVISION: &str = "scenarios/compact";

impl User {
    pub(crate) async fn delete_test_client_keys(&self, history: u32) -> WorldResult {
        let all = DeleteOptions::new().with_prefix();
        let keys = key_prefix(history);
        let delete = async |mut client: Client| client.delete(keys, Some(all)).await.map(drop);
        self.send_etcd_request_with_timeout(delete).await
    }

    pub(crate) async fn compact_etcd(&self) -> WorldResult {
        self.send_etcd_request_with_timeout(async |mut client: Client| {
            let now = client.get(KEY_READ_FOR_REVISION, None).await?;
            let revision = now.header().map_or(0, |header| header.revision());
            compact_unless_compacted(&mut client, revision, None).await
        })
        .await
    }

    /// Starts a client that compacts etcd until the run ends. It replaces an earlier one.
    pub(crate) fn start_compacting_client(&self, interval: Duration) {
        let (stop, stopped) = oneshot::channel();
        *self.compacting_client.lock() = Some(stop);
        let endpoint = self.endpoint.clone();
        self.world.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                _ = stopped => {}
                () = compact_periodically(endpoint, interval) => {}
            }
        }));
    }
}

pub(super) async fn compact_unless_compacted(
    client: &mut Client,
    revision: i64,
    options: Option<CompactionOptions>,
) -> Result<(), Error> {
    match client.compact(revision, options).await {
        Err(Error::GRpcStatus(status)) if status.message().contains("compacted") => Ok(()),
        other => other.map(drop),
    }
}

/// Keeps one `interval` of history, as kube-apiserver does.
async fn compact_periodically(endpoint: Arc<dyn Connector>, interval: Duration) {
    let (mut connection, mut previous) = (Connection::new(0), None);
    loop {
        let compact = async move |client: &mut Client| {
            if let Some(revision) = previous {
                // This fails if nothing was written since the last compaction, or after a restore.
                let _ = client.compact(revision, None).await;
            }
            client.get(KEY_READ_FOR_REVISION, None).await
        };
        let now = connection.send_request(&*endpoint, compact).await;
        previous = now.ok().and_then(|it| Some(it.header()?.revision()));
        sleep(interval).await;
    }
}

//! Fills the etcd database with filler data, and deletes that data again.
//!
//! Filler keys are separate from the test clients' keys. A simulated database only reports a larger size; a real one is
//! actually written to. If etcd's quota is reached first, filling stops without an error.

use std::time::Duration;

use chaos::world::{NAMESPACE, WorldOperationError, WorldResult};
use etcd_client::{Client, CompactionOptions, DeleteOptions, Error};
use tokio::time::{Instant, sleep};

use super::{
    User, UserResult, compaction::compact_unless_compacted, etcd_requests::NO_SPACE_ERROR,
};

/// The value size of each put: 1 MiB, which is below etcd's request limit of 1.5 MiB.
const FILLER_VALUE_BYTES: usize = 1 << 20;
const FILLER_KEY_PREFIX: &str = "scenarios/filling/";
/// How long to wait for restarting members to accept writes.
const MEMBER_WRITABLE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl User {
    pub(crate) async fn fill_database(&self, cluster: &str, mebibytes: u32) -> WorldResult {
        let bytes = u64::from(mebibytes) << 20;
        if self.try_inflate_simulated_database(cluster, bytes).await? {
            return Ok(());
        }
        // Each watcher would receive all of the data.
        self.member_connections.suspend_watchers();
        for number in 0..mebibytes {
            let key = format!("{FILLER_KEY_PREFIX}{number}");
            let has_space = self.retry_etcd_request(async |client| put_filler(client, &key).await);
            if !has_space.await? {
                break;
            }
        }
        Ok(())
    }

    pub(crate) async fn delete_filler_data(&self, cluster: &str) -> WorldResult {
        if self.try_inflate_simulated_database(cluster, 0).await? {
            return Ok(());
        }
        self.retry_etcd_request(delete_and_compact).await
    }

    /// Makes the simulated database look `bytes` larger, without real writes. Pass 0 to undo this. Retries while no
    /// member accepts writes, such as during restarts. Returns `false` and does nothing if etcd is real.
    async fn try_inflate_simulated_database(&self, cluster: &str, bytes: u64) -> UserResult<bool> {
        let Some(simulated) = self.world.pods() else { return Ok(false) };
        let grow = |pod: &str| simulated.runtime.grow_database(NAMESPACE, pod, bytes);
        let started = Instant::now();
        loop {
            let (_, pods) = self.read_cluster_and_pods(cluster).await?;
            if pods.iter().any(|(pod, _)| grow(&pod.name)) {
                return Ok(true);
            }
            if started.elapsed() >= MEMBER_WRITABLE_TIMEOUT {
                let why = "no member accepts writes. To wait for the cluster, add `expect N \
                    members` to the scenario before this action";
                return Err(WorldOperationError::Etcd(why.to_owned()));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns `false` if the database is full.
async fn put_filler(client: &mut Client, key: &str) -> Result<bool, Error> {
    match client.put(key, vec![b'.'; FILLER_VALUE_BYTES], None).await {
        Err(error) if error.to_string().contains(NO_SPACE_ERROR) => Ok(false),
        result => result.map(|_| true),
    }
}

async fn delete_and_compact(client: &mut Client) -> Result<(), Error> {
    let all = DeleteOptions::new().with_prefix();
    let deleted = client.delete(FILLER_KEY_PREFIX, Some(all)).await?;
    let revision = deleted.header().map_or(0, |header| header.revision());
    compact_unless_compacted(client, revision, Some(CompactionOptions::new().with_physical())).await
}

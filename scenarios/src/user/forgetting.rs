//! Deletes the keys of earlier client histories and compacts etcd, as applications do. Keys in current use are not
//! touched.

use std::time::Duration;

use chaos::traffic::{Door as _, keys_begin_with};
use etcd_client::{Client, DeleteOptions, Error};

use super::User;
use crate::world::WorldFailed;

/// The timeout for a deletion or compaction.
const DEADLINE: Duration = Duration::from_secs(10);
/// Part of etcd's error text when the revision is already compacted.
const COMPACTED: &str = "compacted";

impl User {
    pub(crate) async fn forget(&self, history: u32) -> Result<(), WorldFailed> {
        let all = DeleteOptions::new().with_prefix();
        let keys = keys_begin_with(history);
        let delete = async |mut client: Client| client.delete(keys, Some(all)).await.map(drop);
        self.within_deadline(delete).await
    }

    pub(crate) async fn compact(&self) -> Result<(), WorldFailed> {
        self.within_deadline(async |mut client: Client| {
            let now = client.get("scenarios/compact", None).await?;
            let revision = now.header().map_or(0, |header| header.revision());
            match client.compact(revision, None).await {
                Err(Error::GRpcStatus(status)) if status.message().contains(COMPACTED) => Ok(()),
                other => other.map(drop),
            }
        })
        .await
    }

    async fn within_deadline(
        &self,
        ask: impl AsyncFnOnce(Client) -> Result<(), Error>,
    ) -> Result<(), WorldFailed> {
        let refused = |why: String| WorldFailed::Etcd(why);
        let client = self.endpoint.open(0).await.map_err(refused)?;
        let asked = tokio::time::timeout(DEADLINE, ask(client)).await;
        let asked = asked.map_err(|_| refused("the request timed out".to_owned()))?;
        asked.map_err(|error| refused(error.to_string()))
    }
}

//! Deletes the keys of earlier client histories and compacts etcd, as applications do. Keys in current use are not
//! touched.

use std::time::Duration;

use chaos::{
    traffic::{Connector as _, key_prefix},
    world::WorldOperationError,
};
use etcd_client::{Client, DeleteOptions, Error};

use super::User;

/// The timeout for a deletion or compaction.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Part of etcd's error text when the revision is already compacted.
const COMPACTED_ERROR: &str = "compacted";

impl User {
    pub(crate) async fn delete_history_keys(
        &self,
        history: u32,
    ) -> Result<(), WorldOperationError> {
        let all = DeleteOptions::new().with_prefix();
        let keys = key_prefix(history);
        let delete = async |mut client: Client| client.delete(keys, Some(all)).await.map(drop);
        self.request_with_timeout(delete).await
    }

    pub(crate) async fn compact(&self) -> Result<(), WorldOperationError> {
        self.request_with_timeout(async |mut client: Client| {
            let now = client.get("scenarios/compact", None).await?;
            let revision = now.header().map_or(0, |header| header.revision());
            match client.compact(revision, None).await {
                Err(Error::GRpcStatus(status)) if status.message().contains(COMPACTED_ERROR) => {
                    Ok(())
                }
                other => other.map(drop),
            }
        })
        .await
    }

    async fn request_with_timeout(
        &self,
        ask: impl AsyncFnOnce(Client) -> Result<(), Error>,
    ) -> Result<(), WorldOperationError> {
        let refused = |why: String| WorldOperationError::Etcd(why);
        let client = self.endpoint.open(0).await.map_err(refused)?;
        let asked = tokio::time::timeout(REQUEST_TIMEOUT, ask(client)).await;
        let asked = asked.map_err(|_| refused("the request timed out".to_owned()))?;
        asked.map_err(|error| refused(error.to_string()))
    }
}

//! Deletes the keys that clients have finished using and compacts etcd, as applications do.

use std::time::Duration;

use chaos::{
    traffic::{Connector as _, key_prefix},
    world::{WorldOperationError, WorldResult},
};
use etcd_client::{Client, DeleteOptions, Error};

use super::User;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

impl User {
    pub(crate) async fn delete_test_client_keys(&self, history: u32) -> WorldResult {
        let all = DeleteOptions::new().with_prefix();
        let keys = key_prefix(history);
        let delete = async |mut client: Client| client.delete(keys, Some(all)).await.map(drop);
        self.send_etcd_request_with_timeout(delete).await
    }

    pub(crate) async fn compact_etcd(&self) -> WorldResult {
        self.send_etcd_request_with_timeout(async |mut client: Client| {
            let now = client.get("scenarios/compact", None).await?;
            let revision = now.header().map_or(0, |header| header.revision());
            match client.compact(revision, None).await {
                Err(Error::GRpcStatus(status)) if status.message().contains("compacted") => Ok(()),
                other => other.map(drop),
            }
        })
        .await
    }

    async fn send_etcd_request_with_timeout(
        &self,
        request: impl AsyncFnOnce(Client) -> Result<(), Error>,
    ) -> WorldResult {
        let failed = WorldOperationError::etcd_request_failed;
        let client = self.endpoint.open(0).await.map_err(failed)?;
        let result = tokio::time::timeout(REQUEST_TIMEOUT, request(client)).await;
        let result = result.map_err(|_| failed("the request timed out".to_owned()))?;
        result.map_err(|error| failed(error.to_string()))
    }
}

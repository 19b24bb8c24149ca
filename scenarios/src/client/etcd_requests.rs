//! Sends the user's own etcd requests, which are not part of the test clients' history.

use std::time::Duration;

use chaos::{
    traffic::Connector as _,
    world::{WorldOperationError, WorldResult},
};
use etcd_client::{Client, Error};
use tokio::time::{Instant, sleep, timeout};

use super::{User, UserResult};

pub(super) const NO_SPACE_ERROR: &str = "database space exceeded";

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an etcd request is retried, since the cluster may briefly have no leader.
const ETCD_RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const ETCD_REQUEST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

impl User {
    /// Runs `request` on a new etcd client, retrying until it succeeds or `ETCD_RETRY_TIMEOUT` passes.
    pub(super) async fn retry_etcd_request<T>(
        &self,
        request: impl AsyncFn(&mut Client) -> Result<T, Error>,
    ) -> UserResult<T> {
        let started = Instant::now();
        loop {
            let attempt = async {
                let mut client = self.endpoint.open(0).await?;
                request(&mut client).await.map_err(|error| error.to_string())
            };
            let why = match timeout(ETCD_REQUEST_ATTEMPT_TIMEOUT, attempt).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(why)) => why,
                Err(_) => format!("no response within {ETCD_REQUEST_ATTEMPT_TIMEOUT:?}"),
            };
            if started.elapsed() >= ETCD_RETRY_TIMEOUT {
                let is_full = why.contains(NO_SPACE_ERROR);
                *self.has_met_full_database.lock() = is_full;
                let why = if is_full { "the database has reached its quota" } else { &why };
                return Err(WorldOperationError::etcd_request_failed(why));
            }
            sleep(Duration::from_millis(250)).await;
            // The endpoint may have changed, for example to TLS.
            self.refresh_etcd_client_endpoint().await?;
        }
    }

    /// Runs `request` once, on a new etcd client.
    pub(super) async fn send_etcd_request_with_timeout(
        &self,
        request: impl AsyncFnOnce(Client) -> Result<(), Error>,
    ) -> WorldResult {
        let failed = WorldOperationError::etcd_request_failed;
        let client = self.endpoint.open(0).await.map_err(failed)?;
        let result = timeout(REQUEST_TIMEOUT, request(client)).await;
        let result = result.map_err(|_| failed("the request timed out".to_owned()))?;
        result.map_err(|error| failed(error.to_string()))
    }
}

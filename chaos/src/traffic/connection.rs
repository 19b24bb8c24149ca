//! A client's etcd connection, with a timeout on every request. It reconnects after any failure.

use std::time::Duration;

use etcd_client::{Client, Error};
use tokio::time::timeout;

use super::Connector;

/// The timeout of one operation. Longer than an election, shorter than etcd's own 7 s request timeout.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(200);

/// An etcd client connection that is opened on demand.
pub struct Connection {
    owner: u32,
    client: Option<Client>,
    /// The [`Connector::generation`] in which `client` was opened.
    generation: u64,
}

impl Connection {
    /// Creates an unopened connection for client number `owner`.
    #[must_use]
    pub fn new(owner: u32) -> Self {
        Self { owner, client: None, generation: 0 }
    }

    /// Opens the connection if there is none.
    ///
    /// # Errors
    /// When the cluster cannot be reached in time.
    pub async fn ensure_connected(&mut self, connector: &dyn Connector) -> Result<(), Error> {
        let generation = connector.generation();
        if std::mem::replace(&mut self.generation, generation) != generation {
            self.client = None;
        }
        if self.client.is_none() {
            let opened = timeout(REQUEST_TIMEOUT, connector.open(self.owner)).await;
            let opened =
                opened.map_err(|_| request_timeout_error("the connection did not open"))?;
            self.client = Some(opened.map_err(Error::EndpointError)?);
        }
        Ok(())
    }

    /// Sends one request, connecting first if necessary.
    ///
    /// # Errors
    /// Fails if connecting fails, the request times out, or etcd returns an error. The connection is then dropped. The
    /// request may still have taken effect.
    pub async fn send_request<T>(
        &mut self,
        connector: &dyn Connector,
        request: impl AsyncFnOnce(&mut Client) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.ensure_connected(connector).await?;
        let Some(mut client) = self.client.take() else {
            return Err(request_timeout_error("the connection did not open"));
        };
        let answer = timeout(REQUEST_TIMEOUT, request(&mut client)).await;
        let answer = answer.map_err(|_| request_timeout_error("no response arrived"))??;
        self.client = Some(client);
        Ok(answer)
    }
}

fn request_timeout_error(failure_text: &str) -> Error {
    Error::EndpointError(format!("{failure_text} within {} s", REQUEST_TIMEOUT.as_secs()))
}

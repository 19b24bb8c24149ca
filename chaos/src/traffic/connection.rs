//! A client's etcd connection, with a timeout on every request.
//!
//! A persistent connection behaves like etcd's clients: it stays with its member until the transport fails or the
//! dialer's keepalive expires. The harness's own checks reconnect after any failure, to find a member that answers.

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
    is_persistent: bool,
}

impl Connection {
    /// Creates an unopened connection for client number `owner`.
    #[must_use]
    pub fn new(owner: u32) -> Self {
        Self { owner, client: None, generation: 0, is_persistent: false }
    }

    /// Like [`Self::new`], but the connection outlasts timeouts and etcd's errors.
    pub(super) fn persistent(owner: u32) -> Self {
        Self { is_persistent: true, ..Self::new(owner) }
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
    /// Fails if connecting fails, the request times out, or etcd returns an error. The request may
    /// still have taken effect.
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
        let is_persistent = self.is_persistent && !connector.has_fallback_endpoint();
        let is_kept = match &answer {
            Ok(Ok(_)) => true,
            Ok(Err(Error::GRpcStatus(status))) => {
                is_persistent && can_keep_connection_after(status.message())
            }
            Ok(Err(_)) => false,
            Err(_) => is_persistent,
        };
        self.client = is_kept.then_some(client);
        answer.map_err(|_| request_timeout_error("no response arrived"))?
    }
}

/// Whether `message` is an error from etcd itself that needs no new login. These clients log in only when they connect.
fn can_keep_connection_after(message: &str) -> bool {
    let needs_login = ["auth", "user name", "permission"].iter().any(|it| message.contains(*it));
    message.starts_with("etcdserver: ") && !needs_login
}

fn request_timeout_error(failure_text: &str) -> Error {
    Error::EndpointError(format!("{failure_text} within {} s", REQUEST_TIMEOUT.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::can_keep_connection_after;

    #[test]
    fn only_a_failed_transport_or_login_ends_a_persistent_connection() {
        assert!(can_keep_connection_after("etcdserver: leader changed"));
        assert!(!can_keep_connection_after("etcdserver: invalid auth token"));
        assert!(!can_keep_connection_after("transport error"));
    }
}

//! Blocks writes once the leader election Lease has expired.
//!
//! The expiry is checked on every write, against this process's monotonic clock. A timer would not be enough: a process
//! that resumes after SIGSTOP or a machine suspend may write before its timers fire.

use http::{Method, Request};
use kube::{Client, client::Body};
use tokio::{sync::watch, time::Instant};

/// Checks whether this operator still holds the leader election Lease.
#[derive(Clone)]
pub(crate) struct LeaderLeaseGuard(Option<watch::Receiver<Instant>>);

/// The Lease has expired, so another operator may already be the leader.
#[derive(Debug, thiserror::Error)]
#[error("the leader election lease has expired")]
pub struct NotLeading;

impl LeaderLeaseGuard {
    /// Returns a guard that always passes, for use when leader election is disabled.
    pub(crate) fn disabled() -> Self {
        Self(None)
    }

    pub(crate) fn from_deadline(lease_expiry: watch::Receiver<Instant>) -> Self {
        Self(Some(lease_expiry))
    }

    pub(crate) fn ensure_lease_held(&self) -> Result<(), NotLeading> {
        let holds = self.0.as_ref().is_none_or(|until| Instant::now() < *until.borrow());
        holds.then_some(()).ok_or(NotLeading)
    }

    /// Wraps `client` so that all requests except GET fail once the Lease has expired.
    pub(crate) fn wrap_client(&self, client: &Client) -> Client {
        if self.0.is_none() {
            return client.clone();
        }
        let (guard, inner) = (self.clone(), client.clone());
        let guarded = move |request: Request<Body>| {
            let (guard, inner) = (guard.clone(), inner.clone());
            async move {
                if request.method() != Method::GET {
                    guard.ensure_lease_held().map_err(|why| kube::Error::Service(why.into()))?;
                }
                inner.send(request).await
            }
        };
        Client::new(tower::service_fn(guarded), client.default_namespace())
    }
}

#[cfg(test)]
mod tests {
    use std::{convert::Infallible, time::Duration};

    use http::Response;
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::{Api, api::PostParams};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn nothing_is_written_once_the_lease_has_ended() {
        let server = tower::service_fn(async |_: Request<Body>| {
            let object = r#"{"metadata": {"name": "demo"}}"#.as_bytes().to_vec();
            Ok::<_, Infallible>(Response::new(Body::from(object)))
        });
        let (until, end) = watch::channel(Instant::now() + Duration::from_secs(5));
        let client = LeaderLeaseGuard::from_deadline(end).wrap_client(&Client::new(server, "n"));
        let objects: Api<ConfigMap> = Api::default_namespaced(client);
        let write = async || objects.create(&PostParams::default(), &ConfigMap::default()).await;
        write().await.expect("writes succeed while the lease is held");
        tokio::time::advance(Duration::from_secs(5)).await;
        let refused = write().await.expect_err("writes fail after the lease has expired");
        assert!(matches!(&refused, kube::Error::Service(why) if why.is::<NotLeading>()));
        objects.get("demo").await.expect("reads do not need the lease");
        until.send_replace(Instant::now() + Duration::from_secs(5));
        write().await.expect("writes succeed after a renewal");
    }
}

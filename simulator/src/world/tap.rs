//! Adds call counting and interception to existing Kubernetes and etcd clients.
//!
//! The wrapped client keeps its own connections, credentials and limits.

use std::sync::Arc;

use etcd_client::{Channel, Client, Error};
use tower::{BoxError, ServiceBuilder, service_fn, util::BoxCloneSyncService};

use super::{
    calls::Counter,
    ruling::{Side, Wire},
    wire::{AnyBody, Line, WireLayer},
};

/// Counts and intercepts the Kubernetes and etcd calls of one process.
#[derive(Clone)]
pub struct Tap {
    pub(super) counter: Counter,
    pub(super) line: Line,
}

impl Tap {
    /// Creates a tap. `die` is called when the interceptor decides to kill the process.
    pub fn new(
        counter: Counter,
        wire: Arc<dyn Wire>,
        die: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let die = Arc::new(die);
        let line = Line { wire, die };
        Self { counter, line }
    }

    /// Wraps `client` so that its requests are counted and intercepted.
    #[must_use]
    pub fn kube(&self, client: &kube::Client) -> kube::Client {
        let (client, namespace) = (client.clone(), client.default_namespace().to_owned());
        let send = service_fn(move |request| {
            let client = client.clone();
            async move { client.send(request).await }
        });
        let tapped = ServiceBuilder::new()
            .layer(self.counter.kubernetes())
            .layer(WireLayer { line: Some(self.line.clone()), to: Side::Kubernetes })
            .service(send);
        kube::Client::new(tapped, namespace)
    }

    /// Creates an etcd client on `channel` whose calls are counted and intercepted.
    ///
    /// # Errors
    /// If `etcd-client` rejects the channel.
    pub async fn etcd(&self, channel: tonic::transport::Channel) -> Result<Client, Error> {
        let tapped = ServiceBuilder::new()
            .layer(self.counter.etcd())
            .map_response(|response: http::Response<AnyBody>| response.map(tonic::body::Body::new))
            .layer(WireLayer { line: Some(self.line.clone()), to: Side::Etcd })
            .map_err(BoxError::from)
            .service(channel);
        Client::from_channel(Channel::Custom(BoxCloneSyncService::new(tapped)), None).await
    }
}

//! Adds call counting and interception to existing Kubernetes and etcd clients.
//!
//! The wrapped client keeps its own connections, credentials and limits.

use std::sync::Arc;

use etcd_client::{Channel, Client, Error};
use tower::{BoxError, ServiceBuilder, service_fn, util::BoxCloneSyncService};

use super::{
    calls::CallCounter,
    intercept_layer::{AnyBody, InterceptLayer, Interception},
    interceptor::{CallDestination, Interceptor},
};

/// Counts and intercepts the Kubernetes and etcd calls of one process.
#[derive(Clone)]
pub struct ClientTap {
    pub(super) counter: CallCounter,
    pub(super) line: Interception,
}

impl ClientTap {
    /// Creates a tap. `die` is called when the interceptor decides to kill the process.
    pub fn new(
        counter: CallCounter,
        wire: Arc<dyn Interceptor>,
        die: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let die = Arc::new(die);
        let line = Interception { wire, die };
        Self { counter, line }
    }

    /// Wraps `client` so that its requests are counted and intercepted.
    #[must_use]
    pub fn wrap_kube_client(&self, client: &kube::Client) -> kube::Client {
        let (client, namespace) = (client.clone(), client.default_namespace().to_owned());
        let send = service_fn(move |request| {
            let client = client.clone();
            async move { client.send(request).await }
        });
        let tapped = ServiceBuilder::new()
            .layer(self.counter.kubernetes_layer())
            .layer(InterceptLayer {
                line: Some(self.line.clone()),
                to: CallDestination::Kubernetes,
            })
            .service(send);
        kube::Client::new(tapped, namespace)
    }

    /// Creates an etcd client on `channel` whose calls are counted and intercepted.
    ///
    /// # Errors
    /// If `etcd-client` rejects the channel.
    pub async fn wrap_etcd_channel(
        &self,
        channel: tonic::transport::Channel,
    ) -> Result<Client, Error> {
        let tapped = ServiceBuilder::new()
            .layer(self.counter.etcd_layer())
            .map_response(|response: http::Response<AnyBody>| response.map(tonic::body::Body::new))
            .layer(InterceptLayer { line: Some(self.line.clone()), to: CallDestination::Etcd })
            .map_err(BoxError::from)
            .service(channel);
        Client::from_channel(Channel::Custom(BoxCloneSyncService::new(tapped)), None).await
    }
}

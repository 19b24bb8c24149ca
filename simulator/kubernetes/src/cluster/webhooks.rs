//! Connects a cluster to webhooks that run in the test's own process.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Body;
use parking_lot::Mutex;
use tower::{BoxError, Service, ServiceExt};

use super::Cluster;
use crate::api::webhooks::collect_reply;

impl Cluster {
    /// Sends the admission and conversion reviews for the Service `namespace/name` to `webhook`, such as an axum
    /// `Router`. The calls need no socket, certificate or Service object, and work with a paused clock.
    ///
    /// Webhook configurations and CRDs still decide which requests the webhook sees, and on which path.
    pub fn register_webhook_service<S, B>(&self, namespace: &str, name: &str, webhook: S)
    where
        S: Service<Request<Full<Bytes>>, Response = Response<B>> + Clone + Send + 'static,
        S::Error: Into<BoxError>,
        S::Future: Send,
        B: Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
    {
        let webhook = Mutex::new(webhook);
        let handler = move |request| {
            let reply = webhook.lock().clone().oneshot(request).map(|it| it.map_err(Into::into));
            async move { collect_reply(reply.await?).await }.boxed()
        };
        self.server.api.lock().set_webhook_handler(namespace, name, Arc::new(handler));
    }
}

//! Builds the operator's Kubernetes client and its middleware stack.
//!
//! Production and simulation both build their client here, so they use the same layers in the same order.

use http::{Request, Response};
use kube::{
    Client, Config,
    client::{Body, ClientBuilder},
};
use tower::{BoxError, Service, util::MapResponseLayer};

use super::server_clock::ServerClock;
use crate::{
    k8s::{concurrency_limit::ConcurrencyLimitLayer, timeout::RequestTimeoutLayer},
    metrics::Metrics,
};

/// Disables kube's automatic retries of 429, 503 and 504. The operator must see these responses, such as a 429 for an
/// eviction that a PodDisruptionBudget blocks.
#[must_use]
pub fn disable_retries(mut config: Config) -> Config {
    config.default_retry = false;
    config
}

/// Builds the Kubernetes client with the metrics, server clock, concurrency limit and timeout layers.
pub fn build_client<S, B>(
    builder: ClientBuilder<S>,
    metrics: &Metrics,
    clock: &ServerClock,
) -> Client
where
    S: Service<Request<Body>, Response = Response<B>> + Send + 'static,
    S::Error: Into<BoxError>,
    S::Future: Send + 'static,
    B: hyper::body::Body<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    builder
        .with_layer(&metrics.request_counter_layer())
        .with_layer(&server_clock_layer(clock))
        .with_layer(&ConcurrencyLimitLayer::default())
        .with_layer(&RequestTimeoutLayer)
        .build()
}

/// Returns a layer that updates `clock` from every API server response.
pub fn server_clock_layer<B>(
    clock: &ServerClock,
) -> MapResponseLayer<impl Fn(Response<B>) -> Response<B> + Clone + use<B>> {
    let clock = clock.clone();
    MapResponseLayer::new(move |response| clock.sync_from_response(response))
}

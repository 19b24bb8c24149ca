//! Tower layer that counts API server requests by method and status code. A request that fails without a response has
//! the code `none`.

use std::task::{Context, Poll};

use futures::{FutureExt, future::BoxFuture};
use http::{Request, Response};
use tower::{Layer, Service};

use super::{Metrics, RequestLabels};

#[derive(Clone, Debug)]
pub(crate) struct CountRequestsLayer(Metrics);

#[derive(Clone, Debug)]
pub(crate) struct CountRequestsService<S> {
    inner: S,
    metrics: Metrics,
}

impl Metrics {
    #[must_use]
    pub(crate) fn request_counter_layer(&self) -> CountRequestsLayer {
        CountRequestsLayer(self.clone())
    }
}

impl<S> Layer<S> for CountRequestsLayer {
    type Service = CountRequestsService<S>;

    fn layer(&self, inner: S) -> CountRequestsService<S> {
        CountRequestsService { inner, metrics: self.0.clone() }
    }
}

impl<S, A, B> Service<Request<A>> for CountRequestsService<S>
where
    S: Service<Request<A>, Response = Response<B>>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<A>) -> Self::Future {
        let (metrics, method) = (self.metrics.clone(), request.method().to_string());
        let response = self.inner.call(request);
        let count = move |response: &Result<Response<B>, S::Error>| {
            let code = match response {
                Ok(response) => response.status().as_str().to_owned(),
                Err(_) => "none".to_owned(),
            };
            metrics.0.requests.get_or_create(&RequestLabels { method, code }).inc();
        };
        response.inspect(count).boxed()
    }
}

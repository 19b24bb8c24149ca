//! Tower layer that limits concurrent requests to the API server.
//!
//! Without a limit, a starting operator would send requests for every cluster at once, and the client would open and
//! keep a connection for each. Time spent in the queue counts towards the request timeout.
//!
//! Invariants: watches and Lease requests bypass the limit. One namespace cannot take all permits.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll},
};

use futures::{FutureExt, future::BoxFuture};
use http::{Request, Uri};
use tokio::sync::Semaphore;
use tower::{BoxError, Layer, Service};

/// The maximum number of API requests in flight. A response takes milliseconds, so this allows thousands per second.
const MAX_CONCURRENT_REQUESTS: usize = 32;
const MAX_REQUESTS_PER_NAMESPACE: usize = MAX_CONCURRENT_REQUESTS / 2;

#[derive(Debug)]
struct RequestSemaphores {
    all: Semaphore,
    /// A semaphore for each namespace that has a request in progress. It limits that namespace's concurrent requests.
    by_namespace: Mutex<BTreeMap<String, Arc<Semaphore>>>,
}

impl RequestSemaphores {
    fn semaphore_for_namespace(&self, uri: &Uri) -> Arc<Semaphore> {
        // Any tenant can cause requests for nodes and volumes, so all those without a namespace have one share.
        let namespace =
            uri.path().split('/').skip_while(|it| *it != "namespaces").nth(1).unwrap_or_default();
        let mut known = self.by_namespace.lock().unwrap_or_else(PoisonError::into_inner);
        known.retain(|_, permits| Arc::strong_count(permits) > 1);
        let new = || Arc::new(Semaphore::new(MAX_REQUESTS_PER_NAMESPACE));
        Arc::clone(known.entry(namespace.to_owned()).or_insert_with(new))
    }
}

/// Tower layer that queues API requests while 32 others are in flight.
#[derive(Clone, Debug)]
pub(crate) struct ConcurrencyLimitLayer(Arc<RequestSemaphores>);

impl Default for ConcurrencyLimitLayer {
    fn default() -> Self {
        Self(Arc::new(RequestSemaphores {
            all: Semaphore::new(MAX_CONCURRENT_REQUESTS),
            by_namespace: Mutex::default(),
        }))
    }
}

/// Tower service that acquires a permit before it sends an API request.
#[derive(Clone, Debug)]
pub(crate) struct ConcurrencyLimit<S> {
    service: S,
    permits: Arc<RequestSemaphores>,
}

impl<S> Layer<S> for ConcurrencyLimitLayer {
    type Service = ConcurrencyLimit<S>;

    fn layer(&self, service: S) -> ConcurrencyLimit<S> {
        ConcurrencyLimit { service, permits: Arc::clone(&self.0) }
    }
}

impl<S, A> Service<Request<A>> for ConcurrencyLimit<S>
where
    S: Service<Request<A>>,
    S::Error: Into<BoxError>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<S::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.service.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<A>) -> Self::Future {
        let waits = !is_watch(request.uri()) && !is_lease_request(request.uri());
        let permits = waits.then(|| Arc::clone(&self.permits));
        let share = permits.as_ref().map(|it| it.semaphore_for_namespace(request.uri()));
        // The request is not sent until its future is polled.
        let response = self.service.call(request);
        let limited = async move {
            let mut held = Vec::new();
            for semaphore in share.as_deref().into_iter().chain(permits.as_ref().map(|it| &it.all))
            {
                held.push(semaphore.acquire().await?);
            }
            response.await.map_err(Into::into)
        };
        limited.boxed()
    }
}

pub(super) fn is_watch(uri: &Uri) -> bool {
    let mut options = uri.query().into_iter().flat_map(|query| query.split('&'));
    options.any(|option| option == "watch=true" || option == "watch=1")
}

fn is_lease_request(uri: &Uri) -> bool {
    uri.path().starts_with("/apis/coordination.k8s.io/")
}

#[cfg(test)]
mod tests {
    use std::{
        convert::Infallible,
        sync::atomic::{AtomicUsize, Ordering::SeqCst},
        time::Duration,
    };

    use futures::future::join_all;
    use tokio::time::{sleep, timeout};
    use tower::{ServiceExt, service_fn};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_are_limited_except_for_leases() {
        let (in_flight, peak) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let counters: &'static _ = Box::leak(Box::new((in_flight, peak)));
        let server = service_fn(move |_: Request<()>| async move {
            let now = counters.0.fetch_add(1, SeqCst) + 1;
            counters.1.fetch_max(now, SeqCst);
            sleep(Duration::from_secs(1)).await;
            counters.0.fetch_sub(1, SeqCst);
            Ok::<_, Infallible>(())
        });
        let service = ConcurrencyLimitLayer::default().layer(server);
        let send = |uri: &'static str| {
            let request = Request::get(uri).body(()).expect("a request");
            service.clone().oneshot(request)
        };
        let uris = ["/api/v1/namespaces/a/pods", "/api/v1/namespaces/b/pods", "/api/v1/nodes"];
        let requests = uris.into_iter().cycle().take(3 * MAX_CONCURRENT_REQUESTS).map(send);
        let all = tokio::spawn(join_all(requests));
        tokio::task::yield_now().await;
        let lease = send("/apis/coordination.k8s.io/v1/namespaces/default/leases/etcd-operator");
        let renewed = timeout(Duration::from_millis(1500), lease).await;
        assert!(renewed.is_ok_and(|response| response.is_ok()), "the Lease request was queued");
        assert!(all.await.expect("answers").iter().all(Result::is_ok));
        let peak = counters.1.load(SeqCst);
        assert_eq!(peak, MAX_CONCURRENT_REQUESTS + 1, "the limit plus the Lease");
    }

    #[tokio::test(start_paused = true)]
    async fn neither_a_busy_namespace_nor_requests_for_nodes_delay_another_namespace() {
        let server = service_fn(|_: Request<()>| async {
            sleep(Duration::from_secs(1)).await;
            Ok::<_, Infallible>(())
        });
        let service = ConcurrencyLimitLayer::default().layer(server);
        let send = |path: &str| {
            let request = Request::get(format!("/api/v1/{path}")).body(());
            service.clone().oneshot(request.expect("a request"))
        };
        for busy in ["namespaces/busy/pods", "nodes"] {
            let requests = tokio::spawn(join_all((0..200).map(|_| send(busy))));
            sleep(Duration::from_millis(1)).await;
            let quiet = timeout(Duration::from_millis(1100), send("namespaces/quiet/pods"));
            assert!(quiet.await.is_ok(), "{busy}");
            requests.await.expect("responses");
        }
    }
}

//! Tower layer that puts a timeout on every request to the API server.
//!
//! Invariants: a request ends within [`REQUEST_TIMEOUT`], or [`ADMISSION_TIMEOUT`] if it goes through admission. This
//! holds even on a dead connection, which TCP gives up only after 15 minutes.
//!
//! These timeouts apply only until the response headers arrive. So they do not end a watch, whose headers are sent
//! before any event (`HandleHTTP` in apiserver's `handlers/watch.go`). For response bodies, see `with_body_timeouts`.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use http::{Method, Request, Response, Uri};
use hyper::body::{Body, Frame};
use kube::Client;
use tokio::time::{Sleep, sleep, timeout};
use tower::{BoxError, Layer, Service};

use super::concurrency_limit::is_watch;

/// Timeout for API reads, status writes and events. Even a busy API server responds within this time.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for writes that pass through admission webhooks. The API server waits for a webhook 10 s by default and 30 s
/// at most (Kubernetes documentation, "Dynamic Admission Control", timeouts). The waits add up when webhooks run in
/// sequence. So this timeout covers one unresponsive webhook at the maximum, or three at the default.
pub(crate) const ADMISSION_TIMEOUT: Duration = Duration::from_secs(35);

/// The API server did not respond within [`REQUEST_TIMEOUT`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the API server gave no answer within {REQUEST_TIMEOUT:?}")]
pub(crate) struct RequestTimedOut;

/// The API server did not confirm a write within [`ADMISSION_TIMEOUT`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the API server gave no answer within {ADMISSION_TIMEOUT:?}. The API server may be waiting \
     for an unavailable admission webhook"
)]
pub(crate) struct WriteTimedOut;

#[derive(Clone, Copy, Debug, Default)]
pub struct RequestTimeoutLayer;

#[derive(Clone, Debug)]
pub struct RequestTimeoutService<S>(S);

impl<S> Layer<S> for RequestTimeoutLayer {
    type Service = RequestTimeoutService<S>;

    fn layer(&self, inner: S) -> RequestTimeoutService<S> {
        RequestTimeoutService(inner)
    }
}

impl<S, A, B> Service<Request<A>> for RequestTimeoutService<S>
where
    S: Service<Request<A>, Response = Response<B>>,
    S::Error: Into<BoxError>,
    S::Future: Send + 'static,
    B: 'static,
{
    type Response = Response<B>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<B>, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<A>) -> Self::Future {
        let is_admitted = is_subject_to_admission(request.method(), request.uri());
        let response = self.0.call(request);
        let bounded = async move {
            let time = if is_admitted { ADMISSION_TIMEOUT } else { REQUEST_TIMEOUT };
            match timeout(time, response).await {
                Ok(response) => response.map_err(Into::into),
                Err(_) if is_admitted => Err(WriteTimedOut.into()),
                Err(_) => Err(RequestTimedOut.into()),
            }
        };
        bounded.boxed()
    }
}

struct BodyWithDeadline<B> {
    body: B,
    deadline: Option<Pin<Box<Sleep>>>,
}

/// Wraps `client` so that a response fails if its body has not ended within [`REQUEST_TIMEOUT`]. Watches are exempt,
/// because the `kube` crate applies its own timeout to them.
pub(crate) fn with_body_timeouts(client: &Client) -> Client {
    let inner = client.clone();
    let limited = move |request: Request<kube::client::Body>| {
        let (inner, is_watch) = (inner.clone(), is_watch(request.uri()));
        async move {
            inner.send(request).await.map(|it| it.map(|body| with_body_timeout(body, is_watch)))
        }
    };
    Client::new(tower::service_fn(limited), client.default_namespace())
}

fn with_body_timeout<B>(body: B, is_watch: bool) -> BodyWithDeadline<B> {
    BodyWithDeadline { body, deadline: (!is_watch).then(|| Box::pin(sleep(REQUEST_TIMEOUT))) }
}

impl<B: Body<Error: Into<BoxError>> + Unpin> Body for BodyWithDeadline<B> {
    type Data = B::Data;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, BoxError>>> {
        if self.deadline.as_mut().is_some_and(|it| it.poll_unpin(context).is_ready()) {
            return Poll::Ready(Some(Err(RequestTimedOut.into())));
        }
        Pin::new(&mut self.body).poll_frame(context).map_err(Into::into)
    }
}

/// Whether admission webhooks may delay the request: true for all writes except status updates and Kubernetes Events.
fn is_subject_to_admission(method: &Method, uri: &Uri) -> bool {
    let is_report =
        uri.path().ends_with("/status") || uri.path().starts_with("/apis/events.k8s.io/");
    *method != Method::GET && !is_report
}

#[cfg(test)]
mod tests {
    use std::{
        convert::Infallible,
        future::pending,
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering::SeqCst},
        },
    };

    use k8s_openapi::api::core::v1::Pod;
    use kube::{Api, Client};
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
        time::Instant,
    };
    use tower::{ServiceExt, service_fn};

    use super::*;
    use crate::manager::client::disable_retries;

    /// Sends a request to a server that never responds. Returns the error and the elapsed time.
    async fn send_unanswered_request(method: Method, uri: &str) -> (BoxError, Duration) {
        let silent = service_fn(|_: Request<()>| pending::<Result<Response<()>, Infallible>>());
        let request = Request::builder().method(method).uri(uri);
        let (request, sent) = (request.body(()).expect("a request"), Instant::now());
        let response = RequestTimeoutLayer.layer(silent).oneshot(request).await;
        (response.expect_err("the request times out"), sent.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn requests_and_watches_time_out_on_a_dead_connection() {
        for uri in ["/api/v1/pods", "/api/v1/pods?allowWatchBookmarks=true&watch=true"] {
            let (failed, after) = send_unanswered_request(Method::GET, uri).await;
            assert!(failed.is::<RequestTimedOut>(), "{uri}: {failed}");
            assert_eq!(after, REQUEST_TIMEOUT, "{uri}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn writes_subject_to_admission_get_a_longer_timeout() {
        let (failed, after) =
            send_unanswered_request(Method::POST, "/api/v1/namespaces/n/pods").await;
        assert!(failed.is::<WriteTimedOut>(), "{failed}");
        assert_eq!(after, ADMISSION_TIMEOUT);
        for uri in [
            "/apis/etcd.etcd.io/v1alpha1/namespaces/n/etcdclusters/demo/status",
            "/apis/events.k8s.io/v1/namespaces/n/events",
        ] {
            let (_, after) = send_unanswered_request(Method::PATCH, uri).await;
            assert_eq!(after, REQUEST_TIMEOUT, "{uri}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_that_never_ends_times_out_unless_it_is_a_watch() {
        use http_body_util::{BodyExt, StreamBody};
        let read = async |is_watch| {
            let endless = futures::stream::pending::<Result<Frame<bytes::Bytes>, Infallible>>();
            let body = with_body_timeout(StreamBody::new(endless), is_watch);
            timeout(REQUEST_TIMEOUT * 2, body.collect()).await
        };
        assert!(read(false).await.is_ok_and(|it| it.is_err_and(|why| why.is::<RequestTimedOut>())));
        assert!(read(true).await.is_err());
    }

    /// Answers every request with 429, as for an exhausted PodDisruptionBudget.
    async fn serve_too_many_requests(listener: TcpListener, requests: Arc<AtomicUsize>) {
        let body = r#"{"kind":"Status","apiVersion":"v1","status":"Failure","message":"no","reason":"TooManyRequests","code":429}"#;
        let response = format!(
            "HTTP/1.1 429 Too Many Requests\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 4096];
            while stream.read(&mut request).await.is_ok_and(|read| read > 0) {
                requests.fetch_add(1, SeqCst);
                if stream.write_all(response.as_bytes()).await.is_err() {
                    break;
                }
            }
        }
    }

    #[tokio::test]
    async fn a_429_is_returned_without_retries() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let requests = Arc::<AtomicUsize>::default();
        tokio::spawn(serve_too_many_requests(listener, Arc::clone(&requests)));
        let server = format!("http://{address}").parse().expect("a URL");
        let config = disable_retries(kube::Config::new(server));
        let pods: Api<Pod> = Api::namespaced(Client::try_from(config).expect("a client"), "n");
        let refused = pods.get("demo-0").await.expect_err("it is refused");
        assert!(matches!(&refused, kube::Error::Api(status) if status.code == 429), "{refused}");
        assert_eq!(requests.load(SeqCst), 1);
    }
}

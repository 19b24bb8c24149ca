//! A simulated S3 server for backups, with fault injection. It implements only the operations that backups use, and
//! does not check request signatures.
//!
//! `tests/s3.rs` compares its responses with those recorded from another S3 implementation.

mod bucket;

use std::{fmt, io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use http::{Method, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};

pub use bucket::{Bucket, S3Response, UploadRequirement};

use crate::{clock::Clock, net::Listener};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum S3Fault {
    #[default]
    None,
    /// Every request is rejected with 503 `SlowDown`.
    Unavailable,
    /// Writes are rejected with 403 `AccessDenied`.
    ReadOnly,
    /// Writes are applied, but the connection is reset before the response.
    AnswersLost,
    /// Requests are accepted but never answered.
    Stalled,
}

/// Supplies the S3 server's current latency and fault, which can change while it runs.
pub trait S3FaultSource: fmt::Debug + Send + Sync {
    /// Returns the delay before the server handles a request with this HTTP method and path.
    fn delay(&self, method: &str, path: &str) -> Duration;

    fn trouble(&self) -> S3Fault;
}

/// A simulated S3 server with one bucket. Clones share the same state.
#[derive(Clone, Debug)]
pub struct S3 {
    bucket: Arc<Mutex<Bucket>>,
    fault: Arc<Mutex<S3Fault>>,
    fault_source: Option<Arc<dyn S3FaultSource>>,
    clock: Clock,
}

impl S3 {
    #[must_use]
    pub fn new(bucket: &str, clock: Clock) -> Self {
        let bucket = Arc::new(Mutex::new(Bucket::new(bucket)));
        Self { bucket, fault: Arc::default(), fault_source: None, clock }
    }

    /// Makes the server ask `fault_source` for the latency and fault of each request. A fault set with
    /// [`S3::set_fault`] overrides the one from `fault_source`.
    #[must_use]
    pub fn with_fault_source(self, fault_source: Arc<dyn S3FaultSource>) -> Self {
        Self { fault_source: Some(fault_source), ..self }
    }

    pub fn bucket(&self) -> MutexGuard<'_, Bucket> {
        self.bucket.lock()
    }

    pub fn set_fault(&self, fault: S3Fault) {
        *self.fault.lock() = fault;
    }

    /// Serves connections from `listener` until the future is dropped or `accept` fails.
    pub async fn serve(self, mut listener: Box<dyn Listener>) {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                accepted = listener.accept() => {
                    let Ok((stream, _)) = accepted else { return };
                    let store = self.clone();
                    connections.push(async move {
                        let service = service_fn(move |request| {
                            let store = store.clone();
                            async move { store.handle_request(request).await }
                        });
                        // Connection errors are for the client to handle.
                        let _ = http1::Builder::new()
                            .auto_date_header(false)
                            .serve_connection(TokioIo::new(stream), service)
                            .await;
                    });
                }
                Some(()) = connections.next(), if !connections.is_empty() => {}
            }
        }
    }

    async fn handle_request(
        &self,
        request: http::Request<Incoming>,
    ) -> io::Result<Response<Full<Bytes>>> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let delay =
            self.fault_source.as_ref().map(|it| it.delay(head.method.as_str(), head.uri.path()));
        if let Some(delay) = delay.filter(|delay| !delay.is_zero()) {
            tokio::time::sleep(delay).await;
        }
        let fault = match (*self.fault.lock(), &self.fault_source) {
            (S3Fault::None, Some(fault_source)) => fault_source.trouble(),
            (fault, _) => fault,
        };
        let is_write = ![Method::GET, Method::HEAD].contains(&head.method);
        let reject = |status, code| S3Response::from_error(status, code, "Please try again later.");
        let reply = match fault {
            S3Fault::Stalled => std::future::pending().await,
            S3Fault::Unavailable => reject(StatusCode::SERVICE_UNAVAILABLE, "SlowDown"),
            S3Fault::ReadOnly if is_write => reject(StatusCode::FORBIDDEN, "AccessDenied"),
            S3Fault::None | S3Fault::ReadOnly | S3Fault::AnswersLost => {
                let request = (&head.method, &head.uri, &head.headers);
                self.bucket().handle_request(self.clock.now(), request, body)
            }
        };
        if fault == S3Fault::AnswersLost && is_write {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        let mut response = Response::builder().status(reply.status);
        for (name, value) in reply.headers {
            response = response.header(name, value);
        }
        response.body(Full::new(reply.body)).map_err(io::Error::other)
    }
}

//! A store for backups: a bucket that speaks the part of Amazon's S3 protocol which they use.
//!
//! Owns: the server on a host of the simulated network, and what can be wrong with it.
//! Always holds: what it answers follows from its objects and its trouble alone. `tests/s3.rs` holds it to the
//! recorded answers of another server.
//! Deliberately does not know: who calls; it checks no signature.

mod bucket;

use std::{fmt, io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use http::{Method, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};

pub use bucket::{Answer, Bucket, Rule};

use crate::{clock::Clock, net::Listener};

/// What is wrong with a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Trouble {
    /// Nothing.
    #[default]
    None,
    /// It asks everybody to slow down, and does nothing.
    Unavailable,
    /// It takes no requests that change something.
    ReadOnly,
    /// It does what it is asked, and its answer is lost.
    AnswersLost,
    /// It takes requests and never answers.
    Stalled,
}

/// Conditions that change while a store runs, and that its owner keeps track of.
pub trait Conditions: fmt::Debug + Send + Sync {
    /// How long the store takes before it handles a request with this HTTP method and path.
    fn delay(&self, method: &str, path: &str) -> Duration;

    /// The current fault of the store, if any.
    fn trouble(&self) -> Trouble;
}

/// A store; a clone is another handle on the same one.
#[derive(Clone, Debug)]
pub struct S3 {
    bucket: Arc<Mutex<Bucket>>,
    trouble: Arc<Mutex<Trouble>>,
    conditions: Option<Arc<dyn Conditions>>,
    clock: Clock,
}

impl S3 {
    /// A store with one empty bucket.
    #[must_use]
    pub fn new(bucket: &str, clock: Clock) -> Self {
        let bucket = Arc::new(Mutex::new(Bucket::new(bucket)));
        Self { bucket, trouble: Arc::default(), conditions: None, clock }
    }

    /// The same store under these conditions. [`S3::set_trouble`] takes precedence over them.
    #[must_use]
    pub fn under(self, conditions: Arc<dyn Conditions>) -> Self {
        Self { conditions: Some(conditions), ..self }
    }

    /// Its bucket.
    pub fn bucket(&self) -> MutexGuard<'_, Bucket> {
        self.bucket.lock()
    }

    /// From now on this is wrong with it.
    pub fn set_trouble(&self, trouble: Trouble) {
        *self.trouble.lock() = trouble;
    }

    /// Serves all who connect, for as long as it is polled.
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
                            async move { store.answer(request).await }
                        });
                        // A connection that breaks is the client's affair.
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

    async fn answer(&self, request: http::Request<Incoming>) -> io::Result<Response<Full<Bytes>>> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let delay =
            self.conditions.as_ref().map(|it| it.delay(head.method.as_str(), head.uri.path()));
        if let Some(delay) = delay.filter(|delay| !delay.is_zero()) {
            tokio::time::sleep(delay).await;
        }
        let trouble = match (*self.trouble.lock(), &self.conditions) {
            (Trouble::None, Some(conditions)) => conditions.trouble(),
            (trouble, _) => trouble,
        };
        let changes = ![Method::GET, Method::HEAD].contains(&head.method);
        let refuse = |status, code| Answer::refusal(status, code, "Please try again later.");
        let answer = match trouble {
            Trouble::Stalled => std::future::pending().await,
            Trouble::Unavailable => refuse(StatusCode::SERVICE_UNAVAILABLE, "SlowDown"),
            Trouble::ReadOnly if changes => refuse(StatusCode::FORBIDDEN, "AccessDenied"),
            Trouble::None | Trouble::ReadOnly | Trouble::AnswersLost => {
                let asked = (&head.method, &head.uri, &head.headers);
                self.bucket().answer(self.clock.now(), asked, body)
            }
        };
        if trouble == Trouble::AnswersLost && changes {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        let mut response = Response::builder().status(answer.status);
        for (name, value) in answer.headers {
            response = response.header(name, value);
        }
        let response = response.body(Full::new(answer.body));
        response.map_err(io::Error::other)
    }
}

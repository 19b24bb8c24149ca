//! The HTTP server around the [`ApiServer`] state machine. It streams watches and writes one trace line per request.
//!
//! Invariants: the state machine is locked for one request at a time, never while waiting. A failed connection or
//! request does not affect others.

use std::{convert::Infallible, fmt::Write, io, pin::Pin, sync::Arc};

use bytes::Bytes;
use futures::{Stream, StreamExt, stream::FuturesUnordered};
use http::Response;
use http_body_util::{BodyExt, Either, Full, Limited, StreamBody};
use hyper::{
    body::{Frame, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use simulator_net::{Listener, clock::Clock, trace::Trace};

use super::response::{Reply, Request};
use crate::api::{
    ApiError, ApiServer, Watch,
    verbs::rest::{ApiResponse, MAX_BODY_BYTES, client_name_from_user_agent},
};

type WatchEventStream = Pin<Box<dyn Stream<Item = Result<Frame<Bytes>, Infallible>> + Send>>;
type ResponseBody = Either<Full<Bytes>, StreamBody<WatchEventStream>>;

#[derive(Clone)]
struct HttpServer {
    api: Arc<Mutex<ApiServer>>,
    clock: Clock,
    trace: Trace,
}

/// Serves the Kubernetes API on `listener` until the future is dropped. Connections are not spawned as separate tasks,
/// so they all close when the simulated host that runs the server stops.
pub async fn serve(
    api: Arc<Mutex<ApiServer>>,
    mut listener: Box<dyn Listener>,
    clock: Clock,
    trace: Trace,
) {
    let server = HttpServer { api, clock, trace };
    let connections = accept_connections(&server, &mut *listener);
    let controllers = async {
        ApiServer::run_crd_controllers(&server.api, clock).await;
        std::future::pending().await
    };
    tokio::select! {
        biased;
        () = connections => {}
        () = controllers => {}
    }
}

async fn accept_connections(server: &HttpServer, listener: &mut dyn Listener) {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    let server = server.clone();
                    connections.push(async move {
                        let service = service_fn(move |request| {
                            let server = server.clone();
                            async move { server.handle_request(request).await }
                        });
                        // Connection errors affect only that client and are ignored.
                        let _ = http1::Builder::new()
                            .auto_date_header(false)
                            .serve_connection(TokioIo::new(stream), service)
                            .await;
                    });
                }
                Err(error) => {
                    server.trace.record("api", format_args!("failed to accept a connection: {error}"));
                    break;
                }
            },
            Some(()) = connections.next(), if !connections.is_empty() => {}
        }
    }
    while connections.next().await.is_some() {}
}

impl HttpServer {
    /// Reads and answers one HTTP request. Fails if the body is truncated; the server then closes the connection
    /// without a response, as kube-apiserver does.
    async fn handle_request(
        &self,
        request: http::Request<Incoming>,
    ) -> io::Result<Response<ResponseBody>> {
        let (head, body) = request.into_parts();
        let response = match Limited::new(body, MAX_BODY_BYTES).collect().await {
            Ok(body) => {
                let request = Request::from_parts(head, body.to_bytes());
                ApiServer::wait_while_delayed(&self.api, self.clock, &request).await;
                let response = self.api.lock().handle(self.clock.now(), &request);
                self.trace_request(&request, response.code());
                response
            }
            Err(error) if error.is::<http_body_util::LengthLimitError>() => {
                ApiResponse::Reply(ApiError::too_large(MAX_BODY_BYTES).into())
            }
            Err(error) => return Err(io::Error::other(error)),
        };
        Ok(match response {
            ApiResponse::Reply(reply) => reply.into_http().map(Either::Left),
            ApiResponse::Watch(watch) => self.watch_response(watch),
        })
    }

    fn trace_request(&self, request: &Request, code: u16) {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        let client = client_name_from_user_agent(request);
        let mut line = format!("{} {path} by {client} → {code}", request.method());
        let query = request.uri().query().unwrap_or_default();
        let manager = query.split('&').find_map(|part| part.strip_prefix("fieldManager="));
        if let Some(manager) = manager.filter(|manager| *manager != client) {
            let _ = write!(line, " ({manager})");
        }
        self.trace.record("api", line);
    }

    fn watch_response(&self, watch: Box<Watch>) -> Response<ResponseBody> {
        let events = watch.into_stream(Arc::clone(&self.api), self.clock);
        let body: WatchEventStream = Box::pin(events.map(|lines| Ok(Frame::data(lines))));
        let response = Response::builder().header("content-type", "application/json");
        response.body(Either::Right(StreamBody::new(body))).expect("a constant header is valid")
    }
}

impl ApiServer {
    /// Waits while the API server delays `request`, for example a read of a future `resourceVersion`.
    pub(crate) async fn wait_while_delayed(api: &Mutex<Self>, clock: Clock, request: &Request) {
        let arrived = clock.now();
        loop {
            let (until, mut changed) = {
                let mut api = api.lock();
                let until = api.request_delayed_until(arrived, clock.now(), request);
                (until, api.subscribe_to_resource_version())
            };
            let Some(until) = until else { return };
            tokio::select! {
                biased;
                _ = changed.changed() => {}
                () = tokio::time::sleep_until(clock.instant_of(until)) => {}
            }
        }
    }

    /// Runs the API server's CRD controllers whenever they have work due, for as long as this future is polled.
    pub(crate) async fn run_crd_controllers(api: &Mutex<Self>, clock: Clock) {
        let mut due = api.lock().subscribe_to_next_crd_reconcile_time();
        loop {
            let next = *due.borrow_and_update();
            let Some(next) = next else {
                if due.changed().await.is_err() {
                    return;
                }
                continue;
            };
            tokio::select! {
                biased;
                _ = due.changed() => {}
                () = tokio::time::sleep_until(clock.instant_of(next)) => {
                    api.lock().reconcile_due_crds(clock.now());
                }
            }
        }
    }
}

impl Watch {
    /// Streams the events until the watch ends. Each item is one or more whole lines.
    pub(crate) fn into_stream(
        self: Box<Self>,
        api: Arc<Mutex<ApiServer>>,
        clock: Clock,
    ) -> impl Stream<Item = Bytes> + Send {
        let changed = api.lock().subscribe_to_resource_version();
        let state = (api, self, changed, None, false);
        futures::stream::unfold(state, move |state| async move {
            let (api, mut watch, mut changed, mut wake, mut finished) = state;
            while !finished {
                if let Some(at) = wake.take() {
                    tokio::select! {
                        biased;
                        gone = changed.changed() => if gone.is_err() { return None },
                        () = tokio::time::sleep_until(clock.instant_of(at)) => {}
                    }
                }
                changed.mark_unchanged();
                let step = watch.poll_events(&api.lock(), clock.now());
                wake = step.next;
                finished = step.next.is_none();
                if !step.lines.is_empty() {
                    let lines: Bytes = step.lines.concat().into();
                    return Some((lines, (api, watch, changed, wake, finished)));
                }
            }
            None
        })
    }
}

impl Reply {
    pub(crate) fn into_http(self) -> Response<Full<Bytes>> {
        let mut response = Response::builder()
            .status(self.code)
            .header("content-type", self.content_type)
            .header("cache-control", "no-cache, private");
        for warning in &self.warnings {
            let text = warning.replace('\\', "\\\\").replace('"', "\\\"");
            response = response.header("warning", format!("299 - \"{text}\""));
        }
        if let Some(seconds) = self.retry_after {
            response = response.header("retry-after", seconds);
        }
        let body = || Full::new(self.body.clone());
        response.body(body()).unwrap_or_else(|_| Response::new(body()))
    }
}

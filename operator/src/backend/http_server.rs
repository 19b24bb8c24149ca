//! The HTTP server for the probes and metrics of the operator and its agents.
//!
//! It serves one request per connection. Idle or stalled clients cannot keep the kubelet's probes from being served.

use std::{collections::VecDeque, convert::Infallible, time::Duration};

use http::{HeaderValue, Request, Response, StatusCode, header::CONTENT_TYPE};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
    task::JoinHandle,
    time::{sleep, timeout},
};
use tracing::{debug, warn};

use crate::error::error_chain_to_string;

/// Content type of Prometheus's text format. Prometheus 3 rejects a scrape without a content type.
pub(crate) const PROMETHEUS_CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
const TEXT_CONTENT_TYPE: &str = "text/plain; charset=utf-8";

pub(crate) const METRICS_PATH: &str = "/metrics";

/// Maximum concurrent connections; enough for a few scrapers and the kubelet.
const MAX_CONNECTIONS: usize = 32;
/// Time limit for a connection, which serves a single request.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Far below hyper's default, because an archiver pod requests little memory.
const MAX_REQUEST_HEAD_BYTES: usize = 64 << 10;
/// An accept usually fails for lack of file descriptors, which takes a while to clear.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Answers requests with the status and body from `respond`, until the future is dropped.
pub(crate) async fn serve<F>(listener: TcpListener, respond: F)
where
    F: Fn(&Request<Incoming>) -> (StatusCode, String) + Clone + Send + 'static,
{
    let mut connections: VecDeque<JoinHandle<()>> = VecDeque::new();
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                connections.retain(|it| !it.is_finished());
                if connections.len() >= MAX_CONNECTIONS {
                    connections.pop_front().inspect(|oldest| oldest.abort());
                }
                connections.push_back(tokio::spawn(serve_connection(stream, respond.clone())));
            }
            Err(error) => {
                warn!(%error, "failed to accept an HTTP connection");
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Answers one request on `stream`.
pub(crate) async fn serve_connection<S, F>(stream: S, respond: F)
where
    S: AsyncRead + AsyncWrite + Unpin,
    F: Fn(&Request<Incoming>) -> (StatusCode, String),
{
    let service = service_fn(move |request| {
        let (status, body) = respond(&request);
        let is_metrics = status.is_success() && request.uri().path() == METRICS_PATH;
        let content_type = if is_metrics { PROMETHEUS_CONTENT_TYPE } else { TEXT_CONTENT_TYPE };
        let mut response = Response::new(body);
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        async move { Ok::<_, Infallible>(response) }
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(MAX_REQUEST_HEAD_BYTES)
        .timer(TokioTimer::new())
        .serve_connection(TokioIo::new(stream), service);
    match timeout(CONNECTION_TIMEOUT, connection).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => debug!(error = error_chain_to_string(&error), "connection ended"),
        Err(_) => debug!("an HTTP connection to the metrics and health server timed out"),
    }
}

/// Returns the response for [`METRICS_PATH`], given the result of encoding the metrics.
pub(crate) fn metrics_response(encoded: Result<String, std::fmt::Error>) -> (StatusCode, String) {
    match encoded {
        Ok(text) => (StatusCode::OK, text),
        Err(error) => {
            (StatusCode::INTERNAL_SERVER_ERROR, format!("failed to write the metrics: {error}\n"))
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpStream,
    };

    use super::*;

    #[tokio::test]
    async fn idle_connections_give_way_to_a_probe() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(serve(listener, |_| (StatusCode::OK, "ok".to_owned())));
        let mut idle = Vec::new();
        for _ in 0..MAX_CONNECTIONS {
            idle.push(TcpStream::connect(address).await.expect("a connection"));
        }
        let get = async |mut stream: TcpStream| {
            let mut response = String::new();
            // The server may have closed the connection.
            let _ = stream.write_all(b"GET /readyz HTTP/1.1\r\n\r\n").await;
            let _ = stream.read_to_string(&mut response).await;
            response
        };
        let probe = get(TcpStream::connect(address).await.expect("a connection")).await;
        assert!(probe.starts_with("HTTP/1.1 200"), "{probe}");
        assert_eq!(get(idle.remove(0)).await, "", "the oldest connection is closed");
    }
}

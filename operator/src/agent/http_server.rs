//! A minimal HTTP server for long-running agents. It serves one request per connection and drops stalled clients.

use std::{
    convert::Infallible,
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use http::{Request, Response, StatusCode};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
    time::{sleep, timeout},
};
use tracing::warn;

use crate::{backend::BoxFuture, error::error_chain_to_string};

/// Maps a request path to a response status and body.
pub type RequestHandler = Arc<dyn Fn(&str) -> (StatusCode, String) + Send + Sync>;

/// A function that starts an HTTP server at an address. The server runs until the process exits.
pub type HttpServerStarter =
    dyn Fn(SocketAddr, RequestHandler) -> BoxFuture<'static, io::Result<()>> + Send + Sync;

const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// Binds a TCP listener to `address` and serves `handler` in a background task.
#[must_use]
pub fn start_http_server(
    address: SocketAddr,
    handler: RequestHandler,
) -> BoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let listener = match TcpListener::bind(address).await {
            // `[::]` also accepts IPv4. Fall back to `0.0.0.0` if the kernel has no IPv6.
            Err(_) if address.ip() == Ipv6Addr::UNSPECIFIED => {
                TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await
            }
            bound => bound,
        }?;
        tokio::spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((stream, _)) => {
                        drop(tokio::spawn(serve_http_connection(stream, Arc::clone(&handler))))
                    }
                    Err(error) => {
                        let error = error_chain_to_string(&error);
                        warn!(%error, "failed to accept an HTTP connection");
                        sleep(Duration::from_secs(1)).await;
                    }
                }
            }
        });
        Ok(())
    })
}

/// Serves one HTTP request on `stream`.
pub async fn serve_http_connection<S>(stream: S, handler: RequestHandler)
where
    S: AsyncRead + AsyncWrite + Unpin + Send,
{
    let service = service_fn(move |request: Request<Incoming>| {
        let (status, body) = handler(request.uri().path());
        let mut response = Response::new(body);
        *response.status_mut() = status;
        async move { Ok::<_, Infallible>(response) }
    });
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).timer(TokioTimer::new());
    let connection = builder.serve_connection(TokioIo::new(stream), service);
    // Client disconnects and timeouts need no handling.
    let _ = timeout(CONNECTION_TIMEOUT, connection).await;
}

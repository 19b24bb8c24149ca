//! Lets a long-running agent serve HTTP, on a real port or on any stream.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
};

use http::StatusCode;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
};

use crate::backend::{BoxFuture, http_server};

/// Maps a request path to a response status and body.
pub type RequestHandler = Arc<dyn Fn(&str) -> (StatusCode, String) + Send + Sync>;

/// A function that starts an HTTP server at an address. The server runs until the process exits.
pub type HttpServerStarter =
    dyn Fn(SocketAddr, RequestHandler) -> BoxFuture<'static, io::Result<()>> + Send + Sync;

/// Binds a TCP listener to `address` and serves `handler` in a background task.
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
        tokio::spawn(http_server::serve(listener, move |request| handler(request.uri().path())));
        Ok(())
    })
}

/// Serves one HTTP request on `stream`.
pub async fn serve_http_connection<S>(stream: S, handler: RequestHandler)
where
    S: AsyncRead + AsyncWrite + Unpin + Send,
{
    http_server::serve_connection(stream, move |request| handler(request.uri().path())).await;
}

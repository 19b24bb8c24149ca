//! Serves the client and metrics ports: accepts connections, detects the protocol, and dispatches to [`super::rpc`] or
//! [`pages`].
//!
//! Invariants: a client port serves gRPC and HTTP/1; a metrics port serves only HTTP/1.

mod json_gateway;
mod metrics;
mod pages;
mod sniff;

use std::{convert::Infallible, io, sync::Arc};

use hyper::{rt::Executor, server::conn, service::service_fn};
use hyper_util::rt::TokioIo;

use super::{
    process::{LogLevel, ProcessEnvironment},
    rpc::GrpcApi,
    server::Server,
    tls,
};
use pages::ListenPortKind::{self, Clients, Metrics};
use simulator_net::{Listener, Stream};
use sniff::{Protocol, detect_protocol};

pub(super) use pages::predict_http_status_on_metrics_port;

pub(super) async fn serve_metrics(server: Arc<Server>, mut listener: Box<dyn Listener>) {
    while let Ok((stream, _)) = listener.accept().await {
        let serving = serve_http1(Arc::clone(&server), stream, Metrics);
        server.process().spawn(serving);
    }
}

/// Accepts and serves client connections on `listener` until the server begins to shut down.
pub(super) async fn serve_clients(server: Arc<Server>, mut listener: Box<dyn Listener>) {
    let api = GrpcApi::new(Arc::clone(&server));
    let accepting = async {
        while let Ok((stream, _)) = listener.accept().await {
            let serving = serve_client_connection(api.clone(), Arc::clone(&server), stream);
            server.process().spawn(serving);
        }
    };
    tokio::select! {
        biased;
        () = server.wait_until_draining() => {}
        () = accepting => {}
    }
}

async fn serve_client_connection(api: GrpcApi, server: Arc<Server>, stream: Stream) {
    // The client may have disconnected without sending anything.
    let Ok((protocol, stream)) = detect_protocol(stream).await else { return };
    let serves = |secure| {
        server.with_member(|member| {
            let urls = &member.config().listen_client;
            urls.iter().any(|url| url.is_secure() == secure)
        })
    };
    match protocol {
        Protocol::Tls if serves(true) => {
            match accept_tls_and_detect_protocol(&server, stream).await {
                Ok((Protocol::Grpc, stream, name)) => {
                    serve_grpc(api.with_client_common_name(name), server, stream).await
                }
                Ok((_, stream, _)) => serve_http1(server, stream, Clients).await,
                Err(error) => {
                    let message = "rejected connection on client endpoint";
                    let error = error.to_string();
                    server.process().log(LogLevel::Warn, message, &[("error", &error)]);
                }
            }
        }
        Protocol::Grpc if serves(false) => serve_grpc(api, server, stream).await,
        Protocol::Http if serves(false) => serve_http1(server, stream, Clients).await,
        // The client used TLS on a plaintext port, or the reverse.
        _ => {}
    }
}

/// Performs the TLS handshake with a client, then detects the protocol used over TLS, such as gRPC.
///
/// Returns that protocol, the decrypted stream and the common name of the client certificate.
async fn accept_tls_and_detect_protocol(
    server: &Server,
    stream: Stream,
) -> io::Result<(Protocol, Stream, Option<String>)> {
    let tls = server.with_member(|member| member.config().tls.clone());
    let (stream, name) =
        tls::accept_tls_and_get_client_name(server.process(), tls.as_ref(), stream).await?;
    let (protocol, stream) = detect_protocol(stream).await?;
    Ok((protocol, stream, name))
}

/// Serves a connection to a TLS peer port as HTTP/1 if it starts with `GET`.
///
/// Any other connection is treated as traffic between members, and is returned for the caller to handle.
pub(super) async fn serve_peer_http(
    server: &Arc<Server>,
    stream: Stream,
) -> io::Result<Option<Stream>> {
    let (head, stream) = sniff::peek_first_bytes(stream).await?;
    if head != *b"GET" {
        return Ok(Some(stream));
    }
    serve_http1(Arc::clone(server), stream, ListenPortKind::Peers).await;
    Ok(None)
}

async fn serve_grpc(api: GrpcApi, server: Arc<Server>, stream: Stream) {
    let service = service_fn(move |request| {
        let api = api.clone();
        async move { Ok::<_, Infallible>(api.route(request).await) }
    });
    let executor = ProcessTaskSpawner(Arc::clone(server.process()));
    let connection =
        conn::http2::Builder::new(executor).serve_connection(TokioIo::new(stream), service);
    // The client handles a broken connection.
    let _ = connection.await;
}

async fn serve_http1(server: Arc<Server>, stream: Stream, port: ListenPortKind) {
    let service = service_fn(move |request| {
        let server = Arc::clone(&server);
        async move {
            let page = pages::route_request(&server, &request, port, pages::ReadMode::ReadIndex);
            Ok::<_, Infallible>(page.await)
        }
    });
    let connection = conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    // The client handles a broken connection.
    let _ = connection.await;
}

#[derive(Clone)]
struct ProcessTaskSpawner(Arc<ProcessEnvironment>);

impl<F> Executor<F> for ProcessTaskSpawner
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, task: F) {
        self.0.spawn(async move {
            task.await;
        });
    }
}

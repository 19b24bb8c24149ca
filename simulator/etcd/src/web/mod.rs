//! Serves the client and metrics ports: accepts connections, detects the protocol, and dispatches to [`super::rpc`] or
//! [`pages`].
//!
//! Invariants: a client port serves gRPC and HTTP/1; a metrics port serves only HTTP/1.

mod json_gateway;
mod metrics;
mod pages;
mod sniff;

use std::{convert::Infallible, future::Future, io, sync::Arc};

use hyper::{rt::Executor, server::conn, service::service_fn};
use hyper_util::rt::TokioIo;

use super::{
    process::{Level, Process},
    rpc::Api,
    server::Server,
    tls,
};
use pages::Port;
use simulator_net::{Listener, Stream};
use sniff::{Protocol, sniff};

pub(super) use pages::status_at_once;

/// Serves a metrics port until the process exits.
pub(super) async fn serve_metrics(server: Arc<Server>, mut listener: Box<dyn Listener>) {
    while let Ok((stream, _)) = listener.accept().await {
        let answering = plain(Arc::clone(&server), stream, Port::Metrics);
        server.process().spawn(answering);
    }
}

/// Serves a client port until the server starts draining.
pub(super) async fn serve_clients(server: Arc<Server>, mut listener: Box<dyn Listener>) {
    let api = Api::new(Arc::clone(&server));
    let accepting = async {
        while let Ok((stream, _)) = listener.accept().await {
            server.process().spawn(either(api.clone(), Arc::clone(&server), stream));
        }
    };
    tokio::select! {
        biased;
        () = server.drained() => {}
        () = accepting => {}
    }
}

async fn either(api: Api, server: Arc<Server>, stream: Stream) {
    // The client may have disconnected without sending anything.
    let Ok((protocol, stream)) = sniff(stream).await else {
        return;
    };
    let serves = |secure| {
        server.look(|member| {
            let urls = &member.config().listen_client;
            urls.iter().any(|url| url.is_secure() == secure)
        })
    };
    match protocol {
        Protocol::Tls if serves(true) => match greet(&server, stream).await {
            Ok((Protocol::Grpc, stream, name)) => grpc(api.of_client(name), server, stream).await,
            Ok((_, stream, _)) => plain(server, stream, Port::Clients).await,
            Err(error) => {
                let message = "rejected connection on client endpoint";
                let error = error.to_string();
                server.process().log(Level::Warn, message, &[("error", &error)]);
            }
        },
        Protocol::Grpc if serves(false) => grpc(api, server, stream).await,
        Protocol::Http if serves(false) => plain(server, stream, Port::Clients).await,
        // The client used TLS on a plaintext port, or the reverse.
        _ => {}
    }
}

/// Performs the TLS handshake. Returns the inner protocol, the stream and the client certificate's common name.
async fn greet(server: &Server, stream: Stream) -> io::Result<(Protocol, Stream, Option<String>)> {
    let tls = server.look(|member| member.config().tls.clone());
    let (stream, name) = tls::accept(server.process(), tls.as_ref(), stream).await?;
    let (protocol, stream) = sniff(stream).await?;
    Ok((protocol, stream, name))
}

async fn grpc(api: Api, server: Arc<Server>, stream: Stream) {
    let service = service_fn(move |request| {
        let api = api.clone();
        async move { Ok::<_, Infallible>(api.route(request).await) }
    });
    let executor = Tasks(Arc::clone(server.process()));
    let connection =
        conn::http2::Builder::new(executor).serve_connection(TokioIo::new(stream), service);
    // The client handles a broken connection.
    let _ = connection.await;
}

async fn plain(server: Arc<Server>, stream: Stream, port: Port) {
    let service = service_fn(move |request| {
        let server = Arc::clone(&server);
        async move { Ok::<_, Infallible>(pages::answer(&server, &request, port).await) }
    });
    let connection = conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    // The client handles a broken connection.
    let _ = connection.await;
}

/// A hyper executor that spawns tasks on the member's process.
#[derive(Clone)]
struct Tasks(Arc<Process>);

impl<F> Executor<F> for Tasks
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

//! The ports for clients and for metrics.
//!
//! Owns: accepting connections, telling TLS, gRPC and plain HTTP apart, and the connections' tasks.
//! Always holds: a client port speaks gRPC and plain HTTP, a metrics port only the latter.
//! Deliberately does not know: what is asked; see [`super::rpc`] and [`pages`].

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

/// Serves a metrics port for as long as the process lives.
pub(super) async fn serve_metrics(server: Arc<Server>, mut listener: Box<dyn Listener>) {
    while let Ok((stream, _)) = listener.accept().await {
        let answering = plain(Arc::clone(&server), stream, Port::Metrics);
        server.process().spawn(answering);
    }
}

/// Serves a client port until the process wants no new clients.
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
    // Whoever dialled may have gone without a word.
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
        // The wrong one for this port.
        _ => {}
    }
}

/// Greets a client, and tells what it speaks and which name its certificate has.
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
    // A connection that breaks concerns only whoever dialled it.
    let _ = connection.await;
}

async fn plain(server: Arc<Server>, stream: Stream, port: Port) {
    let service = service_fn(move |request| {
        let server = Arc::clone(&server);
        async move { Ok::<_, Infallible>(pages::answer(&server, &request, port).await) }
    });
    let connection = conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    // A connection that breaks concerns only whoever dialled it.
    let _ = connection.await;
}

/// Runs the requests of a connection as tasks of the process.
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

//! The way into a world for a program that runs outside of it.
//!
//! Owns: carrying a real connection on over the world's network, as one of a host there.
//! Always holds: requests to the API server and plain gRPC pass the tap, as those of clients in this process do; of
//! everything else, TLS too, only bytes are seen.
//! Deliberately does not know: how the program comes to connect here.

use std::{net::SocketAddr, pin::pin, time::Duration};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, header};
use http_body_util::BodyExt;
use hyper::{body::Incoming, client, server, service::service_fn};
use hyper_util::{
    client::legacy,
    rt::{TokioExecutor, TokioIo, TokioTimer},
};
use tokio::{
    io::{AsyncReadExt, copy_bidirectional},
    net::TcpStream,
    time::timeout,
};
use tower::{BoxError, ServiceBuilder, ServiceExt};

use super::{
    API_PORT, Connector, Side, Tap,
    wire::{AnyBody, WireLayer},
};
use crate::{kubernetes::api::json_of_protobuf, net::Stream};

/// Calls of etcd that go on, and so are not waited for as a whole.
const STREAMS: [&str; 3] = ["/LeaseKeepAlive", "/Snapshot", "/Observe"];

/// The gateway answers the program's pings, so it has to notice a silent member in its place. This is the least
/// that gRPC in Go allows between two of them.
const PING: Duration = Duration::from_secs(10);

/// Carries the connections of one program.
#[derive(Clone)]
pub struct Gateway {
    /// The way on from the program's host.
    pub connector: Connector,
    /// What counts and rules its calls, if anything does.
    pub tap: Option<Tap>,
}

impl Gateway {
    /// The ports that lead somewhere: the API server's, and etcd's for clients, peers and metrics.
    pub const PORTS: [u16; 4] = [API_PORT, 2379, 2380, 2381];

    /// Carries a connection to the address that was dialled, until one side ends it.
    ///
    /// # Errors
    /// When either side breaks it, or nobody is there; the program finds it closed.
    pub async fn carry(self, mut caller: TcpStream) -> Result<(), BoxError> {
        let to = caller.local_addr()?;
        caller.set_nodelay(true)?;
        if let Some(tap) = self.tap.as_ref().filter(|_| to.port() == API_PORT) {
            return kubernetes(caller, self.connector, to, tap).await;
        }
        let mut called = self.connector.connect(&to.ip().to_string(), to.port()).await?;
        let mut first = [0; 3];
        caller.peek(&mut first).await?;
        match &self.tap {
            // How HTTP/2 begins.
            Some(tap) if first == *b"PRI" => grpc(caller, called, tap).await,
            _ => Ok(copy_bidirectional(&mut caller, &mut called).await.map(drop)?),
        }
    }
}

async fn kubernetes(
    caller: TcpStream,
    connector: Connector,
    to: SocketAddr,
    tap: &Tap,
) -> Result<(), BoxError> {
    let onwards = ServiceBuilder::new()
        .layer(tap.counter.kubernetes())
        .layer(WireLayer { line: Some(tap.line.clone()), to: Side::Kubernetes })
        .service(legacy::Client::builder(TokioExecutor::new()).build(connector))
        .boxed_clone();
    let service = service_fn(move |request| {
        let onwards = onwards.clone();
        async move { onwards.oneshot(in_json(request, to).await?).await.map_err(std::io::Error::other) }
    });
    Ok(server::conn::http1::Builder::new().serve_connection(TokioIo::new(caller), service).await?)
}

/// Whoever is on the wire reads JSON; clients in Go send protobuf where they can.
async fn in_json(
    request: Request<Incoming>,
    to: SocketAddr,
) -> std::io::Result<Request<kube::client::Body>> {
    let (mut head, body) = request.into_parts();
    head.uri = format!("http://{to}{}", head.uri).parse().map_err(std::io::Error::other)?;
    let mut body = body.collect().await.map_err(std::io::Error::other)?.to_bytes();
    if let Some(object) = json_of_protobuf(&body) {
        head.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        head.headers.remove(header::CONTENT_LENGTH);
        body = Bytes::from(object.to_string());
    }
    Ok(Request::from_parts(head, body.into()))
}

async fn grpc(caller: TcpStream, called: Stream, tap: &Tap) -> Result<(), BoxError> {
    // A client in Go takes a member for ready once it has heard of it, and passes over one that is silent.
    let (mut from_member, to_member) = tokio::io::split(called);
    let (to_client, mut heard) = tokio::io::duplex(64 << 10);
    let (sender, member) = client::conn::http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(PING)
        .keep_alive_timeout(PING)
        .handshake::<_, tonic::body::Body>(TokioIo::new(tokio::io::join(to_client, to_member)))
        .await?;
    let mut member = pin!(member);
    let first = tokio::select! {
        first = timeout(PING * 2, from_member.read_u8()) => [first??],
        ended = &mut member => return Ok(ended?),
    };
    let hears =
        async move { tokio::io::copy(&mut first.as_slice().chain(from_member), &mut heard).await };
    let send = tower::service_fn(move |request| sender.clone().send_request(request));
    let service = service_fn(move |request: Request<Incoming>| {
        let goes_on = STREAMS.iter().any(|name| request.uri().path().ends_with(name));
        ServiceBuilder::new()
            .map_err(std::io::Error::other::<BoxError>)
            .map_result(as_go_expects)
            .layer(tap.counter.etcd())
            .layer(WireLayer { line: (!goes_on).then(|| tap.line.clone()), to: Side::Etcd })
            .service(send.clone())
            .boxed()
            .oneshot(request.map(tonic::body::Body::new))
    });
    let program = server::conn::http2::Builder::new(TokioExecutor::new());
    let mut program = pin!(program.serve_connection(TokioIo::new(caller), service));
    tokio::select! {
        _ = member => {}
        () = async { drop(hears.await); std::future::pending().await } => {}
        ended = &mut program => return Ok(ended?),
    }
    // Answers that the member gave before it went are still passed on.
    program.as_mut().graceful_shutdown();
    Ok(timeout(PING, program).await??)
}

/// An error of gRPC is headers alone, or Go takes it for a broken stream; and a connection that broke is
/// `UNAVAILABLE`, on which clients ask again.
fn as_go_expects(
    answer: Result<Response<AnyBody>, BoxError>,
) -> Result<Response<tonic::body::Body>, BoxError> {
    Ok(match answer {
        Err(error) => tonic::Status::unavailable(error.to_string()).into_http(),
        Ok(it) if it.headers().contains_key("grpc-status") => {
            it.map(|_| tonic::body::Body::empty())
        }
        Ok(it) => it.map(tonic::body::Body::new),
    })
}

//! Port forwarding to simulated pods, with the kubelet's WebSocket protocol `v4.channel.k8s.io`.
//!
//! Each forwarded port has two channels, for data and for errors. The first byte of a message names its channel. The
//! server starts each channel with a message that holds the port number.

use std::{io, net::SocketAddr, time::Duration};

use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use http::{HeaderMap, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::{body::Incoming, upgrade::Upgraded};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{self, Message, handshake::derive_accept_key, protocol::Role},
};

use super::hint::ETCD_SHELL_COMMAND_HINT;
use crate::{
    kubernetes::api::{ApiError, resource::PODS},
    net::{BoxFuture, Stream},
    world::SimWorld,
};

const WEBSOCKET_SUBPROTOCOL: &str = "v4.channel.k8s.io";
const DATA_CHANNEL: u8 = 0;
const ERROR_CHANNEL: u8 = 1;
const READ_BUFFER_BYTES: usize = 32 << 10;
const WEBSOCKET_CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

type PortForwardWebSocket = WebSocketStream<TokioIo<Upgraded>>;

/// Answers a `portforward` request, and forwards in the background once the connection is upgraded.
pub(super) fn accept_port_forward(
    sim: &SimWorld,
    namespace: &str,
    pod: &str,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, ApiError> {
    let accept_key = negotiate_websocket_accept_key(request.headers())?;
    let port = parse_port(request.uri().query().unwrap_or_default())?;
    let connection = connect_to_pod(sim, namespace, pod, port)?;
    tokio::spawn(async move {
        let Ok(upgraded) = hyper::upgrade::on(request).await else { return };
        let mut socket =
            PortForwardWebSocket::from_raw_socket(TokioIo::new(upgraded), Role::Server, None).await;
        // An error means that the client is gone.
        let _ = forward_port(&mut socket, port, connection).await;
        let _ = timeout(WEBSOCKET_CLOSE_TIMEOUT, close_and_drain(socket)).await;
    });
    let response = Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(header::CONNECTION, "Upgrade")
        .header(header::UPGRADE, "websocket")
        .header(header::SEC_WEBSOCKET_ACCEPT, accept_key)
        .header(header::SEC_WEBSOCKET_PROTOCOL, WEBSOCKET_SUBPROTOCOL);
    let response = response.body(Full::default());
    response.map_err(|error| ApiError::new(500, "InternalError", error.to_string()))
}

/// Accepts a WebSocket handshake, and returns the value for the response's `Sec-WebSocket-Accept` header.
///
/// Fails if the client does not offer [`WEBSOCKET_SUBPROTOCOL`]. `kubectl port-forward` fails here, because it uses
/// SPDY instead.
fn negotiate_websocket_accept_key(headers: &HeaderMap) -> Result<String, ApiError> {
    let offers = headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).iter();
    let mut offers = offers.filter_map(|it| it.to_str().ok()).flat_map(|it| it.split(','));
    match headers.get(header::SEC_WEBSOCKET_KEY) {
        Some(key) if offers.any(|it| it.trim() == WEBSOCKET_SUBPROTOCOL) => {
            Ok(derive_accept_key(key.as_bytes()))
        }
        _ => Err(ApiError::bad_request(format!(
            "the playground does not support `kubectl port-forward`, which uses the SPDY protocol. \
             {ETCD_SHELL_COMMAND_HINT}"
        ))),
    }
}

fn parse_port(query: &str) -> Result<u16, ApiError> {
    let ports: Vec<&str> = query.split('&').filter_map(|it| it.strip_prefix("ports=")).collect();
    let port = ports.join(",").parse::<u16>().ok().filter(|port| *port > 0);
    let why = "the playground forwards one port per request. Set the query parameter `ports` to one \
         port number";
    port.ok_or_else(|| ApiError::bad_request(why))
}

/// Starts connecting to a pod's `port`. The connection comes from the pod's node, so NetworkPolicies do not block it.
fn connect_to_pod(
    sim: &SimWorld,
    namespace: &str,
    name: &str,
    port: u16,
) -> Result<BoxFuture<io::Result<Stream>>, ApiError> {
    let pod = sim.world.with_api_server_state(|api| api.get(&PODS, namespace, name));
    let pod = pod.ok_or_else(|| ApiError::not_found(&PODS, name))?;
    let node = pod["spec"]["nodeName"].as_str().and_then(|node| sim.pods.node_host_id(node));
    let (Some(node), Some(host)) = (node, sim.pods.pod_host_id(namespace, name)) else {
        let message = format!("cannot forward port {port}: pod {name} is not running");
        return Err(ApiError::bad_request(message));
    };
    let net = sim.world.net();
    let connection = net.connect(node, SocketAddr::new(net.ip(host), port));
    let uid = pod["metadata"]["uid"].as_str().unwrap_or_default();
    let context = format!("error forwarding port {port} to pod {name}_{namespace}, uid {uid}");
    Ok(Box::pin(async move {
        connection.await.map_err(|error| {
            let why = error.kind();
            io::Error::new(why, format!("{context}: dial tcp4 127.0.0.1:{port}: connect: {why}"))
        })
    }))
}

async fn forward_port(
    socket: &mut PortForwardWebSocket,
    port: u16,
    connection: BoxFuture<io::Result<Stream>>,
) -> tungstenite::Result<()> {
    for channel in [DATA_CHANNEL, ERROR_CHANNEL] {
        socket.send(encode_channel_message(channel, &port.to_le_bytes())).await?;
    }
    match connection.await {
        Ok(stream) => relay_pod_traffic(socket, stream).await,
        Err(error) => {
            socket.send(encode_channel_message(ERROR_CHANNEL, error.to_string().as_bytes())).await
        }
    }
}

/// Copies data in both directions until either side closes. A full buffer in one direction does not block the other.
async fn relay_pod_traffic(
    socket: &mut PortForwardWebSocket,
    pod: Stream,
) -> tungstenite::Result<()> {
    let (mut to_client, mut from_client) = socket.split();
    let (mut from_pod, mut to_pod) = tokio::io::split(pod);
    let upstream = async {
        while let Some(received) = from_client.next().await {
            if let Message::Binary(bytes) = received?
                && let Some(data) = bytes.strip_prefix(&[DATA_CHANNEL])
            {
                to_pod.write_all(data).await?;
            }
        }
        Ok(())
    };
    let downstream = async {
        let mut buffer = vec![0; READ_BUFFER_BYTES];
        loop {
            match from_pod.read(&mut buffer).await? {
                0 => return Ok(()),
                length => {
                    to_client.send(encode_channel_message(DATA_CHANNEL, &buffer[..length])).await?
                }
            }
        }
    };
    tokio::select! {
        result = upstream => result,
        result = downstream => result,
    }
}

/// Closes the WebSocket, then discards incoming messages until the client closes it too. Without this, the socket could
/// be dropped with unread data. That sends a TCP reset, which could make the client miss the server's last message.
async fn close_and_drain(mut socket: PortForwardWebSocket) {
    let _ = socket.close(None).await;
    while let Some(Ok(_)) = socket.next().await {}
}

fn encode_channel_message(channel: u8, data: &[u8]) -> Message {
    Message::binary([&[channel], data].concat())
}

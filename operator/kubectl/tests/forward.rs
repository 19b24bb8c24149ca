//! Tests port forwarding from the plugin through a mock API server to a pod.
//!
//! The mock implements Kubernetes' `v4.channel.k8s.io` protocol (`pkg/kubelet/cri/streaming/portforward/websocket.go`):
//! each port has a data channel and an error channel, and the server starts each with the port number.

use std::io;

use futures::{SinkExt, StreamExt};
use http::{Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::{
    body::{Bytes, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use kube::{Api, Client, Config};
use kubectl_etcd::port_forward::PortForwarder;
use operator::Dial;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{Message, handshake::derive_accept_key, protocol::Role},
};

/// A running member pod, and a finished job pod that had the same IP address.
const POD_LIST: &str = r#"{"kind":"PodList","apiVersion":"v1","metadata":{},"items":[
    {"metadata":{"name":"demo-0"},"status":{"phase":"Running","podIP":"10.0.0.7"}},
    {"metadata":{"name":"report-xyz"},"status":{"phase":"Succeeded","podIP":"10.0.0.7"}}]}"#;

/// The HTTP response that the pod sends to every request.
const HTTP_RESPONSE: &str =
    "HTTP/1.1 200 OK\r\ncontent-length: 8\r\nconnection: close\r\n\r\nit leads";

async fn handle_request(mut request: Request<Incoming>) -> http::Result<Response<Full<Bytes>>> {
    let uri = request.uri().to_string();
    if !uri.contains("/portforward") {
        return Ok(Response::new(Full::from(POD_LIST)));
    }
    let port: u16 = uri.rsplit('=').next().and_then(|it| it.parse().ok()).expect("a port");
    let key =
        request.headers().get(header::SEC_WEBSOCKET_KEY).map(|it| derive_accept_key(it.as_bytes()));
    let upgraded = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        let stream = TokioIo::new(upgraded.await.expect("an upgrade"));
        let socket = WebSocketStream::from_raw_socket(stream, Role::Server, None).await;
        serve_port(socket, port).await;
    });
    Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(header::CONNECTION, "Upgrade")
        .header(header::UPGRADE, "websocket")
        .header(header::SEC_WEBSOCKET_ACCEPT, key.expect("a key"))
        .header(header::SEC_WEBSOCKET_PROTOCOL, "v4.channel.k8s.io")
        .body(Full::default())
}

/// Serves `HTTP_RESPONSE` on port 2381, and reports "connection refused" for any other port.
async fn serve_port<S>(mut socket: WebSocketStream<S>, port: u16)
where
    S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
{
    let [low, high] = port.to_le_bytes();
    for channel in [0, 1] {
        socket.send(Message::binary(vec![channel, low, high])).await.expect("a client");
    }
    if port != 2381 {
        let refused =
            [&[1], b"dial tcp4 127.0.0.1: connect: connection refused".as_slice()].concat();
        let _ = socket.send(Message::binary(refused)).await;
        let _ = socket.close(None).await;
        return;
    }
    while let Some(Ok(message)) = socket.next().await {
        if message.into_data().ends_with(b"\r\n\r\n") {
            let page = [&[0], HTTP_RESPONSE.as_bytes()].concat();
            socket.send(Message::binary(page)).await.expect("a client");
        }
    }
}

/// Starts the mock API server on loopback and returns a forwarder for its pods.
async fn start_mock_forwarder() -> io::Result<PortForwarder> {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let serves = http1::Builder::new()
                .serve_connection(TokioIo::new(stream), service_fn(handle_request));
            tokio::spawn(serves.with_upgrades());
        }
    });
    let config = Config::new(format!("http://{address}").parse().expect("a URL"));
    let client = Client::try_from(config).expect("a client");
    Ok(PortForwarder::new(Api::namespaced(client, "shop")))
}

#[tokio::test]
async fn http_get_reaches_a_member_by_pod_ip() {
    let forward = start_mock_forwarder().await.expect("a server");
    let page = forward.page("10.0.0.7", 2381, "/metrics").await;
    assert_eq!(page.expect("a page"), "it leads");
    let stranger = forward.page("10.0.0.8", 2381, "/metrics").await;
    let stranger =
        operator::error::error_chain_to_string(&stranger.expect_err("an unknown address"));
    assert!(stranger.contains("no running etcd pod with the address 10.0.0.8"), "{stranger}");
}

#[tokio::test]
async fn a_stream_carries_bytes_both_ways() {
    let forward = start_mock_forwarder().await.expect("a server");
    let mut stream = forward.connect_to_pod("demo-0", 2381).await.expect("a stream");
    stream.write_all(b"GET / HTTP/1.1\r\n\r\n").await.expect("it takes them");
    let mut answer = vec![0; HTTP_RESPONSE.len()];
    stream.read_exact(&mut answer).await.expect("an answer");
    assert_eq!(String::from_utf8_lossy(&answer), HTTP_RESPONSE);
}

#[tokio::test]
async fn unreachable_port_returns_the_kubelet_error() {
    let forward = start_mock_forwarder().await.expect("a server");
    let mut stream = forward.connect_to_pod("demo-0", 2379).await.expect("a stream");
    let ended = stream.read_u8().await.expect_err("a closed port").to_string();
    assert!(ended.contains("connection refused"), "{ended}");
}

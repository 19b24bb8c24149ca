//! Sends a kubelet HTTP probe over any byte stream, with the kubelet's timeout and error messages.

use std::{future::Future, io, net::SocketAddr, time::Duration};

use bytes::Bytes;
use futures::future::{Either, select};
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};

use crate::kubernetes::runtime::HttpProbe;

/// Sends a kubelet HTTP probe to `pod_address`, and returns the HTTP status code. `connect_future` must open the
/// connection to that address.
///
/// # Errors
/// If the connection fails or the probe times out. The message is the one that a real kubelet reports.
pub async fn http_get<S: AsyncRead + AsyncWrite + Unpin>(
    connect_future: impl Future<Output = io::Result<S>>,
    pod_address: SocketAddr,
    probe: &HttpProbe,
) -> Result<u16, String> {
    let url = format!("http://{pod_address}{}", probe.path);
    let limit = Duration::from_secs(u64::from(probe.timeout_seconds.max(1)));
    let failed = |why: &str| format!("Get \"{url}\": {why}");
    match timeout(limit, send_probe(connect_future, pod_address, probe)).await {
        Ok(response) => response.map_err(|why| failed(&why)),
        Err(_) => Err(failed(
            "context deadline exceeded (Client.Timeout exceeded while awaiting headers)",
        )),
    }
}

async fn send_probe<S: AsyncRead + AsyncWrite + Unpin>(
    connect_future: impl Future<Output = io::Result<S>>,
    pod_address: SocketAddr,
    probe: &HttpProbe,
) -> Result<u16, String> {
    let stream = connect_future.await;
    let stream = stream.map_err(|error| format!("dial tcp {pod_address}: connect: {error}"))?;
    if probe.is_tcp_only() {
        return Ok(http::StatusCode::OK.as_u16());
    }
    let text = |error: hyper::Error| error.to_string();
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(text)?;
    let request = http::Request::get(&probe.path)
        .header(http::header::HOST, pod_address.to_string())
        .header(http::header::USER_AGENT, "kube-probe/1.34")
        .header(http::header::CONNECTION, "close")
        .body(Empty::<Bytes>::new())
        .map_err(|error| error.to_string())?;
    let response = Box::pin(sender.send_request(request));
    // The connection makes progress only while polled. If it finishes first, the response future is ready with either
    // the response or an error.
    let response = match select(response, Box::pin(connection)).await {
        Either::Left((response, _)) => response,
        Either::Right((_, response)) => response.await,
    };
    Ok(response.map_err(text)?.status().as_u16())
}

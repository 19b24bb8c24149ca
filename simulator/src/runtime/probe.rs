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

pub use crate::compat::runtime_probe::*;
use crate::kubernetes::runtime::HttpProbe;

/// Sends an HTTP probe to the pod at `to`, over the stream that `connecting` opens. Returns the HTTP status code.
///
/// # Errors
/// If the connection fails or the probe times out. The message is the one that a real kubelet reports.
pub async fn http_get<S>(
    connecting: impl Future<Output = io::Result<S>>,
    to: SocketAddr,
    probe: &HttpProbe,
) -> Result<u16, String>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let url = format!("http://{to}{}", probe.path);
    let limit = Duration::from_secs(u64::from(probe.timeout_seconds.max(1)));
    let failed = |why: &str| format!("Get \"{url}\": {why}");
    match timeout(limit, send_probe(connecting, to, probe)).await {
        Ok(response) => response.map_err(|why| failed(&why)),
        Err(_) => Err(failed(
            "context deadline exceeded (Client.Timeout exceeded while awaiting headers)",
        )),
    }
}

async fn send_probe<S>(
    connecting: impl Future<Output = io::Result<S>>,
    to: SocketAddr,
    probe: &HttpProbe,
) -> Result<u16, String>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let stream = connecting.await.map_err(|error| format!("dial tcp {to}: connect: {error}"))?;
    if probe.is_tcp_only() {
        return Ok(http::StatusCode::OK.as_u16());
    }
    let text = |error: hyper::Error| error.to_string();
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(text)?;
    let request = http::Request::get(&probe.path)
        .header(http::header::HOST, to.to_string())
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

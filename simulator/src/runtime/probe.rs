//! One HTTP GET over any stream, as a kubelet probes.
//!
//! Owns: the request, its time limit, and the words for what went wrong.
//! Deliberately does not know: over which network, how often to probe and what follows.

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

/// The status that the pod at this address answered, or why there was none.
///
/// # Errors
/// In the words of a kubelet.
pub async fn get<S>(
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
    match timeout(limit, ask(connecting, to, probe)).await {
        Ok(answer) => answer.map_err(|why| failed(&why)),
        Err(_) => Err(failed(
            "context deadline exceeded (Client.Timeout exceeded while awaiting headers)",
        )),
    }
}

async fn ask<S>(
    connecting: impl Future<Output = io::Result<S>>,
    to: SocketAddr,
    probe: &HttpProbe,
) -> Result<u16, String>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let stream = connecting.await.map_err(|error| format!("dial tcp {to}: connect: {error}"))?;
    if probe.only_connects() {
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
    let answer = Box::pin(sender.send_request(request));
    // The connection does its work only while it is polled. When it ends first, the answer is
    // either there by then or never comes, and says which.
    let answer = match select(answer, Box::pin(connection)).await {
        Either::Left((answer, _)) => answer,
        Either::Right((_, answer)) => answer.await,
    };
    Ok(answer.map_err(text)?.status().as_u16())
}

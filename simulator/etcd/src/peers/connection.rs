//! Opens connections to a peer's port, and sends the first request on them.

use std::{io, time::Duration};

use simulator_net::Stream;
use tokio::time::timeout;

use super::protocol::{EncodedPeerResponse, PeerRequest, read_message, write_message};
use crate::{process::ProcessEnvironment, tls, urls::Url};

/// How long a connection may stay silent before TCP keepalive closes it: 30 s until the first probe, then nine probes
/// 15 s apart. Source: `NewTransport` in etcd's `client/pkg/transport`.
// rafthttp's `Dial` function has a 5 s timeout, but it does not apply: Go's `http.Transport` calls `DialContext`.
pub(crate) const TCP_KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(165);

/// Sends one request to `url` and returns the reply. `dial_timeout` limits the time to connect, since dialling an
/// unassigned address would hang. The wait for the reply is unlimited, as in etcd (`rafthttp.NewRoundTripper`).
pub(crate) async fn send_to_url(
    process: &ProcessEnvironment,
    url: &Url,
    request: &PeerRequest,
    dial_timeout: Duration,
) -> io::Result<EncodedPeerResponse> {
    let mut stream = timeout(dial_timeout, connect_to_peer(process, url)).await??;
    write_message(&mut stream, request).await?;
    read_message(&mut stream).await
}

pub(crate) async fn open_stream(
    process: &ProcessEnvironment,
    url: &Url,
    request: &PeerRequest,
    dial_timeout: Duration,
) -> io::Result<(Stream, EncodedPeerResponse)> {
    let mut stream = timeout(dial_timeout, connect_to_peer(process, url)).await??;
    let exchange = async {
        write_message(&mut stream, request).await?;
        read_message(&mut stream).await
    };
    let reply = timeout(TCP_KEEPALIVE_TIMEOUT, exchange).await??;
    Ok((stream, reply))
}

async fn connect_to_peer(process: &ProcessEnvironment, url: &Url) -> io::Result<Stream> {
    let stream = process.connect(url).await?;
    if url.is_secure() {
        return tls::connect_to_peer_with_tls(process, process.peer_tls(), url.host(), stream)
            .await;
    }
    Ok(stream)
}

//! Client side of the peer port: connects to peers to receive their Raft messages.
//!
//! Invariants: a peer is dialled at most once every 100 ms, with a fresh DNS lookup each time. As in etcd, a connection
//! that delivers no data stays open until TCP keepalive fails.

use std::{io, sync::Arc, time::Duration};

use protobuf::Message as _;
use raft::eraftpb::Message;
use simulator_net::Stream;
use tokio::{
    io::BufReader,
    sync::{Notify, watch},
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{Server, outbox::send_messages};
use crate::{
    peers::{
        connection::{TCP_KEEPALIVE_TIMEOUT, open_stream},
        protocol::{EncodedPeerResponse, PeerOperation, PeerResponse, read_frame},
    },
    process::{LogLevel, ProcessEnvironment},
    urls::Url,
    version::Version,
};

/// How long this member waits for a peer to connect and fetch its Raft messages. After this timeout, the member opens a
/// fallback connection to the peer and pushes the messages.
const INBOUND_PEER_CONNECTION_TIMEOUT: Duration = Duration::from_secs(1);
const REDIAL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a peer connection must be silent before this member may replace it. A healthy connection is never silent
/// for this long, because the peer sends keepalives.
const STREAM_STALL_TIMEOUT: Duration = Duration::from_secs(4);

/// Keeps a connection open on which this member receives Raft messages from `peer`. Redials whenever the connection
/// ends, using the latest URLs from the `urls` channel. Returns when that channel closes.
pub(super) async fn keep_peer_stream_open(
    server: Arc<Server>,
    peer: u64,
    mut urls: watch::Receiver<Vec<Url>>,
    dialled_by_peer: Arc<Notify>,
) {
    let mut last_logged = None;
    let known = urls.clone();
    let dialling = async {
        for attempt in 0.. {
            let again_at = Instant::now() + REDIAL_INTERVAL;
            let url = {
                let urls = known.borrow();
                urls.get(attempt % urls.len().max(1)).cloned()
            };
            let ended = match &url {
                Some(url) => dial_and_receive_from_peer(&server, peer, url, &dialled_by_peer).await,
                None => StreamEndReason::Rejected,
            };
            server.with_member_mut(|member, now| member.on_peer_disconnected(peer, now));
            server.peers().set_connected(peer, false);
            log_stream_end(server.process(), peer, &ended, &mut last_logged);
            if ended == StreamEndReason::Removed {
                server.with_member_mut(|member, _| member.stop_after_removal());
                return;
            }
            sleep_until(again_at).await;
        }
    };
    tokio::select! {
        biased;
        () = async { while urls.changed().await.is_ok() {} } => {}
        () = dialling => {}
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum StreamEndReason {
    Lost(io::ErrorKind),
    OtherCluster,
    Removed,
    Rejected,
}

async fn dial_and_receive_from_peer(
    server: &Arc<Server>,
    peer: u64,
    url: &Url,
    dialled_by_peer: &Notify,
) -> StreamEndReason {
    let mut request = server.peers().build_request(PeerOperation::Stream, peer);
    let limit = server.with_member(|member| {
        request.urls = member.config().advertise_peer.iter().map(ToString::to_string).collect();
        member.config().peer_dial_timeout()
    });
    match open_stream(server.process(), url, &request, limit).await {
        Ok((stream, reply)) => match reply.decode_response() {
            Some(PeerResponse::Streaming) => {
                let kind = tokio::select! {
                    biased;
                    kind = receive_messages(server, peer, &reply, stream, dialled_by_peer) => kind,
                    () = send_over_fallback_connection(server, peer, url, dialled_by_peer) => io::ErrorKind::Other,
                };
                let process = server.process();
                process.trace(format_args!("lost the stream from peer {peer:x}: {kind}"));
                StreamEndReason::Lost(kind)
            }
            Some(PeerResponse::OtherCluster) => StreamEndReason::OtherCluster,
            Some(PeerResponse::Removed) => StreamEndReason::Removed,
            _ => StreamEndReason::Rejected,
        },
        Err(error) => StreamEndReason::Lost(error.kind()),
    }
}

/// Sends Raft messages to `peer` over a fallback connection (etcd's "pipeline") if necessary. Never returns.
///
/// Normally `peer` connects to this member to fetch its messages. The fallback is used when `peer` fails to connect,
/// for example because it has an outdated address for this member.
async fn send_over_fallback_connection(
    server: &Arc<Server>,
    peer: u64,
    url: &Url,
    dialled_by_peer: &Notify,
) {
    if !server.peers().has_outgoing_stream(peer)
        && timeout(INBOUND_PEER_CONNECTION_TIMEOUT, dialled_by_peer.notified()).await.is_err()
    {
        while !server.peers().has_outgoing_stream(peer) {
            let request = server.peers().build_request(PeerOperation::Pipeline, peer);
            if let Ok((stream, reply)) =
                open_stream(server.process(), url, &request, INBOUND_PEER_CONNECTION_TIMEOUT).await
                && reply.decode_response() == Some(PeerResponse::Streaming)
                && let Some(outbox) = server.peers().open_outbox(peer)
            {
                // The loop reopens a broken connection.
                let _ = send_messages(server, peer, stream, outbox).await;
            }
            sleep(REDIAL_INTERVAL).await;
        }
    }
    std::future::pending().await
}

/// Receives a peer's Raft messages until the stream fails, and returns the error kind.
async fn receive_messages(
    server: &Arc<Server>,
    peer: u64,
    reply: &EncodedPeerResponse,
    stream: Stream,
    dialled_by_peer: &Notify,
) -> io::ErrorKind {
    let version = reply.version.parse().unwrap_or(Version::new(0, 0, 0));
    server.with_member_mut(|member, now| member.on_peer_connected(peer, version, now));
    server.peers().set_connected(peer, true);
    server.process().trace(format_args!("connected to peer {peer:x}"));
    let mut stream = BufReader::new(stream);
    loop {
        let body = tokio::select! {
            biased;
            frame = read_frame(&mut stream) => match frame {
                Ok(body) => body,
                Err(error) => return error.kind(),
            },
            () = wait_until_redial_needed(dialled_by_peer) => return io::ErrorKind::TimedOut,
        };
        if body.is_empty() {
            continue;
        }
        let mut message = Message::default();
        if message.merge_from_bytes(&body).is_err() {
            return io::ErrorKind::InvalidData;
        }
        server.with_member_mut(|member, now| member.step(message, now));
    }
}

/// Waits until it is time to replace a peer connection that delivers no data.
///
/// The wait ends when TCP keepalive times out. It ends early if the peer dials this member, which suggests that the
/// peer has restarted.
async fn wait_until_redial_needed(dialled_by_peer: &Notify) {
    sleep(STREAM_STALL_TIMEOUT).await;
    // Both the timeout and the notification end the wait. Real etcd always waits for the timeout, and meanwhile gets
    // the restarted peer's messages over a fallback connection (the "pipeline").
    let _ = timeout(TCP_KEEPALIVE_TIMEOUT - STREAM_STALL_TIMEOUT, dialled_by_peer.notified()).await;
}

/// Logs why the connection to `peer` ended, unless `reason` equals `last_logged`.
fn log_stream_end(
    process: &ProcessEnvironment,
    peer: u64,
    reason: &StreamEndReason,
    last_logged: &mut Option<StreamEndReason>,
) {
    if last_logged.as_ref() == Some(reason) {
        return;
    }
    *last_logged = Some(reason.clone());
    let peer = format!("{peer:x}");
    match reason {
        StreamEndReason::OtherCluster => {
            let message = "request sent was ignored by remote peer due to cluster ID mismatch";
            process.log(LogLevel::Warn, message, &[("remote-peer-id", &peer)]);
            process.trace(format_args!("{message} ({peer})"));
        }
        StreamEndReason::Lost(kind) => {
            let message = "lost TCP streaming connection with remote peer";
            let error = kind.to_string();
            process.log(LogLevel::Warn, message, &[("remote-peer-id", &peer), ("error", &error)]);
        }
        StreamEndReason::Removed | StreamEndReason::Rejected => {}
    }
}

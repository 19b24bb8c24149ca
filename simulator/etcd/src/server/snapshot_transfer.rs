//! Transfers a large database snapshot to a lagging peer. The time taken is the size divided by the bandwidth.
//!
//! Most of a large database is synthetic padding ([`grow_database`](crate::ProcessHandle::grow_database)), so no real
//! bytes are sent for it. The sender writes one empty frame per chunk, and waits as long as the chunk would take.
//!
//! Invariants, as in etcd: a transfer has its own connection and does not delay other messages. A transfer needs
//! connectivity in both directions. An interrupted transfer restarts from the beginning.

use std::{io, sync::Arc, time::Duration};

use protobuf::Message as _;
use raft::eraftpb::Message;
use simulator_net::Stream;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{sleep, timeout},
};

use super::Server;
use crate::peers::{
    connection::open_stream,
    protocol::{PeerOperation, PeerResponse, read_frame, write_frame},
};

/// How many chunks of a snapshot are sent per second. The chunk size is the bandwidth divided by this number. A
/// snapshot smaller than one chunk is sent as an ordinary Raft message instead.
const SNAPSHOT_CHUNKS_PER_SECOND: u64 = 10;
/// How long the receiver of a snapshot waits for more data before it closes the connection (`ConnReadTimeout` in etcd's
/// `rafthttp`).
const SNAPSHOT_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which the kernel stops retransmitting unacknowledged TCP data.
const TCP_RETRANSMIT_TIMEOUT: Duration = Duration::from_secs(924);

/// Starts sending the snapshot in `message` over a separate connection, if the snapshot is large. For a small snapshot,
/// sends nothing and returns `false`: the caller should send it as an ordinary Raft message.
pub(super) fn try_start_large_snapshot_transfer(server: &Arc<Server>, message: &Message) -> bool {
    let size = server.with_member(|member| member.state().store.bytes());
    let size = u64::try_from(size).unwrap_or_default();
    if size < server.process().bandwidth_bytes_per_second() / SNAPSHOT_CHUNKS_PER_SECOND {
        return false;
    }
    let copying = run_snapshot_transfer(Arc::clone(server), message.clone(), size);
    server.process().spawn(copying);
    true
}

async fn run_snapshot_transfer(server: Arc<Server>, message: Message, size: u64) {
    let (peer, process) = (message.to, server.process());
    let mebibytes = size >> 20;
    process.trace(format_args!("starts sending a {mebibytes} MiB snapshot to peer {peer:x}"));
    match send_snapshot(&server, &message, size).await {
        Ok(()) => {
            process.trace(format_args!(
                "finished sending a {mebibytes} MiB snapshot to peer {peer:x}"
            ));
            server.with_member_mut(|member, now| member.report_snapshot_sent(peer, now));
        }
        Err(error) => {
            let kind = error.kind();
            process.trace(format_args!("failed to send a snapshot to peer {peer:x}: {kind}"));
            server.with_member_mut(|member, _| member.report_unreachable(peer, true));
        }
    }
}

async fn send_snapshot(server: &Arc<Server>, message: &Message, size_bytes: u64) -> io::Result<()> {
    let peers = server.peers();
    let request = peers.build_request(PeerOperation::Snapshot, message.to);
    let limit = server.with_member(|member| member.config().peer_dial_timeout());
    let url = peers.urls_of(message.to).into_iter().next().ok_or(io::ErrorKind::NotFound)?;
    let (mut stream, reply) = open_stream(server.process(), &url, &request, limit).await?;
    if reply.decode_response() != Some(PeerResponse::Streaming) {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    let mut left = size_bytes;
    while left > 0 {
        let bandwidth =
            server.process().bandwidth_bytes_per_second().max(SNAPSHOT_CHUNKS_PER_SECOND);
        let chunk = left.min(bandwidth / SNAPSHOT_CHUNKS_PER_SECOND);
        sleep(Duration::from_micros(chunk * 1_000_000 / bandwidth)).await;
        left -= chunk;
        send_chunk(&mut stream, &[]).await?;
    }
    let body = message
        .write_to_bytes()
        .expect("encoding a Raft message should not fail: it has no required fields");
    send_chunk(&mut stream, &body).await
}

async fn send_chunk(stream: &mut Stream, chunk: &[u8]) -> io::Result<()> {
    let arriving = async {
        write_frame(stream, chunk).await?;
        stream.read_u8().await.map(drop)
    };
    timeout(TCP_RETRANSMIT_TIMEOUT, arriving).await?
}

/// Receives a snapshot in chunks and passes it to Raft once it is complete.
pub(crate) async fn receive_snapshot(server: &Arc<Server>, mut stream: Stream) -> io::Result<()> {
    loop {
        let chunk = timeout(SNAPSHOT_READ_TIMEOUT, read_frame(&mut stream)).await??;
        let is_last = !chunk.is_empty();
        if is_last {
            let mut message = Message::default();
            let read = message.merge_from_bytes(&chunk);
            read.map_err(|_| io::Error::from(io::ErrorKind::InvalidData))?;
            server.with_member_mut(|member, now| member.step(message, now));
        }
        stream.write_u8(1).await?;
        stream.flush().await?;
        if is_last {
            return stream.shutdown().await;
        }
    }
}

//! Server side of the peer port: accepts peers, answers their requests and streams Raft messages to them.
//!
//! Invariants: a removed member that connects is told that it was removed. A caller with a different cluster ID is
//! rejected, unless it asks for the member list or the version, which a new member needs in order to join.

use std::{io, sync::Arc, time::Duration};

use protobuf::Message as _;
use raft::eraftpb::Message;
use simulator_net::{Listener, Stream};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::mpsc,
    time::timeout,
};

use super::{
    OutgoingMessage,
    protocol::{
        EncodedPeerResponse, PeerOperation, PeerRequest, PeerResponse, append_frame, read_frame,
        read_message, write_message,
    },
    snapshot_transfer,
};
use crate::{member::Member, process::LogLevel, server::Server, state::Applied, tls, web};

const REQUEST_READ_TIMEOUT: Duration = Duration::from_secs(5);
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(1667);

pub(crate) async fn serve(server: Arc<Server>, mut listener: Box<dyn Listener>, is_secure: bool) {
    while let Ok((stream, _)) = listener.accept().await {
        let served = Arc::clone(&server);
        server.process().spawn(async move {
            // The dialling peer handles a broken connection.
            let _ = handle_connection(&served, stream, is_secure).await;
        });
    }
}

async fn accept_tls(server: &Arc<Server>, stream: Stream) -> io::Result<Stream> {
    let process = server.process();
    let tls = process.peer_tls().map(|tls| &tls.server);
    let (stream, _) =
        tls::accept_tls_and_get_client_name(process, tls, stream).await.inspect_err(|error| {
            let message = "rejected connection on peer endpoint";
            process.log(LogLevel::Warn, message, &[("error", &error.to_string())]);
        })?;
    Ok(stream)
}

enum ConnectionUseAfterReply {
    Nothing,
    /// Send this member's Raft messages to the peer.
    Messages(mpsc::Receiver<OutgoingMessage>),
    /// Receive the peer's Raft messages.
    Pipeline,
    /// Receive a database snapshot from the peer.
    Snapshot,
}

async fn handle_connection(server: &Arc<Server>, stream: Stream, tls: bool) -> io::Result<()> {
    let stream = if tls {
        let stream = accept_tls(server, stream).await?;
        timeout(REQUEST_READ_TIMEOUT, web::serve_peer_http(server, stream)).await??
    } else {
        Some(stream)
    };
    let Some(mut stream) = stream else { return Ok(()) };
    let request = timeout(REQUEST_READ_TIMEOUT, read_message::<PeerRequest>(&mut stream)).await??;
    let (response, mode) = handle_request(server, &request).await;
    let mut reply = EncodedPeerResponse::new(response);
    server.with_member(|member| {
        reply.cluster = member.state().cluster;
        reply.version = member.version().to_string();
        reply.cluster_version = member.state().cluster_version.clone().unwrap_or_default();
    });
    write_message(&mut stream, &reply).await?;
    match mode {
        ConnectionUseAfterReply::Messages(outbox) => {
            send_messages(server, request.from, stream, outbox).await
        }
        ConnectionUseAfterReply::Pipeline => receive_messages(server, stream).await,
        ConnectionUseAfterReply::Snapshot => {
            snapshot_transfer::receive_snapshot(server, stream).await
        }
        ConnectionUseAfterReply::Nothing => stream.shutdown().await,
    }
}

async fn handle_request(
    server: &Arc<Server>,
    request: &PeerRequest,
) -> (PeerResponse, ConnectionUseAfterReply) {
    let Some(kind) = request.decode_operation() else {
        return (PeerResponse::Misdirected, ConnectionUseAfterReply::Nothing);
    };
    let response = match kind {
        // A joining member sends these before it knows the cluster ID.
        PeerOperation::Members => {
            PeerResponse::Members(server.with_member(|member| member.state().members.list()))
        }
        PeerOperation::Version => PeerResponse::Version,
        _ => match reject_if_invalid_peer(server, request) {
            Some(rejection) => rejection,
            None => return handle_validated_peer_request(server, request, kind).await,
        },
    };
    (response, ConnectionUseAfterReply::Nothing)
}

fn reject_if_invalid_peer(server: &Arc<Server>, request: &PeerRequest) -> Option<PeerResponse> {
    let (cluster, own, is_removed) = server.with_member(|member| {
        let state = member.state();
        (state.cluster, member.id(), state.members.is_removed(request.from))
    });
    if request.cluster != cluster {
        if server.peers().record_cluster_id_mismatch_if_new(request.cluster) {
            let (ours, theirs) = (format!("{cluster:x}"), format!("{:x}", request.cluster));
            let fields = [("local-member-cluster-id", &*ours), ("remote-peer-cluster-id", &theirs)];
            server.process().log(LogLevel::Warn, "request cluster ID mismatch", &fields);
        }
        return Some(PeerResponse::OtherCluster);
    }
    if is_removed {
        return Some(PeerResponse::Removed);
    }
    (request.to != own).then_some(PeerResponse::Misdirected)
}

async fn handle_validated_peer_request(
    server: &Arc<Server>,
    request: &PeerRequest,
    kind: PeerOperation,
) -> (PeerResponse, ConnectionUseAfterReply) {
    let response = match kind {
        PeerOperation::Stream => {
            let peers = server.peers();
            return match peers.open_outbox(request.from) {
                Some(outbox) => {
                    (PeerResponse::Streaming, ConnectionUseAfterReply::Messages(outbox))
                }
                None => {
                    peers.register_unknown_peer(server, request.from, &request.urls);
                    (PeerResponse::Unknown, ConnectionUseAfterReply::Nothing)
                }
            };
        }
        PeerOperation::Pipeline => {
            return (PeerResponse::Streaming, ConnectionUseAfterReply::Pipeline);
        }
        PeerOperation::Snapshot => {
            return (PeerResponse::Streaming, ConnectionUseAfterReply::Snapshot);
        }
        PeerOperation::Promote(id) => match server.promote_learner_without_forwarding(id).await {
            Ok(Applied::Members(members)) => PeerResponse::Members(members),
            Ok(_) => {
                PeerResponse::Members(server.with_member(|member| member.state().members.list()))
            }
            Err(failure) => PeerResponse::Refused(failure),
        },
        PeerOperation::RenewLease(id) => {
            let renewed = server.with_member_mut(|member, now| member.renew_lease(id, now));
            renewed.map_or_else(PeerResponse::Refused, PeerResponse::Seconds)
        }
        PeerOperation::LeaseTtl(id) if server.with_member(Member::is_leader) => {
            PeerResponse::LeaseTtl(
                server
                    .with_member_mut(|member, now| member.remaining_and_granted_lease_ttl(id, now)),
            )
        }
        PeerOperation::LeaseTtl(_) => PeerResponse::Refused(crate::failure::Failure::NotLeader),
        PeerOperation::Hash(revision) => {
            PeerResponse::Hash(server.with_member(|member| member.hash_at_compaction(revision)))
        }
        PeerOperation::HashAtRevision(revision) => PeerResponse::HashAtRevision(
            server.with_member(|member| member.compact_revision_and_hash_at(revision)),
        ),
        PeerOperation::Members | PeerOperation::Version => PeerResponse::Misdirected,
    };
    (response, ConnectionUseAfterReply::Nothing)
}

/// Receives Raft messages on a connection that the sending peer dialled (etcd's "pipeline").
async fn receive_messages(server: &Arc<Server>, mut stream: Stream) -> io::Result<()> {
    loop {
        let body = read_frame(&mut stream).await?;
        let mut message = Message::default();
        if !body.is_empty() && message.merge_from_bytes(&body).is_ok() {
            server.with_member_mut(|member, now| member.step(message, now));
        }
    }
}

/// Streams queued Raft messages to a peer until the outbox or the connection closes.
pub(super) async fn send_messages(
    server: &Arc<Server>,
    peer: u64,
    stream: Stream,
    mut outbox: mpsc::Receiver<OutgoingMessage>,
) -> io::Result<()> {
    let (mut reading, mut writing) = tokio::io::split(stream);
    let sending = async {
        let mut buffer = Vec::new();
        loop {
            buffer.clear();
            let mut snapshot = false;
            match timeout(KEEPALIVE_INTERVAL, outbox.recv()).await {
                Ok(Some(message)) => {
                    snapshot |= append_message_and_report_if_snapshot(&mut buffer, &message)
                }
                Ok(None) => return writing.shutdown().await,
                Err(_) => append_frame(&mut buffer, &[]),
            }
            while let Ok(message) = outbox.try_recv() {
                snapshot |= append_message_and_report_if_snapshot(&mut buffer, &message);
            }
            writing.write_all(&buffer).await?;
            writing.flush().await?;
            if snapshot {
                server.with_member_mut(|member, now| member.report_snapshot_sent(peer, now));
            }
        }
    };
    let closing = async {
        // The peer sends nothing on this connection, so the read only detects a close.
        let mut end = [0];
        reading.read(&mut end).await.map(|_| ())
    };
    tokio::select! {
        biased;
        result = sending => result,
        result = closing => result,
    }
}

/// Appends `message` to `buffer` as one frame. Returns whether the message is a snapshot.
fn append_message_and_report_if_snapshot(buffer: &mut Vec<u8>, message: &OutgoingMessage) -> bool {
    append_frame(buffer, &message.body);
    message.is_snapshot
}

//! Server side of the peer port: accepts peers, answers their requests and streams Raft messages to them.
//!
//! Invariants: a removed member that connects is told that it was removed. A caller with a different cluster ID is
//! rejected, unless it asks for the member list or the version, which a new member needs in order to join.

use std::{io, sync::Arc, time::Duration};

use protobuf::Message as _;
use raft::eraftpb::Message;
use simulator_net::{Listener, Stream};
use tokio::{io::AsyncWriteExt, sync::mpsc, time::timeout};

use crate::{
    member::Member,
    peers::{
        OutgoingMessage,
        protocol::{
            EncodedPeerResponse, PeerOperation, PeerRequest, PeerResponse, read_frame,
            read_message, write_message,
        },
    },
    process::LogLevel,
    server::{Server, receive_snapshot, send_messages},
    state::Applied,
    tls, web,
};

const REQUEST_READ_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn serve(server: Arc<Server>, mut listener: Box<dyn Listener>, is_secure: bool) {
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

enum AfterReply {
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
        AfterReply::Messages(outbox) => send_messages(server, request.from, stream, outbox).await,
        AfterReply::Pipeline => receive_messages(server, stream).await,
        AfterReply::Snapshot => receive_snapshot(server, stream).await,
        AfterReply::Nothing => stream.shutdown().await,
    }
}

async fn handle_request(server: &Arc<Server>, request: &PeerRequest) -> (PeerResponse, AfterReply) {
    let Some(kind) = request.decode_operation() else {
        return (PeerResponse::Misdirected, AfterReply::Nothing);
    };
    // A joining member sends these before it knows the cluster ID.
    let is_open_to_all = matches!(kind, PeerOperation::Members | PeerOperation::Version);
    if !is_open_to_all && let Some(rejection) = reject_if_invalid_peer(server, request) {
        return (rejection, AfterReply::Nothing);
    }
    let response = match kind {
        PeerOperation::Members => PeerResponse::Members(server.member_list()),
        PeerOperation::Version => PeerResponse::Version,
        PeerOperation::Stream => {
            if let Some(outbox) = server.peers().open_outbox(request.from) {
                return (PeerResponse::Streaming, AfterReply::Messages(outbox));
            }
            server.peers().register_unknown_peer(request.from, &request.urls);
            server.sync_peers_with_membership();
            PeerResponse::Unknown
        }
        PeerOperation::Pipeline => return (PeerResponse::Streaming, AfterReply::Pipeline),
        PeerOperation::Snapshot => return (PeerResponse::Streaming, AfterReply::Snapshot),
        PeerOperation::Promote(id) => match server.promote_learner_without_forwarding(id).await {
            Ok(Applied::Members(members)) => PeerResponse::Members(members),
            Ok(_) => PeerResponse::Members(server.member_list()),
            Err(failure) => PeerResponse::Refused(failure),
        },
        PeerOperation::RenewLease(id) => {
            let renewed = server.with_member_mut(|member, now| member.renew_lease(id, now));
            renewed.map_or_else(PeerResponse::Refused, PeerResponse::Seconds)
        }
        PeerOperation::LeaseTtl(id) if server.with_member(Member::is_leader) => {
            PeerResponse::LeaseTtl(server.with_member_mut(|member, now| member.lease_ttls(id, now)))
        }
        PeerOperation::LeaseTtl(_) => PeerResponse::Refused(crate::failure::Failure::NotLeader),
        PeerOperation::Hash(revision) => {
            PeerResponse::Hash(server.with_member(|member| member.hash_at_compaction(revision)))
        }
        PeerOperation::HashAtRevision(revision) => PeerResponse::HashAtRevision(
            server.with_member(|member| member.compact_revision_and_hash_at(revision)),
        ),
    };
    (response, AfterReply::Nothing)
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

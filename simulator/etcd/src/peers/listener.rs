//! Server side of the peer port: admits peers, answers their requests and streams Raft messages to them.
//!
//! Invariants: a removed member is notified of its removal; a member of another cluster can only query the member list
//! and the version, which it needs in order to join.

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
        PeerReply, PeerRequest, PeerResponse, RequestKind, append_frame, read_frame, read_message,
        write_message,
    },
    snapshot_transfer,
};
use crate::{member::Member, process::LogLevel, server::Server, state::Applied, tls};

/// Time that a new connection has to send its request before it is closed.
const REQUEST_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between keepalive frames on an idle stream.
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(1667);

/// Accepts connections on the peer port until the process exits.
pub(crate) async fn serve(server: Arc<Server>, mut listener: Box<dyn Listener>, is_secure: bool) {
    while let Ok((stream, _)) = listener.accept().await {
        let served = Arc::clone(&server);
        server.process().spawn(async move {
            // The dialling peer handles a broken connection.
            let _ = match is_secure {
                false => handle_connection(&served, stream).await,
                true => match accept_tls(&served, stream).await {
                    Ok(stream) => handle_connection(&served, stream).await,
                    Err(error) => Err(error),
                },
            };
        });
    }
}

async fn accept_tls(server: &Arc<Server>, stream: Stream) -> io::Result<Stream> {
    let process = server.process();
    let tls = process.peer_tls().map(|tls| &tls.server);
    let greeted = tls::accept(process, tls, stream).await;
    let greeted = greeted.inspect_err(|error| {
        let message = "rejected connection on peer endpoint";
        process.log(LogLevel::Warn, message, &[("error", &error.to_string())]);
    });
    greeted.map(|(stream, _)| stream)
}

/// How a peer connection is used after the reply has been sent.
enum ConnectionMode {
    Nothing,
    /// Send this member's Raft messages to the peer.
    Messages(mpsc::Receiver<OutgoingMessage>),
    /// Receive the peer's Raft messages.
    Posts,
    /// Receive a database snapshot from the peer.
    Copy,
}

async fn handle_connection(server: &Arc<Server>, mut stream: Stream) -> io::Result<()> {
    let asked = timeout(REQUEST_READ_TIMEOUT, read_message::<PeerRequest>(&mut stream)).await;
    let question = asked.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    let (said, then) = handle_request(server, &question).await;
    let mut reply = PeerReply::new(said);
    server.with_member(|member| {
        reply.cluster = member.state().cluster;
        reply.version = member.version().to_string();
        reply.cluster_version = member.state().cluster_version.clone().unwrap_or_default();
    });
    write_message(&mut stream, &reply).await?;
    match then {
        ConnectionMode::Messages(letters) => {
            send_messages(server, question.from, stream, letters).await
        }
        ConnectionMode::Posts => receive_messages(server, stream).await,
        ConnectionMode::Copy => snapshot_transfer::receive_snapshot(server, stream).await,
        ConnectionMode::Nothing => stream.shutdown().await,
    }
}

async fn handle_request(
    server: &Arc<Server>,
    question: &PeerRequest,
) -> (PeerResponse, ConnectionMode) {
    let Some(ask) = question.request_kind() else {
        return (PeerResponse::NotMe, ConnectionMode::Nothing);
    };
    let said = match ask {
        // A joining member sends these before it knows the cluster ID.
        RequestKind::Members => {
            PeerResponse::Members(server.with_member(|member| member.state().members.list()))
        }
        RequestKind::Version => PeerResponse::Version,
        _ => match rejection_for(server, question) {
            Some(refusal) => refusal,
            None => return handle_member_request(server, question, ask).await,
        },
    };
    (said, ConnectionMode::Nothing)
}

fn rejection_for(server: &Arc<Server>, question: &PeerRequest) -> Option<PeerResponse> {
    let (cluster, own, is_removed) = server.with_member(|member| {
        let state = member.state();
        (state.cluster, member.id(), state.members.is_removed(question.from))
    });
    if question.cluster != cluster {
        if !server.peers().record_cluster_mismatch(question.cluster) {
            return Some(PeerResponse::OtherCluster);
        }
        let (ours, theirs) = (format!("{cluster:x}"), format!("{:x}", question.cluster));
        let fields = [("local-member-cluster-id", &*ours), ("remote-peer-cluster-id", &theirs)];
        server.process().log(LogLevel::Warn, "request cluster ID mismatch", &fields);
        return Some(PeerResponse::OtherCluster);
    }
    if is_removed {
        return Some(PeerResponse::Gone);
    }
    (question.to != own).then_some(PeerResponse::NotMe)
}

async fn handle_member_request(
    server: &Arc<Server>,
    question: &PeerRequest,
    ask: RequestKind,
) -> (PeerResponse, ConnectionMode) {
    let said = match ask {
        RequestKind::Stream => {
            let peers = server.peers();
            return match peers.open_outbox(question.from) {
                Some(letters) => (PeerResponse::Streaming, ConnectionMode::Messages(letters)),
                None => {
                    peers.add_remote(server, question.from, &question.urls);
                    (PeerResponse::Unknown, ConnectionMode::Nothing)
                }
            };
        }
        RequestKind::Post => return (PeerResponse::Streaming, ConnectionMode::Posts),
        RequestKind::Copy => return (PeerResponse::Streaming, ConnectionMode::Copy),
        RequestKind::Promote(id) => match server.promote_as_leader(id).await {
            Ok(Applied::Members(members)) => PeerResponse::Members(members),
            Ok(_) => {
                PeerResponse::Members(server.with_member(|member| member.state().members.list()))
            }
            Err(failure) => PeerResponse::Refused(failure),
        },
        RequestKind::RenewLease(id) => {
            match server.with_member_mut(|member, now| member.renew_lease(id, now)) {
                Ok(seconds) => PeerResponse::Seconds(seconds),
                Err(failure) => PeerResponse::Refused(failure),
            }
        }
        RequestKind::LeaseLeft(id) if server.with_member(Member::is_leader) => {
            PeerResponse::LeaseLeft(server.with_member_mut(|member, now| member.lease_ttl(id, now)))
        }
        RequestKind::LeaseLeft(_) => PeerResponse::Refused(crate::failure::Failure::NotLeader),
        RequestKind::Hash(revision) => {
            PeerResponse::Hash(server.with_member(|member| member.hash_at_compaction(revision)))
        }
        RequestKind::HashAtRevision(revision) => PeerResponse::HashAtRevision(
            server.with_member(|member| member.hash_at_revision(revision)),
        ),
        RequestKind::Members | RequestKind::Version => PeerResponse::NotMe,
    };
    (said, ConnectionMode::Nothing)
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
    mut letters: mpsc::Receiver<OutgoingMessage>,
) -> io::Result<()> {
    let (mut reading, mut writing) = tokio::io::split(stream);
    let sending = async {
        let mut buffer = Vec::new();
        loop {
            buffer.clear();
            let mut snapshot = false;
            match timeout(KEEPALIVE_INTERVAL, letters.recv()).await {
                Ok(Some(letter)) => snapshot |= append_message(&mut buffer, &letter),
                Ok(None) => return writing.shutdown().await,
                Err(_) => append_frame(&mut buffer, &[]),
            }
            while let Ok(letter) = letters.try_recv() {
                snapshot |= append_message(&mut buffer, &letter);
            }
            writing.write_all(&buffer).await?;
            writing.flush().await?;
            if snapshot {
                server.with_member_mut(|member, now| member.report_snapshot_sent(peer, now));
            }
        }
    };
    let hanging_up = async {
        // The peer sends nothing on this connection, so the read only detects a close.
        let mut end = [0];
        reading.read(&mut end).await.map(|_| ())
    };
    tokio::select! {
        biased;
        result = sending => result,
        result = hanging_up => result,
    }
}

fn append_message(buffer: &mut Vec<u8>, letter: &OutgoingMessage) -> bool {
    append_frame(buffer, &letter.body);
    letter.is_snapshot
}

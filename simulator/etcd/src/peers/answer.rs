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
    Letter, copy,
    wire::{Ask, Question, Reply, Said, put_frame, read_frame, read_message, write_message},
};
use crate::{member::Member, process::Level, server::Server, state::Applied, tls};

/// Time that a new connection has to send its request before it is closed.
const PATIENCE: Duration = Duration::from_secs(5);
/// Interval between keepalive frames on an idle stream.
const SHOW_LIFE: Duration = Duration::from_millis(1667);

/// Accepts connections on the peer port until the process exits.
pub(crate) async fn serve(server: Arc<Server>, mut listener: Box<dyn Listener>, is_secure: bool) {
    while let Ok((stream, _)) = listener.accept().await {
        let served = Arc::clone(&server);
        server.process().spawn(async move {
            // The dialling peer handles a broken connection.
            let _ = match is_secure {
                false => answer(&served, stream).await,
                true => match greet(&served, stream).await {
                    Ok(stream) => answer(&served, stream).await,
                    Err(error) => Err(error),
                },
            };
        });
    }
}

async fn greet(server: &Arc<Server>, stream: Stream) -> io::Result<Stream> {
    let process = server.process();
    let tls = process.peer_tls().map(|tls| &tls.server);
    let greeted = tls::accept(process, tls, stream).await;
    let greeted = greeted.inspect_err(|error| {
        let message = "rejected connection on peer endpoint";
        process.log(Level::Warn, message, &[("error", &error.to_string())]);
    });
    greeted.map(|(stream, _)| stream)
}

/// How a peer connection is used after the reply has been sent.
enum Then {
    Nothing,
    /// Send this member's Raft messages to the peer.
    Messages(mpsc::Receiver<Letter>),
    /// Receive the peer's Raft messages.
    Posts,
    /// Receive a database snapshot from the peer.
    Copy,
}

async fn answer(server: &Arc<Server>, mut stream: Stream) -> io::Result<()> {
    let asked = timeout(PATIENCE, read_message::<Question>(&mut stream)).await;
    let question = asked.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    let (said, then) = decide(server, &question).await;
    let mut reply = Reply::new(said);
    server.look(|member| {
        reply.cluster = member.state().cluster;
        reply.version = member.version().to_string();
        reply.cluster_version = member.state().cluster_version.clone().unwrap_or_default();
    });
    write_message(&mut stream, &reply).await?;
    match then {
        Then::Messages(letters) => deliver(server, question.from, stream, letters).await,
        Then::Posts => take(server, stream).await,
        Then::Copy => copy::take(server, stream).await,
        Then::Nothing => stream.shutdown().await,
    }
}

async fn decide(server: &Arc<Server>, question: &Question) -> (Said, Then) {
    let Some(ask) = question.ask() else {
        return (Said::NotMe, Then::Nothing);
    };
    let said = match ask {
        // A joining member sends these before it knows the cluster ID.
        Ask::Members => Said::Members(server.look(|member| member.state().members.list())),
        Ask::Version => Said::Version,
        _ => match refuse(server, question) {
            Some(refusal) => refusal,
            None => return welcome(server, question, ask).await,
        },
    };
    (said, Then::Nothing)
}

fn refuse(server: &Arc<Server>, question: &Question) -> Option<Said> {
    let (cluster, own, is_removed) = server.look(|member| {
        let state = member.state();
        (state.cluster, member.id(), state.members.is_removed(question.from))
    });
    if question.cluster != cluster {
        if !server.peers().turn_away(question.cluster) {
            return Some(Said::OtherCluster);
        }
        let (ours, theirs) = (format!("{cluster:x}"), format!("{:x}", question.cluster));
        let fields = [("local-member-cluster-id", &*ours), ("remote-peer-cluster-id", &theirs)];
        server.process().log(Level::Warn, "request cluster ID mismatch", &fields);
        return Some(Said::OtherCluster);
    }
    if is_removed {
        return Some(Said::Gone);
    }
    (question.to != own).then_some(Said::NotMe)
}

async fn welcome(server: &Arc<Server>, question: &Question, ask: Ask) -> (Said, Then) {
    let said = match ask {
        Ask::Stream => {
            let peers = server.peers();
            return match peers.open_outbox(question.from) {
                Some(letters) => (Said::Streaming, Then::Messages(letters)),
                None => {
                    peers.hear_of(server, question.from, &question.urls);
                    (Said::Unknown, Then::Nothing)
                }
            };
        }
        Ask::Post => return (Said::Streaming, Then::Posts),
        Ask::Copy => return (Said::Streaming, Then::Copy),
        Ask::Promote(id) => match server.promote_here(id).await {
            Ok(Applied::Members(members)) => Said::Members(members),
            Ok(_) => Said::Members(server.look(|member| member.state().members.list())),
            Err(failure) => Said::Refused(failure),
        },
        Ask::RenewLease(id) => match server.act(|member, now| member.renew_lease(id, now)) {
            Ok(seconds) => Said::Seconds(seconds),
            Err(failure) => Said::Refused(failure),
        },
        Ask::LeaseLeft(id) if server.look(Member::is_leader) => {
            Said::LeaseLeft(server.act(|member, now| member.lease_left(id, now)))
        }
        Ask::LeaseLeft(_) => Said::Refused(crate::failure::Failure::NotLeader),
        Ask::Hash(revision) => {
            Said::Hash(server.look(|member| member.hash_at_compaction(revision)))
        }
        Ask::HashAtRevision(revision) => {
            Said::HashAtRevision(server.look(|member| member.hash_at_revision(revision)))
        }
        Ask::Members | Ask::Version => Said::NotMe,
    };
    (said, Then::Nothing)
}

/// Receives Raft messages on a connection that the sending peer dialled (etcd's "pipeline").
async fn take(server: &Arc<Server>, mut stream: Stream) -> io::Result<()> {
    loop {
        let body = read_frame(&mut stream).await?;
        let mut message = Message::default();
        if !body.is_empty() && message.merge_from_bytes(&body).is_ok() {
            server.act(|member, now| member.step(message, now));
        }
    }
}

/// Streams queued Raft messages to a peer until the outbox or the connection closes.
pub(super) async fn deliver(
    server: &Arc<Server>,
    peer: u64,
    stream: Stream,
    mut letters: mpsc::Receiver<Letter>,
) -> io::Result<()> {
    let (mut reading, mut writing) = tokio::io::split(stream);
    let sending = async {
        let mut buffer = Vec::new();
        loop {
            buffer.clear();
            let mut snapshot = false;
            match timeout(SHOW_LIFE, letters.recv()).await {
                Ok(Some(letter)) => snapshot |= pack(&mut buffer, &letter),
                Ok(None) => return writing.shutdown().await,
                Err(_) => put_frame(&mut buffer, &[]),
            }
            while let Ok(letter) = letters.try_recv() {
                snapshot |= pack(&mut buffer, &letter);
            }
            writing.write_all(&buffer).await?;
            writing.flush().await?;
            if snapshot {
                server.act(|member, now| member.snapshot_sent(peer, now));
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

fn pack(buffer: &mut Vec<u8>, letter: &Letter) -> bool {
    put_frame(buffer, &letter.body);
    letter.is_snapshot
}

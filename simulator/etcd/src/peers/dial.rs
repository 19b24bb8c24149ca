//! Client side of the peer port: dials peers for their message streams and for single requests.
//!
//! Invariants: a peer is dialled at most every 100 ms, with a fresh DNS lookup each time; as in etcd, a silent stream
//! stays open until TCP keepalive fails.

use std::{io, sync::Arc, time::Duration};

use protobuf::Message as _;
use raft::eraftpb::Message;
use simulator_net::Stream;
use tokio::{
    io::BufReader,
    sync::{Notify, watch},
    time::{Instant, sleep, sleep_until, timeout},
};

use super::answer::deliver;
use super::wire::{Ask, Question, Reply, Said, read_frame, read_message, write_message};
use crate::{
    process::{Level, Process},
    server::Server,
    urls::Url,
    version::Version,
};

/// Time to wait for a peer to dial back before falling back to a pipeline connection.
const CALLS_WITHIN: Duration = Duration::from_secs(1);
/// Minimum interval between dial attempts.
const AGAIN: Duration = Duration::from_millis(100);
/// Idle time after which TCP keepalive closes a connection: 30 s until the first probe, then nine probes 15 s apart
/// (Go's `net.Dialer`, as configured by `NewTransport` in etcd's `client/pkg/transport`). rafthttp's 5 s timeout never
/// applies: it is set in `Dial`, which `http.Transport` ignores when `DialContext` is set.
const SILENCE: Duration = Duration::from_secs(165);
/// Idle time after which a stream counts as stalled. A healthy stream sends keepalives more often.
const QUIET: Duration = Duration::from_secs(4);

/// Redials the stream from a peer until the `urls` sender is dropped. A URL change only affects the next attempt.
pub(super) async fn keep_stream(
    server: Arc<Server>,
    peer: u64,
    mut urls: watch::Receiver<Vec<Url>>,
    calls: Arc<Notify>,
) {
    let mut complained = None;
    let known = urls.clone();
    let dialling = async {
        for attempt in 0.. {
            let again_at = Instant::now() + AGAIN;
            let url = {
                let urls = known.borrow();
                urls.get(attempt % urls.len().max(1)).cloned()
            };
            let ended = match &url {
                Some(url) => stream_once(&server, peer, url, &calls).await,
                None => Ended::NotTaken,
            };
            server.act(|member, now| member.link_down(peer, now));
            server.peers().connected(peer, false);
            complain(server.process(), peer, &ended, &mut complained);
            if ended == Ended::Gone {
                server.act(|member, _| member.told_removed());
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

/// Why a stream ended.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Ended {
    Lost(io::ErrorKind),
    OtherCluster,
    Gone,
    NotTaken,
}

async fn stream_once(server: &Arc<Server>, peer: u64, url: &Url, calls: &Notify) -> Ended {
    let mut question = server.peers().question(Ask::Stream, peer);
    let limit = server.look(|member| {
        question.urls = member.config().advertise_peer.iter().map(ToString::to_string).collect();
        member.config().peer_dial_timeout()
    });
    match open(server.process(), url, &question, limit).await {
        Ok((stream, reply)) => match reply.said() {
            Some(Said::Streaming) => {
                let kind = tokio::select! {
                    biased;
                    kind = receive(server, peer, &reply, stream, calls) => kind,
                    () = post(server, peer, url, calls) => io::ErrorKind::Other,
                };
                let process = server.process();
                process.trace(format_args!("lost the stream from peer {peer:x}: {kind}"));
                Ended::Lost(kind)
            }
            Some(Said::OtherCluster) => Ended::OtherCluster,
            Some(Said::Gone) => Ended::Gone,
            _ => Ended::NotTaken,
        },
        Err(error) => Ended::Lost(error.kind()),
    }
}

/// Pushes Raft messages to a peer that does not dial this member, for example because it has a stale address (etcd's
/// "pipeline"). Never returns.
async fn post(server: &Arc<Server>, peer: u64, url: &Url, calls: &Notify) {
    if !server.peers().is_called_by(peer) && timeout(CALLS_WITHIN, calls.notified()).await.is_err()
    {
        while !server.peers().is_called_by(peer) {
            let question = server.peers().question(Ask::Post, peer);
            if let Ok((stream, reply)) = open(server.process(), url, &question, CALLS_WITHIN).await
                && reply.said() == Some(Said::Streaming)
                && let Some(letters) = server.peers().open_outbox(peer)
            {
                // The loop reopens a broken connection.
                let _ = deliver(server, peer, stream, letters).await;
            }
            sleep(AGAIN).await;
        }
    }
    std::future::pending().await
}

/// Receives a peer's Raft messages until the stream fails, and returns the error kind.
async fn receive(
    server: &Arc<Server>,
    peer: u64,
    reply: &Reply,
    stream: Stream,
    calls: &Notify,
) -> io::ErrorKind {
    let version = reply.version.parse().unwrap_or(Version::new(0, 0, 0));
    server.act(|member, now| member.link_up(peer, version, now));
    server.peers().connected(peer, true);
    server.process().trace(format_args!("connected to peer {peer:x}"));
    let mut stream = BufReader::new(stream);
    loop {
        let body = tokio::select! {
            biased;
            frame = read_frame(&mut stream) => match frame {
                Ok(body) => body,
                Err(error) => return error.kind(),
            },
            () = given_up(calls) => return io::ErrorKind::TimedOut,
        };
        if body.is_empty() {
            continue;
        }
        let mut message = Message::default();
        if message.merge_from_bytes(&body).is_err() {
            return io::ErrorKind::InvalidData;
        }
        server.act(|member, now| member.step(message, now));
    }
}

/// Completes when a silent stream should be redialled: on TCP keepalive timeout, or when the peer dials this member.
/// The latter stands in for etcd's "pipeline", which a restarted peer uses until its stream is redialled.
async fn given_up(calls: &Notify) {
    sleep(QUIET).await;
    // Both the timeout and the notification end the wait.
    let _ = timeout(SILENCE - QUIET, calls.notified()).await;
}

/// Logs why a stream ended, unless the reason is the same as last time.
fn complain(process: &Process, peer: u64, ended: &Ended, last: &mut Option<Ended>) {
    if last.as_ref() == Some(ended) {
        return;
    }
    *last = Some(ended.clone());
    let peer = format!("{peer:x}");
    match ended {
        Ended::OtherCluster => {
            let message = "request sent was ignored by remote peer due to cluster ID mismatch";
            process.log(Level::Warn, message, &[("remote-peer-id", &peer)]);
            process.trace(format_args!("{message} ({peer})"));
        }
        Ended::Lost(kind) => {
            let message = "lost TCP streaming connection with remote peer";
            let error = kind.to_string();
            process.log(Level::Warn, message, &[("remote-peer-id", &peer), ("error", &error)]);
        }
        Ended::Gone | Ended::NotTaken => {}
    }
}

/// Sends one request to `url` and waits for the reply without a timeout. As in etcd (`rafthttp.NewRoundTripper`), only
/// connecting is bounded, by `dial`, because packets to an unassigned address are silently dropped.
pub(crate) async fn ask_url(
    process: &Process,
    url: &Url,
    question: &Question,
    dial: Duration,
) -> io::Result<Reply> {
    let late = |_| io::Error::from(io::ErrorKind::TimedOut);
    let dialled = timeout(dial, process.connect_to_peer(url)).await;
    let mut stream = dialled.map_err(late)??;
    write_message(&mut stream, question).await?;
    read_message(&mut stream).await
}

/// Connects to `url`, sends a request, and returns the open stream with the reply.
pub(super) async fn open(
    process: &Process,
    url: &Url,
    question: &Question,
    limit: Duration,
) -> io::Result<(Stream, Reply)> {
    let late = |_| io::Error::from(io::ErrorKind::TimedOut);
    let dialled = timeout(limit, process.connect_to_peer(url)).await;
    let mut stream = dialled.map_err(late)??;
    let asked = async {
        write_message(&mut stream, question).await?;
        read_message(&mut stream).await
    };
    let reply = timeout(SILENCE, asked).await.map_err(late)??;
    Ok((stream, reply))
}

//! The peer transport, which carries Raft messages between members.
//!
//! Each member dials its peers in order to receive their messages. A sender queues messages in one outbox per receiver,
//! and writes them to the connection that the receiver opened.
//!
//! Invariants: a peer counts as connected exactly while the connection that delivers its messages is open. A sender
//! drops its messages if it has no connection to their receiver.

pub(crate) mod connection;
pub(crate) mod protocol;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use tokio::sync::{Notify, mpsc, watch};

use super::{member::Member, process::ProcessEnvironment, urls::Url};
use connection::send_to_url;
use protocol::{PeerOperation, PeerResponse};

/// Maximum number of messages queued for a peer. Further messages are dropped, as in etcd.
const OUTBOX_CAPACITY: usize = 4096;

pub(super) struct PeerTransport {
    own: u64,
    cluster: u64,
    process: Arc<ProcessEnvironment>,
    /// Extra peer URLs, by member ID (etcd's `AddRemote`). With these, a lagging member can reach a leader that is not
    /// in its member list yet.
    ///
    /// The map is filled when this member joins, and whenever an unknown peer connects and sends its URLs.
    remotes: Mutex<BTreeMap<u64, Vec<String>>>,
    table: Mutex<BTreeMap<u64, Peer>>,
    /// The last mismatched cluster ID that was rejected. Used to log the mismatch only once.
    last_mismatch: Mutex<Option<u64>>,
    dial_timeout: Duration,
}

struct Peer {
    urls: Vec<String>,
    outbox: Option<mpsc::Sender<OutgoingMessage>>,
    /// Raft proposals that are queued until this peer connects. Real etcd needs no such queue, because it can send
    /// proposals over a fallback connection.
    held_proposals: Vec<OutgoingMessage>,
    /// Tells the task that dials this peer which URLs to use. Dropping this channel sender stops that task.
    dial_urls: watch::Sender<Vec<Url>>,
    /// Notified when the peer dials this member to receive Raft messages.
    dial_in: Arc<Notify>,
    /// Whether the peer is connected. `None` until the first connection.
    connected: Option<bool>,
}

pub(super) struct OutgoingMessage {
    pub(super) body: Vec<u8>,
    pub(super) is_snapshot: bool,
}

impl PeerTransport {
    pub(super) fn new(
        process: Arc<ProcessEnvironment>,
        own: u64,
        cluster: u64,
        remotes: BTreeMap<u64, Vec<String>>,
        dial_timeout: Duration,
    ) -> Self {
        let remotes = Mutex::new(remotes);
        let (table, last_mismatch) = (Mutex::default(), Mutex::default());
        Self { own, cluster, process, remotes, dial_timeout, table, last_mismatch }
    }

    pub(super) fn peer_count(&self) -> usize {
        self.table.lock().len()
    }

    /// Returns the URLs of each peer that `member` should be connected to.
    pub(super) fn desired_peer_urls(&self, member: &Member) -> BTreeMap<u64, Vec<String>> {
        let members = &member.state().members;
        let remotes = self.remotes.lock();
        let remotes = remotes.iter().filter(|(id, _)| !members.is_removed(**id));
        let mut desired: BTreeMap<u64, Vec<String>> =
            remotes.map(|(id, urls)| (*id, urls.clone())).collect();
        desired.extend(members.list().into_iter().map(|peer| (peer.id, peer.peer_ur_ls)));
        desired.remove(&self.own);
        desired
    }

    /// Makes `desired` the peer table. Calls `start_dialling` for each new peer, with its ID, its URLs, and the signal
    /// that it has dialled this member. The channel of the URLs closes when the peer leaves the table.
    pub(super) fn set_peers(
        &self,
        desired: BTreeMap<u64, Vec<String>>,
        start_dialling: impl Fn(u64, watch::Receiver<Vec<Url>>, Arc<Notify>),
    ) {
        let mut table = self.table.lock();
        table.retain(|id, _| desired.contains_key(id));
        for (id, urls) in desired {
            let targets = urls.iter().filter_map(|url| Url::parse(url).ok()).collect();
            if let Some(peer) = table.get_mut(&id) {
                if peer.urls != urls {
                    peer.urls = urls;
                    peer.dial_urls.send_replace(targets);
                }
                continue;
            }
            let (dial_urls, urls_to_dial) = watch::channel(targets);
            let dial_in = Arc::new(Notify::new());
            start_dialling(id, urls_to_dial, Arc::clone(&dial_in));
            let held_proposals = Vec::new();
            let peer =
                Peer { urls, outbox: None, held_proposals, dial_urls, dial_in, connected: None };
            table.insert(id, peer);
        }
    }

    /// Queues a Raft message for its recipient. Returns `false` if the message was dropped.
    pub(super) fn try_queue_raft_message(&self, message: &Message) -> bool {
        let mut table = self.table.lock();
        let Some(peer) = table.get_mut(&message.to) else { return false };
        let kind = message.get_msg_type();
        let body = message
            .write_to_bytes()
            .expect("encoding a Raft message should not fail: it has no required fields");
        let is_snapshot = kind == MessageType::MsgSnapshot;
        let encoded = OutgoingMessage { body, is_snapshot };
        match &peer.outbox {
            Some(outbox) => outbox.try_send(encoded).is_ok(),
            None if kind == MessageType::MsgPropose
                && peer.held_proposals.len() < OUTBOX_CAPACITY =>
            {
                peer.held_proposals.push(encoded);
                true
            }
            None => false,
        }
    }

    /// Sends one request to a peer on a new connection. Returns `None` if none of its URLs responds.
    pub(super) async fn send_request(
        &self,
        peer: u64,
        operation: PeerOperation,
    ) -> Option<PeerResponse> {
        let request = self.build_request(operation, peer);
        for url in self.urls_of(peer) {
            if let Ok(reply) = send_to_url(&self.process, &url, &request, self.dial_timeout).await {
                return reply.decode_response();
            }
        }
        None
    }

    pub(super) fn urls_of(&self, peer: u64) -> Vec<Url> {
        let table = self.table.lock();
        let urls = table.get(&peer).map_or(&[][..], |peer| &peer.urls);
        urls.iter().filter_map(|url| Url::parse(url).ok()).collect()
    }

    /// Registers a peer that has connected, but whose `member add` entry has not reached this member's log yet.
    pub(super) fn register_unknown_peer(&self, id: u64, urls: &[String]) {
        self.remotes.lock().insert(id, urls.to_vec());
    }

    /// Creates the queue of outgoing messages for `peer`, which has just connected. Returns `None` for an unknown peer.
    pub(super) fn open_outbox(&self, peer: u64) -> Option<mpsc::Receiver<OutgoingMessage>> {
        let mut table = self.table.lock();
        let (outbox, receiver) = mpsc::channel(OUTBOX_CAPACITY);
        let peer = table.get_mut(&peer)?;
        for encoded in peer.held_proposals.drain(..) {
            // Cannot overflow: `held_proposals` has the same limit as the outbox.
            let _ = outbox.try_send(encoded);
        }
        peer.outbox = Some(outbox);
        peer.connected = Some(true);
        peer.dial_in.notify_waiters();
        Some(receiver)
    }

    pub(super) fn has_outgoing_stream(&self, peer: u64) -> bool {
        let table = self.table.lock();
        let outbox = table.get(&peer).and_then(|peer| peer.outbox.as_ref());
        outbox.is_some_and(|outbox| !outbox.is_closed())
    }

    /// Records whether a peer is connected. A disconnect is ignored if the peer was never connected.
    pub(super) fn set_connected(&self, peer: u64, connected: bool) {
        let mut table = self.table.lock();
        let known = table.get_mut(&peer).map(|peer| &mut peer.connected);
        if let Some(known) = known.filter(|known| connected || known.is_some()) {
            *known = Some(connected);
        }
    }

    /// Returns the ID of each peer that has ever been connected, and whether it is connected now.
    pub(super) fn peer_ids_with_connected_flag(&self) -> Vec<(u64, bool)> {
        let table = self.table.lock();
        table.iter().filter_map(|(id, peer)| Some((*id, peer.connected?))).collect()
    }

    /// Records that a peer was rejected because it belongs to another cluster. Returns `false` if the previous
    /// rejection was for the same cluster ID, so that the caller can avoid logging it again.
    pub(super) fn record_cluster_id_mismatch_if_new(&self, cluster: u64) -> bool {
        self.last_mismatch.lock().replace(cluster) != Some(cluster)
    }

    pub(super) fn build_request(&self, kind: PeerOperation, to: u64) -> protocol::PeerRequest {
        protocol::PeerRequest::new(kind, self.cluster, self.own, to)
    }
}

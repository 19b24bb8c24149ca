//! One etcd member as a synchronous state machine, without I/O. Its inputs are the time, Raft messages, client
//! requests, and peers connecting or disconnecting. Its outputs are [`PendingSideEffects`].
//!
//! Invariants: a request is answered at most once. When the member stops, pending requests fail with
//! [`Failure::Stopped`], and the member does nothing more.

mod apply;
mod periodic;
mod reads;
mod reconfigure;
mod snapshots;
mod ticks;

use std::{collections::BTreeMap, time::Duration};

use prost::Message as _;
use raft::eraftpb::Message;
use tokio::sync::oneshot;

use super::{
    auth::AuthInfo,
    command::{Op, ReplicatedCommand},
    config::Config,
    consensus::{RaftNode, RaftOutput, RaftPanic, splitmix64},
    disk::{DataDir, DataDirHandle},
    failure::Failure,
    state::{Applied, ReplicatedState},
    version::{Quirks, Version},
};
use periodic::LeaseDeadlines;
use reads::PendingReads;
use ticks::TickSchedule;

pub(super) use apply::{decode_command, decode_membership_change, encode_membership_change};
pub(super) use snapshots::{decode_snapshot, encode_snapshot};

pub(super) type ResponseReceiver<T> = oneshot::Receiver<Result<T, Failure>>;
type ResponseSender<T> = oneshot::Sender<Result<T, Failure>>;

/// The state machine of one etcd member: Raft, the applied state and pending requests.
pub(super) struct Member {
    id: u64,
    version: Version,
    config: Config,
    dir: DataDirHandle,
    raft: RaftNode,
    state: ReplicatedState,
    applied: u64,
    /// The commit index found on disk at startup, which `/metrics` initially reports as the applied index. Cleared as
    /// soon as the member applies a new entry or installs a snapshot.
    replayed: Option<u64>,
    snapshot_at: u64,
    /// Whether a Raft snapshot is due because [`Op::Grow`] changed the padding that simulates a large database. Only a
    /// snapshot can transfer the padding to other members, because the Raft log does not contain it.
    padding_needs_snapshot: bool,
    allocated: i64,
    /// The size in use that the member still reports, or 0. See [`Member::db_size_in_use_bytes`].
    stale_size_in_use: i64,
    format: Option<Version>,
    links: BTreeMap<u64, PeerConnection>,
    waiting: BTreeMap<u64, ResponseSender<Applied>>,
    next_request: u64,
    reads: PendingReads,
    leases: LeaseDeadlines,
    ticks: TickSchedule,
    leadership: ObservedLeadership,
    effects: PendingSideEffects,
    /// Whether an fsync was requested through [`PendingSideEffects::sync`] and has not finished.
    syncing: bool,
    stopped: bool,
}

/// An open connection that delivers a peer's Raft messages. Holds its start time and the peer's etcd version.
#[derive(Clone, Copy, Debug)]
struct PeerConnection {
    /// When the peer became active. `None` if it is marked as inactive although its connection works.
    since: Option<Duration>,
    version: Version,
}

/// The leader and term that this member last saw, and when that leader was elected.
#[derive(Clone, Copy, Debug, Default)]
struct ObservedLeadership {
    leader: u64,
    leads: bool,
    term: u64,
    elected_at: Duration,
}

/// Side effects that the `Server` must carry out for the member.
#[derive(Debug, Default)]
pub(super) struct PendingSideEffects {
    pub(super) messages: Vec<Message>,
    /// Whether the membership or a member's URLs changed.
    pub(super) members_changed: bool,
    pub(super) leader_changed: bool,
    pub(super) has_new_revision: bool,
    /// The duration of the fsync that has just started, if any. After this time, the `Server` must call
    /// [`Member::on_sync_finished`].
    pub(super) sync: Option<Duration>,
    /// Whether the server must raise a NOSPACE alarm: a write has reached this member's quota, and no alarm is active.
    pub(super) full: bool,
    pub(super) end: Option<MemberExitReason>,
    pub(super) lines: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MemberExitReason {
    Removed,
    /// The member's log lacks entries that it had acknowledged to the leader.
    LogLost {
        commit: u64,
        last: u64,
    },
    DiskFull,
    /// The cluster version, given here, is newer than this member's etcd minor version.
    LeftBehind(Version),
}

pub(super) struct MemberStartInputs {
    pub(super) id: u64,
    pub(super) version: Version,
    pub(super) config: Config,
    pub(super) seed: u64,
    /// The Unix time in milliseconds, which keeps request IDs unique across restarts.
    pub(super) unix_millis: u64,
    pub(super) dir: DataDirHandle,
    pub(super) data: DataDir,
    /// Whether this process created the data directory.
    pub(super) is_first: bool,
    pub(super) state: ReplicatedState,
}

impl Member {
    /// Starts a member. The caller must already have applied the log's committed entries to `inputs.state`.
    pub(super) fn start(inputs: MemberStartInputs, now: Duration) -> Self {
        let MemberStartInputs { id, version, config, seed, dir, data, mut state, .. } = inputs;
        let applied = data.log.hard_state().commit;
        let snapshot_at = data.log.latest_snapshot().get_metadata().index;
        let members = state.members.conf_state();
        let mut raft = RaftNode::start(id, data.log, members, applied, &config, seed, dir.clone());
        if inputs.is_first {
            raft.mark_commit_index_written();
        }
        let (leases, heartbeat) = (LeaseDeadlines::new(&config), config.heartbeat);
        if data.damaged {
            state.store.mark_corrupt();
        } else if state.store.is_corrupt() {
            // The directory was restored from the backup of a corrupt member.
            dir.update(|dir| dir.damaged = true);
        }
        Self {
            id,
            version,
            config,
            dir,
            raft,
            applied,
            replayed: Some(data.synced_commit),
            snapshot_at,
            padding_needs_snapshot: false,
            allocated: data.allocated.max(state.store.bytes()),
            stale_size_in_use: 0,
            format: data.format,
            state,
            links: BTreeMap::new(),
            waiting: BTreeMap::new(),
            next_request: first_request_id(id, inputs.unix_millis),
            reads: PendingReads::default(),
            leases,
            ticks: TickSchedule::new(heartbeat, now),
            leadership: ObservedLeadership::default(),
            effects: PendingSideEffects::default(),
            syncing: false,
            stopped: false,
        }
    }

    pub(super) fn id(&self) -> u64 {
        self.id
    }

    pub(super) fn version(&self) -> Version {
        self.version
    }

    pub(super) fn version_quirks(&self) -> Quirks {
        self.version.quirks()
    }

    pub(super) fn config(&self) -> &Config {
        &self.config
    }

    pub(super) fn state(&self) -> &ReplicatedState {
        &self.state
    }

    pub(super) fn leader(&self) -> u64 {
        self.raft.leader()
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raft.is_leader()
    }

    pub(super) fn is_learner(&self) -> bool {
        self.state.members.is_learner(self.id)
    }

    pub(super) fn term(&self) -> u64 {
        self.raft.term()
    }

    pub(super) fn commit_index(&self) -> u64 {
        self.raft.commit_index()
    }

    pub(super) fn applied_index(&self) -> u64 {
        self.applied
    }

    /// Returns the `(committed, applied)` indexes for the metrics `etcd_server_proposals_{committed,applied}_total`.
    ///
    /// After a restart, both are stale until the member is part of a quorum again:
    /// - `committed` is 0.
    /// - `applied` is the log's commit index at startup, even if the database contains later entries.
    pub(super) fn committed_and_applied_for_metrics(&self) -> (u64, u64) {
        let applied = self.replayed.unwrap_or(self.applied);
        (self.raft.last_persisted_commit_index(), applied)
    }

    /// Makes the latest commit index durable, as a clean shutdown does.
    pub(super) fn persist_commit_index(&mut self) {
        self.dir.update(DataDir::mark_commit_index_durable);
    }

    /// Returns the storage version of the database, if this etcd release reports one.
    pub(super) fn storage_version(&self) -> Option<Version> {
        self.format.filter(|_| self.version_quirks().tells_storage)
    }

    pub(super) fn db_size_bytes(&self) -> i64 {
        self.allocated
    }

    /// bbolt counts the pages that a commit has freed only after a further commit. During a `NOSPACE` alarm none
    /// follows, so the size does not fall until [`Self::commit_database`].
    pub(super) fn db_size_in_use_bytes(&self) -> i64 {
        self.state.store.bytes().max(self.stale_size_in_use).min(self.allocated)
    }

    pub(super) fn commit_database(&mut self) {
        self.stale_size_in_use = 0;
    }

    /// Returns the hash of all keys at `revision` if the store was last compacted at exactly that revision.
    pub(super) fn hash_at_compaction(&self, revision: i64) -> Option<u32> {
        let store = &self.state.store;
        (store.compact_revision() == revision).then(|| store.hash_kv(revision))
    }

    /// Returns (last compacted revision, hash of all keys at `revision`). `None` if the store does not have `revision`.
    pub(super) fn compact_revision_and_hash_at(&self, revision: i64) -> Option<(i64, u32)> {
        let store = &self.state.store;
        let is_stored = (store.compact_revision()..=store.revision()).contains(&revision);
        is_stored.then(|| (store.compact_revision(), store.hash_kv(revision)))
    }

    /// Simulates a bit flip in the database, which only a hash check detects.
    pub(super) fn simulate_database_bit_flip(&mut self) {
        self.state.store.mark_corrupt();
        self.dir.update(|dir| dir.damaged = true);
        self.effects.lines.push("a bit flip corrupted the database".to_owned());
    }

    /// Shrinks the database file by the space that compaction freed.
    pub(super) fn defragment(&mut self) {
        self.commit_database();
        self.allocated = self.state.store.bytes();
        self.dir.update(|dir| dir.allocated = self.allocated);
        self.effects.lines.push("defragment".to_owned());
    }

    /// Proposes `op` through Raft on behalf of etcd itself, not of a client. Returns `None` if there is no leader or
    /// the member has stopped.
    pub(super) fn propose(&mut self, op: Op) -> Option<ResponseReceiver<Applied>> {
        self.propose_on_behalf_of_user(op, None)
    }

    /// Proposes a command on behalf of `caller`, whose permissions are checked when it is applied.
    pub(super) fn propose_on_behalf_of_user(
        &mut self,
        op: Op,
        caller: Option<AuthInfo>,
    ) -> Option<ResponseReceiver<Applied>> {
        let request = self.allocate_request_id();
        let command = ReplicatedCommand { request, op: Some(op), caller };
        if self.stopped || !self.raft.propose(command.encode_to_vec()) {
            return None;
        }
        Some(self.register_response_waiter(request))
    }

    pub(super) fn transfer_leadership(&mut self, to: u64, now: Duration) {
        self.effects.lines.push(format!("move leadership to {to:x}"));
        self.raft.transfer_leadership(to);
        self.advance(now);
    }

    pub(super) fn step(&mut self, message: Message, now: Duration) {
        if self.stopped {
            return;
        }
        self.record_received_message(&message, now);
        if self.raft.is_read_index_reply_from_unknown_peer(&message)
            && self.version_quirks().reads_need_a_listed_leader
        {
            return;
        }
        if let Err(RaftPanic::LogLost { commit, last }) = self.raft.step(message) {
            self.stop(MemberExitReason::LogLost { commit, last });
            return;
        }
        self.advance(now);
    }

    /// Tells the member that the fsync which it requested through [`PendingSideEffects::sync`] has finished.
    pub(super) fn on_sync_finished(&mut self, now: Duration) {
        if self.stopped || !self.raft.is_fsync_in_progress() {
            return;
        }
        self.syncing = false;
        let output = self.raft.finish_fsync();
        self.handle_raft_output(output, now);
        self.advance(now);
    }

    pub(super) fn on_peer_connected(&mut self, peer: u64, version: Version, now: Duration) {
        self.ticks.mark_cluster_unstable(now);
        let since = self.links.get(&peer).and_then(|link| link.since).or(Some(now));
        self.links.insert(peer, PeerConnection { since, version });
    }

    /// Marks `peer` as inactive until it connects again. Returns `false` unless this member leads and is connected.
    pub(super) fn mark_peer_inactive_if_leader(&mut self, peer: u64) -> bool {
        self.is_leader() && self.links.get_mut(&peer).and_then(|link| link.since.take()).is_some()
    }

    pub(super) fn on_peer_disconnected(&mut self, peer: u64, now: Duration) {
        if self.links.remove(&peer).is_none() {
            return;
        }
        self.ticks.mark_cluster_unstable(now);
        if peer == self.leader() {
            self.on_leader_disconnected(now);
        }
    }

    /// Reports to Raft that a message to `peer` could not be sent.
    pub(super) fn report_unreachable(&mut self, peer: u64, was_snapshot: bool) {
        self.raft.report_unreachable(peer);
        if was_snapshot {
            self.raft.report_snapshot_status(peer, false);
        }
    }

    pub(super) fn report_snapshot_sent(&mut self, peer: u64, now: Duration) {
        self.raft.report_snapshot_status(peer, true);
        self.advance(now);
    }

    /// Stops the member after a peer reported that it was removed.
    pub(super) fn stop_after_removal(&mut self) {
        self.stop(MemberExitReason::Removed);
    }

    /// Stops the member and fails all pending requests with [`Failure::Stopped`].
    pub(super) fn stop_and_fail_requests(&mut self) {
        self.stopped = true;
        for (_, sender) in std::mem::take(&mut self.waiting) {
            // The caller may have dropped the receiver.
            let _ = sender.send(Err(Failure::Stopped));
        }
        self.reads.fail_all(&Failure::Stopped);
    }

    pub(super) fn take_effects(&mut self) -> PendingSideEffects {
        std::mem::take(&mut self.effects)
    }

    /// Does all the work that Raft has ready: queues outgoing messages, applies committed entries and answers reads.
    /// Then requests an fsync if Raft needs one.
    pub(super) fn advance(&mut self, now: Duration) {
        if self.stopped {
            return;
        }
        while let Some(output) = self.raft.next_output() {
            self.handle_raft_output(output, now);
            if self.stopped {
                return;
            }
        }
        if self.raft.is_fsync_in_progress() && !self.syncing {
            self.syncing = true;
            self.effects.sync = Some(self.dir.fsync_latency());
        }
    }

    fn handle_raft_output(&mut self, mut output: RaftOutput, now: Duration) {
        self.handle_leadership_change(now);
        self.throttle_heartbeats(&mut output.messages, now);
        self.effects.messages.extend(output.messages);
        if let Some(snapshot) = &output.snapshot {
            self.install_snapshot(snapshot, now);
        }
        for entry in &output.committed {
            self.apply_entry(entry, now);
            if self.stopped {
                return;
            }
        }
        if !output.committed.is_empty() && self.dir.is_full() {
            return self.stop(MemberExitReason::DiskFull);
        }
        self.raft.advance_applied_index(self.applied);
        self.reads.record_read_indexes(&output.reads);
        self.reads.complete_reads_up_to_index(self.applied);
        self.snapshot_if_due();
    }

    fn handle_leadership_change(&mut self, now: Duration) {
        let (leader, leads, term) = (self.raft.leader(), self.raft.is_leader(), self.raft.term());
        let before = self.leadership;
        if (leader, leads, term) == (before.leader, before.leads, before.term) {
            return;
        }
        self.leadership = ObservedLeadership { leader, leads, term, ..before };
        if leader != before.leader {
            self.effects.leader_changed = true;
            if leader != 0 {
                self.leadership.elected_at = now;
                self.reads.fail_all(&Failure::LeaderChanged);
            }
        }
        if leads != before.leads {
            self.leases.on_role_change(leads, &self.state.leases, now);
            let role = if leads { "became leader" } else { "became follower" };
            self.effects.lines.push(format!("{role} at term {term}"));
        } else if leader != before.leader {
            self.effects.lines.push(match leader {
                0 => format!("lost its leader at term {term}"),
                leader => format!("follows leader {leader:x} at term {term}"),
            });
        }
    }

    /// Returns the error for a request that began at `started` and timed out. Like etcd, it names the likely cause.
    pub(super) fn timeout_error(&self, started: Duration) -> Failure {
        let elected_at = self.leadership.elected_at;
        let lost_before = elected_at.saturating_sub(2 * self.config.election);
        if started > lost_before && started < elected_at {
            return Failure::TimedOutLeaderFailed;
        }
        let leader = self.leader();
        let is_disconnected = match leader {
            0 => false,
            leader if leader == self.id => !self.is_connected_to_quorum_since(started),
            leader => !self.is_connected_since(leader, started),
        };
        if is_disconnected { Failure::TimedOutConnectionLost } else { Failure::TimedOut }
    }

    fn stop(&mut self, reason: MemberExitReason) {
        if !self.stopped {
            self.stopped = true;
            self.effects.end = Some(reason);
        }
    }

    /// Picks the winner of a race between two etcd goroutines, as a pseudo-random boolean. The result is reproducible:
    /// it depends only on `salt` and the member's next request ID.
    pub(super) fn flip_coin_for_goroutine_race(&self, salt: u64) -> bool {
        splitmix64(self.next_request ^ salt) & 1 == 0
    }

    fn allocate_request_id(&mut self) -> u64 {
        let request = self.next_request;
        self.next_request = self.next_request.wrapping_add(1);
        request
    }

    fn register_response_waiter(&mut self, request: u64) -> ResponseReceiver<Applied> {
        let (sender, receiver) = oneshot::channel();
        self.waiting.insert(request, sender);
        receiver
    }
}

/// Returns the initial value of a member's request ID counter. As in etcd, the high bits come from the member ID and
/// the middle bits from the start time.
fn first_request_id(member: u64, unix_millis: u64) -> u64 {
    (splitmix64(member) << 48) | ((unix_millis & 0xff_ffff_ffff) << 8)
}

#[cfg(test)]
mod tests;

//! A deterministic wrapper around raft-rs for one member. It decides when to write and fsync the log, send messages and
//! apply entries.
//!
//! Invariants: a follower's acknowledgements and votes are on disk before they are sent. At most one fsync runs at a
//! time. The same seed gives the same election timeouts.

use raft::{
    Config, ProgressState, RawNode, ReadState, SnapshotStatus, StateRole,
    eraftpb::{ConfChange, ConfState, Entry, Message, MessageType, Snapshot},
};

use super::{
    config::Config as MemberConfig,
    disk::DataDirHandle,
    raft_log::{RaftLog, RaftLogWriteBatch},
};

/// The maximum size of a Raft append message. Larger batches are split.
const MAX_MESSAGE_BYTES: u64 = 512 * 1024;

pub(super) struct RaftNode {
    node: RawNode<RaftLog>,
    dir: DataDirHandle,
    seed: u64,
    syncing: Option<PendingFsync>,
    written_commit: u64,
}

/// A log write that is waiting for its disk sync, with the Raft output that is held back until the sync completes.
struct PendingFsync {
    ready: u64,
    must_sync: bool,
    write: RaftLogWriteBatch,
    then: RaftOutput,
}

/// Work that Raft requests, in this order: send messages, install the snapshot, apply entries, answer reads.
#[derive(Debug, Default)]
pub(super) struct RaftOutput {
    pub(super) messages: Vec<Message>,
    pub(super) snapshot: Option<Snapshot>,
    pub(super) committed: Vec<Entry>,
    pub(super) reads: Vec<ReadState>,
}

/// A fatal Raft error that would make real etcd panic.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RaftPanic {
    /// The leader's commit index is beyond this member's last entry, so the member has lost entries.
    LogLost { commit: u64, last: u64 },
}

impl RaftNode {
    /// Starts Raft on `log`. `applied` is the last index that the caller has applied, and `members` lists the voters
    /// and learners as of that index.
    pub(super) fn start(
        id: u64,
        mut log: RaftLog,
        members: ConfState,
        applied: u64,
        member_config: &MemberConfig,
        seed: u64,
        dir: DataDirHandle,
    ) -> Self {
        log.set_conf_state(members);
        let config = Config {
            id,
            election_tick: member_config.election_ticks(),
            heartbeat_tick: 1,
            applied,
            max_size_per_msg: MAX_MESSAGE_BYTES,
            max_inflight_msgs: 512,
            check_quorum: true,
            pre_vote: member_config.pre_vote,
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = RawNode::new(&config, log, &logger)
            .expect("the Raft config should have a non-zero ID and election_tick > heartbeat_tick");
        let mut consensus = Self { node, dir, seed, syncing: None, written_commit: 0 };
        consensus.set_seeded_election_timeout();
        consensus
    }

    /// Records that the current commit index is on disk (see [`Self::last_persisted_commit_index`]). Call this on a member's
    /// first start, because its new data directory already contains that index.
    pub(super) fn mark_commit_index_written(&mut self) {
        self.written_commit = self.commit_index();
    }

    pub(super) fn tick(&mut self) {
        // A sole voter wins its election immediately, and raft-rs requires its log to be synced by then.
        if self.is_only_voter() && self.is_fsync_in_progress() && !self.is_leader() {
            return;
        }
        self.node.tick();
        self.set_seeded_election_timeout();
    }

    fn is_only_voter(&self) -> bool {
        let raft = &self.node.raft;
        raft.promotable() && raft.prs().conf().voters().ids().len() == 1
    }

    /// Returns the ticks until this member starts an election, or `None` if it is not a voter.
    pub(super) fn ticks_to_election(&self) -> Option<usize> {
        let raft = &self.node.raft;
        let left = raft.randomized_election_timeout().saturating_sub(raft.election_elapsed);
        raft.promotable().then_some(left.max(1))
    }

    pub(super) fn restart_election_timer(&mut self) {
        self.node.raft.election_elapsed = 0;
    }

    /// Whether `message` is a ReadIndex response whose sender is not a known voter or learner.
    pub(super) fn is_read_index_reply_from_unknown_peer(&self, message: &Message) -> bool {
        message.get_msg_type() == MessageType::MsgReadIndexResp
            && self.node.raft.prs().get(message.from).is_none()
    }

    pub(super) fn step(&mut self, message: Message) -> Result<(), RaftPanic> {
        self.check_for_lost_log(&message)?;
        // A message that Raft rejects (unknown sender, stale term) is treated as lost.
        let _ = self.node.step(message);
        self.set_seeded_election_timeout();
        Ok(())
    }

    /// Fails if `message` is a heartbeat whose commit index is beyond the end of this member's log, which means that
    /// the member has lost entries. etcd panics in that case, and so does raft-rs. Call this before passing `message`
    /// to raft-rs, because a real panic would end the whole simulation.
    fn check_for_lost_log(&self, message: &Message) -> Result<(), RaftPanic> {
        let raft = &self.node.raft;
        let last = raft.raft_log.last_index();
        let is_heartbeat = message.get_msg_type() == MessageType::MsgHeartbeat;
        let commits_beyond_log = message.commit > raft.raft_log.committed && message.commit > last;
        if is_heartbeat && message.term >= raft.term && commits_beyond_log {
            return Err(RaftPanic::LogLost { commit: message.commit, last });
        }
        Ok(())
    }

    /// Proposes an entry. Returns `false` if Raft drops it, for example without a leader.
    pub(super) fn propose(&mut self, data: Vec<u8>) -> bool {
        self.node.propose(Vec::new(), data).is_ok()
    }

    /// Proposes a membership change. Returns `false` if Raft drops it.
    pub(super) fn propose_conf_change(&mut self, change: ConfChange) -> bool {
        self.node.propose_conf_change(Vec::new(), change).is_ok()
    }

    /// Requests the index that a linearizable read must wait for (ReadIndex).
    pub(super) fn request_read_index(&mut self, context: Vec<u8>) {
        self.node.read_index(context);
    }

    pub(super) fn transfer_leadership(&mut self, to: u64) {
        self.node.transfer_leader(to);
    }

    pub(super) fn report_unreachable(&mut self, peer: u64) {
        self.node.report_unreachable(peer);
    }

    pub(super) fn report_snapshot_status(&mut self, peer: u64, arrived: bool) {
        let status = if arrived { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        self.node.report_snapshot(peer, status);
    }

    pub(super) fn apply_conf_change(&mut self, change: &ConfChange) {
        let applied = self.node.apply_conf_change(change);
        applied.expect("a validated membership change should affect one member and leave a voter");
        self.set_seeded_election_timeout();
    }

    pub(super) fn advance_applied_index(&mut self, index: u64) {
        self.node.advance_apply_to(index);
    }

    /// Returns Raft's next messages to send and entries to apply. `None` if there are none, or during an fsync.
    pub(super) fn next_output(&mut self) -> Option<RaftOutput> {
        if self.syncing.is_some() || !self.node.has_ready() {
            return None;
        }
        let mut ready = self.node.ready();
        let snapshot = ready.snapshot().clone();
        let write = RaftLogWriteBatch {
            hard_state: ready.hs().cloned(),
            entries: ready.take_entries(),
            snapshot: (!snapshot.is_empty()).then_some(snapshot),
        };
        let mut now = RaftOutput { messages: ready.take_messages(), ..RaftOutput::default() };
        let then = RaftOutput {
            messages: ready.take_persisted_messages(),
            snapshot: write.snapshot.clone(),
            committed: ready.take_committed_entries(),
            reads: ready.take_read_states(),
        };
        let (number, must_sync) = (ready.number(), ready.must_sync());
        if let Some(hard_state) = &write.hard_state {
            self.written_commit = hard_state.commit;
        }
        self.node.mut_store().apply_write(&write);
        self.node.advance_append_async(ready);
        self.syncing = Some(PendingFsync { ready: number, must_sync, write, then });
        if !must_sync {
            now.merge(self.finish_fsync());
        }
        Some(now)
    }

    /// Whether an fsync of the Raft log is in progress. [`Self::finish_fsync`] completes it.
    pub(super) fn is_fsync_in_progress(&self) -> bool {
        self.syncing.is_some()
    }

    /// Completes the current fsync of the Raft log, and returns the Raft output that was held back until then.
    pub(super) fn finish_fsync(&mut self) -> RaftOutput {
        let Some(syncing) = self.syncing.take() else { return RaftOutput::default() };
        self.dir.update(|dir| {
            dir.log.apply_write(&syncing.write);
            if syncing.must_sync {
                dir.mark_commit_index_durable();
            }
        });
        self.node.on_persist_ready(syncing.ready);
        syncing.then
    }

    /// Stores `snapshot` and compacts the Raft log, both in memory and on disk. See [`RaftLog::compact`].
    pub(super) fn compact(&mut self, snapshot: &Snapshot, catch_up_entries: u64) {
        self.node.mut_store().compact(snapshot.clone(), catch_up_entries);
        self.dir.update(|dir| dir.log.compact(snapshot.clone(), catch_up_entries));
    }

    /// Whether this member is the leader and a follower needs entries that were compacted.
    pub(super) fn has_follower_needing_snapshot(&self) -> bool {
        let (raft, compacted) = (&self.node.raft, self.node.store().compacted_index());
        let mut followers = raft.prs().iter().filter(|(id, _)| **id != raft.id).map(|(_, it)| it);
        compacted > 0
            && self.is_leader()
            && followers.any(|it| it.state != ProgressState::Snapshot && it.next_idx <= compacted)
    }

    pub(super) fn set_outgoing_snapshot(&mut self, snapshot: Option<Snapshot>) {
        self.node.mut_store().set_outgoing_snapshot(snapshot);
    }

    pub(super) fn outgoing_snapshot_index(&self) -> Option<u64> {
        let snapshot = self.node.store().snapshot_for_followers()?;
        Some(snapshot.get_metadata().index)
    }

    pub(super) fn term_of(&self, index: u64) -> u64 {
        self.node.raft.raft_log.term(index).unwrap_or_default()
    }

    pub(super) fn term(&self) -> u64 {
        self.node.raft.term
    }

    /// Returns the leader's ID, or 0 if there is no leader.
    pub(super) fn leader(&self) -> u64 {
        self.node.raft.leader_id
    }

    pub(super) fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    pub(super) fn commit_index(&self) -> u64 {
        self.node.raft.raft_log.committed
    }

    /// Returns the commit index that this process last wrote to the Raft log, or 0 before the first such write. It is
    /// the value of the metric `etcd_server_proposals_committed_total`.
    pub(super) fn last_persisted_commit_index(&self) -> u64 {
        self.written_commit
    }

    /// Returns the match index of `member`, or `None` if it is unknown or this member is not the leader.
    pub(super) fn match_index(&self, member: u64) -> Option<u64> {
        self.node.raft.prs().get(member).filter(|_| self.is_leader()).map(|it| it.matched)
    }

    /// Replaces the election timeout that raft-rs picked at random with one derived from the seed, so that runs are
    /// reproducible. Call this after any operation in which raft-rs may pick a new timeout, before the next tick.
    fn set_seeded_election_timeout(&mut self) {
        let election = self.node.raft.election_timeout();
        let spread =
            splitmix64(self.seed ^ splitmix64(self.node.raft.id) ^ splitmix64(self.node.raft.term));
        let extra = usize::try_from(spread % election as u64).unwrap_or_default();
        self.node.raft.set_randomized_election_timeout(election + extra);
    }
}

impl RaftOutput {
    fn merge(&mut self, next_output: Self) {
        self.messages.extend(next_output.messages);
        self.snapshot = next_output.snapshot.or(self.snapshot.take());
        self.committed.extend(next_output.committed);
        self.reads.extend(next_output.reads);
    }
}

pub(super) fn splitmix64(value: u64) -> u64 {
    let value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

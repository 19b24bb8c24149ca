//! Runs the synchronous [`Member`] state machine in async tasks. This module drives the member's timers, performs the
//! I/O that the member requests, and shuts the member down.
//!
//! Invariants: the lock on the `Member` is released before any `.await` and before performing I/O.

mod corrupt_check;
mod dial;
mod maintenance;
mod outbox;
mod requests;
mod snapshot_transfer;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use etcd_client::proto::PbMember;
use parking_lot::Mutex;
use raft::eraftpb::{Message, MessageType};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, sleep_until},
};

use self::{dial::keep_peer_stream_open, snapshot_transfer::try_start_large_snapshot_transfer};
pub(super) use self::{outbox::send_messages, snapshot_transfer::receive_snapshot};
use super::{
    crash::EtcdPanic,
    member::{Member, MemberExitReason, PendingSideEffects},
    peers::PeerTransport,
    process::{LogLevel, ProcessEnvironment},
    state::ALARM_NO_SPACE,
    version::Quirks,
};

/// How long a stopping member waits before it exits, so that its error responses to pending requests get sent.
const RESPONSE_FLUSH_DELAY: Duration = Duration::from_millis(3);
/// How long a starting member waits for peers to connect. If enough connect in time, the member shortens its first
/// election timeout. See [`Server::fast_forward_first_election`].
const STARTUP_PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const STARTUP_PEER_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A running etcd server: the [`Member`] state machine with its process, peers and timers.
pub(super) struct Server {
    member: Mutex<Member>,
    process: Arc<ProcessEnvironment>,
    peers: PeerTransport,
    timer: Mutex<TickAndFsyncDeadlines>,
    rearmed: Notify,
    leader: watch::Sender<u64>,
    revision: watch::Sender<i64>,
    draining: watch::Sender<bool>,
    defragmenting: watch::Sender<bool>,
    serves: AtomicBool,
}

/// When the member's next tick is due and when its disk sync finishes, as times since the simulation started.
#[derive(Clone, Copy, Debug, Default)]
struct TickAndFsyncDeadlines {
    tick_at: Duration,
    sync_at: Option<Duration>,
    /// The deadline that the timer task is currently sleeping until.
    armed_for: Option<Duration>,
}

impl TickAndFsyncDeadlines {
    fn next_deadline(&self) -> Duration {
        self.sync_at.map_or(self.tick_at, |at| at.min(self.tick_at))
    }
}

impl Server {
    pub(super) fn new(
        process: Arc<ProcessEnvironment>,
        member: Member,
        peers: PeerTransport,
    ) -> Arc<Self> {
        Arc::new(Self {
            member: Mutex::new(member),
            process,
            peers,
            timer: Mutex::default(),
            rearmed: Notify::new(),
            leader: watch::Sender::new(0),
            revision: watch::Sender::new(0),
            draining: watch::Sender::new(false),
            defragmenting: watch::Sender::new(false),
            serves: AtomicBool::new(false),
        })
    }

    /// Spawns the background tasks: timers, peer streams, the first election and database maintenance.
    pub(super) fn start(self: &Arc<Self>) {
        self.sync_peers_with_membership();
        self.process.spawn(Arc::clone(self).run_timer_loop());
        self.process.spawn(Arc::clone(self).fast_forward_first_election());
        self.spawn_maintenance_tasks();
    }

    pub(super) fn mark_serving_clients(&self) {
        self.serves.store(true, Ordering::Relaxed);
    }

    pub(super) fn process(&self) -> &Arc<ProcessEnvironment> {
        &self.process
    }

    pub(super) fn peers(&self) -> &PeerTransport {
        &self.peers
    }

    pub(super) fn quirks(&self) -> Quirks {
        self.with_member(Member::version_quirks)
    }

    pub(super) fn member_list(&self) -> Vec<PbMember> {
        self.with_member(|member| member.state().members.list())
    }

    pub(super) fn subscribe_revisions(&self) -> watch::Receiver<i64> {
        self.revision.subscribe()
    }

    /// Waits until the server stops accepting new clients.
    pub(super) async fn wait_until_draining(&self) {
        // The sender lives as long as this server.
        let _ = self.draining.subscribe().wait_for(|draining| *draining).await;
    }

    pub(super) fn with_member<T>(&self, read: impl FnOnce(&Member) -> T) -> T {
        read(&self.member.lock())
    }

    /// Calls `act` with the member and the current time, then carries out the I/O that the member has requested.
    pub(super) fn with_member_mut<T>(
        self: &Arc<Self>,
        act: impl FnOnce(&mut Member, Duration) -> T,
    ) -> T {
        let now = self.process.now();
        let (result, effects, wake) = {
            let mut member = self.member.lock();
            member.start_or_end_fault_free_period(self.process.is_network_fault_free(), now);
            member.run_due_ticks(now);
            let result = act(&mut member, now);
            member.advance(now);
            (result, member.take_effects(), member.plan_next_wakeup())
        };
        self.set_tick_and_fsync_deadlines(wake, effects.sync.map(|time| now + time));
        self.perform_pending_side_effects(effects);
        result
    }

    /// Sets the deadlines for the next tick and for the end of the current fsync. Wakes the timer task if it is
    /// sleeping until a later time.
    fn set_tick_and_fsync_deadlines(&self, tick_at: Duration, sync_at: Option<Duration>) {
        let mut timer = self.timer.lock();
        timer.tick_at = tick_at;
        timer.sync_at = sync_at.or(timer.sync_at);
        if timer.armed_for.is_some_and(|armed_for| timer.next_deadline() < armed_for) {
            timer.armed_for = None;
            self.rearmed.notify_one();
        }
    }

    fn perform_pending_side_effects(self: &Arc<Self>, effects: PendingSideEffects) {
        for line in &effects.lines {
            self.process.trace(line);
            self.process.log(LogLevel::Info, line, &[]);
        }
        if effects.members_changed {
            self.sync_peers_with_membership();
        }
        self.send_raft_messages(effects.messages);
        if effects.leader_changed {
            self.leader.send_replace(self.with_member(Member::leader));
        }
        if effects.has_new_revision {
            self.revision.send_replace(self.with_member(|member| member.state().store.revision()));
        }
        if effects.full {
            let (server, id) = (Arc::clone(self), self.with_member(Member::id));
            // If this fails, the next write raises the alarm again.
            self.process.spawn(async move { drop(server.raise_alarm(id, ALARM_NO_SPACE).await) });
        }
        if let Some(end) = effects.end {
            self.handle_member_termination(end);
        }
    }

    /// Syncs the peer table with the membership: starts dialling new members and stops dialling removed ones.
    pub(super) fn sync_peers_with_membership(self: &Arc<Self>) {
        let desired = self.with_member(|member| self.peers.desired_peer_urls(member));
        self.peers.set_peers(desired, |id, urls, dialled| {
            self.process.spawn(keep_peer_stream_open(Arc::clone(self), id, urls, dialled));
        });
    }

    fn send_raft_messages(self: &Arc<Self>, messages: Vec<Message>) {
        for message in messages {
            let is_snapshot = message.get_msg_type() == MessageType::MsgSnapshot;
            if is_snapshot && try_start_large_snapshot_transfer(self, &message) {
                continue;
            }
            if !self.peers.try_queue_raft_message(&message) {
                self.member.lock().report_unreachable(message.to, is_snapshot);
            }
        }
    }

    /// Wakes the member whenever a tick is due or a simulated fsync finishes. Runs until the process exits.
    async fn run_timer_loop(self: Arc<Self>) {
        loop {
            let (next, now) = self.arm_timer();
            if next > now {
                let sleeping = sleep_until(Instant::now() + (next - now));
                tokio::select! {
                    biased;
                    () = self.rearmed.notified() => {}
                    () = sleeping => {}
                }
                continue;
            }
            if self.take_finished_fsync(now) {
                self.with_member_mut(Member::on_sync_finished);
            } else {
                self.with_member_mut(|_, _| ());
            }
        }
    }

    /// Records the deadline that the timer task will sleep until, and returns `(deadline, current time)`.
    /// [`Self::set_tick_and_fsync_deadlines`] wakes the task early if it sets an earlier deadline.
    fn arm_timer(&self) -> (Duration, Duration) {
        let mut timer = self.timer.lock();
        let next = timer.next_deadline();
        timer.armed_for = Some(next);
        (next, self.process.now())
    }

    /// Returns whether the simulated fsync has finished by `now`. Each fsync is reported only once.
    fn take_finished_fsync(&self, now: Duration) -> bool {
        self.timer.lock().sync_at.take_if(|at| *at <= now).is_some()
    }

    /// Shortens the first election timeout after startup, as etcd does, so that a leader is elected sooner. In a
    /// single-member cluster, this happens immediately. Otherwise, it happens once two peers have connected.
    async fn fast_forward_first_election(self: Arc<Self>) {
        let (is_enabled, size) = self.with_member(|member| {
            let known = member.state().members.ids().count().max(self.peers.peer_count() + 1);
            (member.config().skip_initial_ticks, known)
        });
        if size == 1 {
            self.with_member_mut(|member, _| member.advance_election_timer(1));
            return;
        }
        let mut waited = Duration::ZERO;
        while is_enabled && waited < STARTUP_PEER_CONNECT_TIMEOUT {
            sleep(STARTUP_PEER_POLL_INTERVAL).await;
            waited += STARTUP_PEER_POLL_INTERVAL;
            if self.with_member(Member::connected_peer_count) > 1 {
                self.with_member_mut(|member, _| member.advance_election_timer(2));
                return;
            }
        }
    }

    fn handle_member_termination(self: &Arc<Self>, reason: MemberExitReason) {
        match reason {
            MemberExitReason::Removed => {
                let error = "the member has been permanently removed from the cluster";
                self.process.log(LogLevel::Warn, "server error", &[("error", error)]);
                let advice = "data-dir used by this member must be removed";
                self.process.log(LogLevel::Warn, advice, &[]);
                self.process.trace(error);
                if !self.serves.load(Ordering::Relaxed)
                    && self.with_member(|member| member.flip_coin_for_goroutine_race(0))
                {
                    // etcd's `select` picks at random between two ready events: the server has stopped, or a listener
                    // has given up waiting for it to become ready.
                    let fields = [("error", "server is stopping")];
                    self.process.log(LogLevel::Fatal, "listener failed", &fields);
                    return self.drain_and_exit(1);
                }
                self.drain_and_exit(0);
            }
            MemberExitReason::LogLost { commit, last } => {
                let version = self.with_member(Member::version);
                self.process.crash(&EtcdPanic::LogLost { commit, last }, version);
            }
            MemberExitReason::LeftBehind(determined) => {
                let version = self.with_member(Member::version);
                self.process.exit_with_downgrade_error(version, determined);
            }
            MemberExitReason::DiskFull => {
                let data_dir = self.with_member(|member| member.config().data_dir.clone());
                let error = format!("write {data_dir}/member/snap/db: no space left on device");
                self.process.trace(&error);
                self.process.log(LogLevel::Fatal, "failed to commit tx", &[("error", &error)]);
                self.process.exit(1);
            }
        }
    }

    /// Fails in-flight requests, waits for the responses to be sent, and exits with `code`.
    fn drain_and_exit(self: &Arc<Self>, code: i32) {
        self.draining.send_replace(true);
        {
            let mut member = self.member.lock();
            member.stop_and_fail_requests();
            member.persist_commit_index();
        }
        let server = Arc::clone(self);
        self.process.spawn(async move {
            sleep(RESPONSE_FLUSH_DELAY).await;
            server.process.exit(code);
        });
    }

    /// Handles SIGTERM: stops accepting clients, transfers leadership and exits.
    pub(super) async fn shut_down(self: &Arc<Self>) {
        let process = &self.process;
        process.trace("SIGTERM");
        process.log(LogLevel::Info, "received signal; shutting down", &[("signal", "terminated")]);
        self.draining.send_replace(true);
        let to = self.with_member(|member| {
            if member.is_leader() { member.leader_transfer_target() } else { None }
        });
        match to {
            Some(to) => {
                let limit = self.with_member(|member| member.config().request_timeout());
                let handed_over = tokio::time::timeout(limit, self.move_leader(to)).await;
                let message = match handed_over {
                    Ok(Ok(())) => "leadership transfer finished",
                    _ => "leadership transfer failed",
                };
                process.log(LogLevel::Info, message, &[]);
            }
            None => process.log(LogLevel::Info, "skipped leadership transfer", &[]),
        }
        self.drain_and_exit(0);
    }
}

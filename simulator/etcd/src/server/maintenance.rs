//! Database maintenance: auto-compaction, the compact hash check and defragmentation.
//!
//! Invariants: only the leader compacts and compares hashes; compactions and alarms go through the Raft log.
//!
//! Source: `v3compactor/periodic.go`, `v3compactor/revision.go` and `corrupt.go` in etcd.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use etcd_client::proto::PbCompactionRequest;
use tokio::time::{Instant, sleep};

use super::Server;
use crate::{
    command::Op,
    config::AutoCompaction,
    failure::Failure,
    member::Member,
    membership::quorum,
    peers::protocol::{PeerOperation, PeerResponse},
    state::ALARM_CORRUPT,
    version::CorruptAlarmTargetRule,
};

const HOUR: Duration = Duration::from_secs(3600);
const REVISION_COMPACTION_INTERVAL: Duration = Duration::from_secs(300);
/// Defragmentation speed, in bytes of live data per second.
const DEFRAG_BYTES_PER_SECOND: f64 = 100e6;

impl Server {
    /// Spawns the auto-compaction and corruption check tasks that the configuration enables.
    pub(super) fn spawn_maintenance_tasks(self: &Arc<Self>) {
        let config = self.with_member(|member| member.config().clone());
        match config.compaction {
            Some(AutoCompaction::Periodic(period)) => {
                self.process.spawn(Arc::clone(self).run_periodic_compaction(period));
            }
            Some(AutoCompaction::Revision(revisions)) => {
                self.process.spawn(Arc::clone(self).run_compaction_by_revision(revisions));
            }
            None => {}
        }
        if config.is_compact_hash_check_on {
            let interval = config.compact_hash_check_interval;
            self.process.spawn(Arc::clone(self).run_compact_hash_check(interval));
        }
        if let Some(interval) = config.corrupt_check_interval {
            self.process.spawn(Arc::clone(self).run_periodic_corruption_check(interval));
        }
    }

    /// Runs auto-compaction in periodic mode: the leader regularly compacts the history that is older than `retention`.
    async fn run_periodic_compaction(self: Arc<Self>, retention: Duration) {
        // Sample the revision ten times per `retention`, and at least every 6 minutes. The oldest sample kept is one
        // `retention` old, and is the revision to compact to.
        let interval = retention.min(HOUR);
        let pause = interval / 10;
        let max_samples = retention.as_nanos() / pause.as_nanos().max(1) + 1;
        let (mut revisions, mut due_after) = (VecDeque::new(), retention);
        let mut last = Instant::now();
        loop {
            revisions.push_back(self.with_member(|member| member.state().store.revision()));
            if revisions.len() as u128 > max_samples {
                revisions.pop_front();
            }
            sleep(pause).await;
            if !self.with_member(Member::is_leader) || last.elapsed() < due_after {
                continue;
            }
            due_after = interval;
            if self.try_compact_through_raft(revisions.front().copied().unwrap_or(0)).await {
                last = Instant::now();
            }
        }
    }

    async fn run_compaction_by_revision(self: Arc<Self>, retained_revisions: i64) {
        let mut last = 0;
        loop {
            sleep(REVISION_COMPACTION_INTERVAL).await;
            let revision =
                self.with_member(|member| member.state().store.revision()) - retained_revisions;
            let is_due = revision > 0 && revision != last && self.with_member(Member::is_leader);
            if is_due && self.try_compact_through_raft(revision).await {
                last = revision;
            }
        }
    }

    /// Compacts the store to `revision` through Raft. Returns `true` on success, or if it was already compacted.
    async fn try_compact_through_raft(self: &Arc<Self>, revision: i64) -> bool {
        let request = PbCompactionRequest { revision, physical: false };
        let done = self.replicate(Op::Compact(request)).await;
        matches!(done, Ok(_) | Err(Failure::Compacted))
    }

    /// Runs etcd's compact hash check, which detects corruption: after each compaction, the leader compares the hashes
    /// of all members. [`CorruptAlarmTargetRule`] says which members each release blames for a mismatch.
    ///
    /// Not modelled: before 3.5.10, restarting the leader during a compaction causes a false alarm (etcd issue 15919).
    async fn run_compact_hash_check(self: Arc<Self>, interval: Duration) {
        let mut compared = 0;
        loop {
            sleep(interval).await;
            let (leads, revision) = self.with_member(|member| {
                (member.is_leader(), member.state().store.compact_revision())
            });
            if leads && revision > compared && self.compare_compaction_hashes(revision).await {
                compared = revision;
            }
        }
    }

    /// Compares the hashes that the members computed when they compacted to `revision`, and raises CORRUPT alarms if
    /// they differ. Returns `true` if every member supplied a hash.
    async fn compare_compaction_hashes(self: &Arc<Self>, revision: i64) -> bool {
        let (own, hash, peers) = self.with_member(|member| {
            let peers = member.state().members.ids();
            let peers: Vec<u64> = peers.filter(|id| *id != member.id()).collect();
            (member.id(), member.hash_at_compaction(revision), peers)
        });
        let Some(hash) = hash else { return false };
        let (size, mut all_answered) = (peers.len() + 1, true);
        let mut by_hash = BTreeMap::from([(hash, vec![own])]);
        for peer in peers {
            match self.peers.send_request(peer, PeerOperation::Hash(revision)).await {
                Some(PeerResponse::Hash(Some(hash))) => by_hash.entry(hash).or_default().push(peer),
                _ => all_answered = false,
            }
        }
        if by_hash.len() > 1 {
            let attribution = self.quirks().names_the_corrupt;
            for member_id in choose_members_for_corrupt_alarm(attribution, own, by_hash, size) {
                // If this fails, the next comparison raises the alarm.
                let _ = self.raise_alarm(member_id, ALARM_CORRUPT).await;
            }
        }
        all_answered
    }

    /// Defragments the database to reclaim the space freed by compaction. Continues even if the caller cancels.
    pub(crate) async fn defragment(self: &Arc<Self>) {
        let bytes = self.with_member(|member| member.state().store.bytes());
        #[expect(clippy::cast_precision_loss, reason = "sizes are far below 2^52")]
        let duration = Duration::from_secs_f64(bytes as f64 / DEFRAG_BYTES_PER_SECOND);
        self.defragmenting.send_replace(true);
        let server = Arc::clone(self);
        self.process.spawn(async move {
            sleep(duration).await;
            server.with_member_mut(|member, _| member.defragment());
            server.defragmenting.send_replace(false);
        });
        self.wait_for_defrag().await;
    }

    /// Waits for the running defragmentation, if any, to finish. Defragmentation blocks the database, but not Raft.
    pub(crate) async fn wait_for_defrag(&self) {
        if !*self.defragmenting.borrow() {
            return;
        }
        let mut defragmenting = self.defragmenting.subscribe();
        // The sender lives as long as this server.
        let _ = defragmenting.wait_for(|defragmenting| !defragmenting).await;
    }
}

/// Returns the IDs of the members that get a CORRUPT alarm after a hash mismatch. Returns `[0]` if etcd cannot tell
/// which members are corrupt.
fn choose_members_for_corrupt_alarm(
    attribution: CorruptAlarmTargetRule,
    leader: u64,
    members_by_hash: BTreeMap<u32, Vec<u64>>,
    cluster_size: usize,
) -> Vec<u64> {
    let is_healthy = |ids: &Vec<u64>| match attribution {
        CorruptAlarmTargetRule::WhoDiffersFromTheLeader => ids.contains(&leader),
        CorruptAlarmTargetRule::Nobody => false,
        CorruptAlarmTargetRule::WhoDiffersFromAMajority => ids.len() >= quorum(cluster_size),
    };
    if !members_by_hash.values().any(is_healthy) {
        return vec![0];
    }
    let peers = members_by_hash.into_values().filter(|ids| !is_healthy(ids)).flatten();
    match attribution {
        CorruptAlarmTargetRule::WhoDiffersFromTheLeader => peers.min().into_iter().collect(),
        _ => peers.collect(),
    }
}

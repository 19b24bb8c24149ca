//! What a member does to its database by itself, or when it is told to: compaction, the comparison with others, and
//! defragmentation.
//!
//! Owns: when history is compacted, whom the alarm CORRUPT is raised for, and who waits while a database is written
//! anew.
//! Always holds: only the leader compacts and compares, and both through the log.
//! Deliberately does not know: what is in the database.
//! Source: `v3compactor/periodic.go`, `v3compactor/revision.go` and `corrupt.go` in etcd.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use etcd_client::proto::{PbAlarmRequest, PbCompactionRequest};
use tokio::time::{Instant, sleep};

use super::Server;
use crate::{
    command::Op,
    config::Compaction,
    failure::Failure,
    member::Member,
    membership::quorum,
    peers::wire::{Ask, Said},
    state::CORRUPT,
    version::Names,
};

const HOUR: Duration = Duration::from_secs(3600);
/// Between two looks at revisions, where they are counted.
const COUNTED_EVERY: Duration = Duration::from_secs(300);
/// Bytes in use that are written anew in a second.
const DEFRAGMENTED_PER_SECOND: f64 = 100e6;

impl Server {
    /// Starts what the configuration asks for.
    pub(super) fn keep_house(self: &Arc<Self>) {
        let (compaction, compares) = self.look(|member| {
            let config = member.config();
            (config.compaction, config.compares_hashes)
        });
        match compaction {
            Some(Compaction::After(period)) => {
                self.process.spawn(Arc::clone(self).compact_by_time(period));
            }
            Some(Compaction::Beyond(revisions)) => {
                let compacting = Arc::clone(self).compact_by_number(revisions);
                self.process.spawn(compacting);
            }
            None => {}
        }
        if compares {
            self.process.spawn(Arc::clone(self).compare_hashes());
        }
        if let Some(interval) = self.look(|member| member.config().corrupt_check_interval) {
            self.process.spawn(Arc::clone(self).check_for_corruption(interval));
        }
    }

    /// Revisions are noted ten times in each period; the oldest one is where history begins next.
    async fn compact_by_time(self: Arc<Self>, period: Duration) {
        let interval = period.min(HOUR);
        let pause = interval / 10;
        let noted = period.as_nanos() / pause.as_nanos().max(1) + 1;
        let (mut revisions, mut due_after) = (VecDeque::new(), period);
        let mut last = Instant::now();
        loop {
            revisions.push_back(self.look(|member| member.state().store.revision()));
            if revisions.len() as u128 > noted {
                revisions.pop_front();
            }
            sleep(pause).await;
            if !self.look(Member::is_leader) || last.elapsed() < due_after {
                continue;
            }
            due_after = interval;
            if self.compact(revisions.front().copied().unwrap_or(0)).await {
                last = Instant::now();
            }
        }
    }

    async fn compact_by_number(self: Arc<Self>, kept: i64) {
        let mut last = 0;
        loop {
            sleep(COUNTED_EVERY).await;
            let revision = self.look(|member| member.state().store.revision()) - kept;
            let is_due = revision > 0 && revision != last && self.look(Member::is_leader);
            if is_due && self.compact(revision).await {
                last = revision;
            }
        }
    }

    async fn compact(self: &Arc<Self>, revision: i64) -> bool {
        let request = PbCompactionRequest { revision, physical: false };
        let done = self.replicate(Op::Compact(request)).await;
        matches!(done, Ok(_) | Err(Failure::Compacted))
    }

    /// After each compaction the leader asks every member for its hash. Whom it raises the alarm for where one differs
    /// depends on the release: see [`Names`]. Not modelled: before 3.5.10 a leader that was started again during a
    /// compaction has a wrong hash, and raises a false alarm (etcd issue 15919).
    async fn compare_hashes(self: Arc<Self>) {
        let interval = self.look(|member| member.config().compact_hash_check_interval);
        let mut compared = 0;
        loop {
            sleep(interval).await;
            let (leads, revision) =
                self.look(|member| (member.is_leader(), member.state().store.compacted()));
            if leads && revision > compared && self.compare_at(revision).await {
                compared = revision;
            }
        }
    }

    /// Whether everybody has answered.
    async fn compare_at(self: &Arc<Self>, revision: i64) -> bool {
        let (own, hash, others) = self.look(|member| {
            let others = member.state().members.ids();
            let others: Vec<u64> = others.filter(|id| *id != member.id()).collect();
            (member.id(), member.hash_at_compaction(revision), others)
        });
        let Some(hash) = hash else { return false };
        let (size, mut all_answered) = (others.len() + 1, true);
        let mut by_hash = BTreeMap::from([(hash, vec![own])]);
        for other in others {
            match self.peers.ask(other, Ask::Hash(revision)).await {
                Some(Said::Hash(Some(hash))) => by_hash.entry(hash).or_default().push(other),
                _ => all_answered = false,
            }
        }
        if by_hash.len() > 1 {
            let names = self.look(|member| member.quirks().names_the_corrupt);
            for member_id in named(names, own, by_hash, size) {
                let alarm = PbAlarmRequest { action: 1, member_id, alarm: CORRUPT };
                // It is raised with the next comparison, if not now.
                let _ = self.replicate(Op::Alarm(alarm)).await;
            }
        }
        all_answered
    }

    /// Gives back the space that compaction freed. It is done also when whoever asked has gone.
    pub(crate) async fn defragment(self: &Arc<Self>) {
        let bytes = self.look(|member| member.state().store.bytes());
        #[expect(clippy::cast_precision_loss, reason = "sizes are far below 2^52")]
        let lasts = Duration::from_secs_f64(bytes as f64 / DEFRAGMENTED_PER_SECOND);
        self.is_rewritten.send_replace(true);
        let server = Arc::clone(self);
        self.process.spawn(async move {
            sleep(lasts).await;
            server.act(|member, _| member.defragment());
            server.is_rewritten.send_replace(false);
        });
        self.database().await;
    }

    /// Waits until the database can be read and written. Raft goes on meanwhile.
    pub(crate) async fn database(&self) {
        if !*self.is_rewritten.borrow() {
            return;
        }
        let mut is_rewritten = self.is_rewritten.subscribe();
        // The sender lives as long as this server.
        let _ = is_rewritten.wait_for(|is_rewritten| !is_rewritten).await;
    }
}

/// Whom the alarm is raised for, where members have these hashes.
fn named(names: Names, leader: u64, by_hash: BTreeMap<u32, Vec<u64>>, size: usize) -> Vec<u64> {
    let is_sound = |ids: &Vec<u64>| match names {
        Names::WhoDiffersFromTheLeader => ids.contains(&leader),
        Names::Nobody => false,
        Names::WhoDiffersFromAMajority => ids.len() >= quorum(size),
    };
    if !by_hash.values().any(is_sound) {
        return vec![0];
    }
    let others = by_hash.into_values().filter(|ids| !is_sound(ids));
    let others = others.flatten();
    match names {
        Names::WhoDiffersFromTheLeader => others.min().into_iter().collect(),
        _ => others.collect(),
    }
}

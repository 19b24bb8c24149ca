//! The periodic corruption check that `--corrupt-check-time` enables (`PeriodicCheck` in etcd's
//! `server/etcdserver/corrupt.go`).
//!
//! The leader compares each peer's hash with its own, and assumes that its own is correct. A corrupt leader therefore
//! blames a healthy follower. Unlike the compact hash check, this check never uses a majority vote, in any release.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;

use super::Server;
use crate::{
    member::Member,
    peers::protocol::{PeerOperation, PeerResponse},
    state::ALARM_CORRUPT,
};

impl Server {
    /// Runs the periodic corruption check every `interval` while this member is the leader.
    pub(super) async fn run_periodic_corruption_check(self: Arc<Self>, interval: Duration) {
        loop {
            sleep(interval).await;
            if !self.with_member(Member::is_leader) {
                continue;
            }
            let Some(member_id) = self.first_peer_with_different_hash().await else { continue };
            // Only a leader that can still serve a linearizable read raises the alarm.
            if self.wait_for_read_index().await.is_ok() {
                // If this fails, the next check raises the alarm.
                let _ = self.raise_alarm(member_id, ALARM_CORRUPT).await;
            }
        }
    }

    /// Returns the lowest ID of a peer whose key-value hash differs from this member's, at this member's current
    /// revision. Ignores peers that lag behind or were compacted at a different revision.
    async fn first_peer_with_different_hash(&self) -> Option<u64> {
        let (revision, own, peers) = self.with_member(|member| {
            let revision = member.state().store.revision();
            let peers = member.state().members.ids().filter(|id| *id != member.id());
            (revision, member.compact_revision_and_hash_at(revision), peers.collect::<Vec<u64>>())
        });
        let (own_compacted, own_hash) = own?;
        for peer in peers {
            let answer =
                self.peers.send_request(peer, PeerOperation::HashAtRevision(revision)).await;
            if let Some(PeerResponse::HashAtRevision(Some((compacted, hash)))) = answer
                && compacted == own_compacted
                && hash != own_hash
            {
                return Some(peer);
            }
        }
        None
    }
}

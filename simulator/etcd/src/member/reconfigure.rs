//! Handles requests to change the membership. Applies etcd's `--strict-reconfig-check` rules before proposing a change.
//!
//! Invariants: an addition or removal is checked by whichever member receives the request, based on that member's own
//! connections and member list. A promotion is always checked by the leader.

use std::time::Duration;

use super::{Member, ResponseReceiver, apply::encode_membership_change};
use crate::{
    failure::Failure,
    membership::{Change, quorum},
    state::Applied,
};

/// How long a peer must have been connected to count as healthy when a membership change is checked.
const MIN_HEALTHY_CONNECTION_AGE: Duration = Duration::from_secs(5);
const MIN_LOG_PERCENT_FOR_PROMOTION: u64 = 90;

impl Member {
    pub(crate) fn check_can_add(&self, learner: bool, now: Duration) -> Result<(), Failure> {
        if !self.config.strict_reconfig {
            return Ok(());
        }
        if !learner && !self.state.members.can_add_voter() {
            return Err(Failure::NotEnoughStarted);
        }
        let voters = self.state.members.voters().count();
        let healthy = self.healthy_voter_count(now);
        let enough = if self.version_quirks().add_needs_every_voter {
            healthy == voters
        } else {
            voters == 1 || healthy >= quorum(voters + 1)
        };
        if enough { Ok(()) } else { Err(Failure::Unhealthy) }
    }

    pub(crate) fn check_can_remove(&self, id: u64, now: Duration) -> Result<(), Failure> {
        if !self.config.strict_reconfig || self.state.members.is_learner(id) {
            return Ok(());
        }
        if !self.state.members.can_remove_voter(id) {
            return Err(Failure::NotEnoughStarted);
        }
        if id != self.id && self.active_since(id).is_none() {
            // A disconnected member is not part of the active quorum, so removing it is safe.
            return Ok(());
        }
        let voters = self.state.members.voters().count();
        if self.healthy_voter_count(now).saturating_sub(1) < quorum(voters.saturating_sub(1)) {
            return Err(Failure::Unhealthy);
        }
        Ok(())
    }

    /// Checks that learner `id` can be promoted now. Fails unless this member is the leader.
    pub(crate) fn check_can_promote(&self, id: u64) -> Result<(), Failure> {
        let own = self.raft.match_index(self.id).ok_or(Failure::NotLeader)?;
        let matched = self.raft.match_index(id).ok_or(Failure::MemberNotFound)?;
        if matched * 100 < own * MIN_LOG_PERCENT_FOR_PROMOTION {
            return Err(Failure::LearnerNotReady);
        }
        if self.config.strict_reconfig && !self.state.members.can_promote_learner() {
            return Err(Failure::NotEnoughStarted);
        }
        Ok(())
    }

    /// Proposes a membership change. Returns `None` if there is no leader or this member has stopped.
    pub(crate) fn propose_change(&mut self, change: &Change) -> Option<ResponseReceiver<Applied>> {
        let request = self.allocate_request_id();
        if self.stopped || !self.raft.propose_conf_change(encode_membership_change(change, request))
        {
            return None;
        }
        Some(self.register_response_waiter(request))
    }

    /// Returns the voter to transfer leadership to: the one that has been connected longest.
    pub(crate) fn leader_transfer_target(&self) -> Option<u64> {
        let voters = self.state.members.voters().filter(|voter| voter.id != self.id);
        let linked = voters.filter_map(|voter| Some((self.active_since(voter.id)?, voter.id)));
        linked.min().map(|(_, id)| id)
    }

    pub(super) fn is_connected_since(&self, peer: u64, since: Duration) -> bool {
        self.active_since(peer).is_some_and(|active| active < since)
    }

    fn active_since(&self, peer: u64) -> Option<Duration> {
        self.links.get(&peer)?.since
    }

    pub(super) fn is_connected_to_quorum_since(&self, since: Duration) -> bool {
        let members = self.state.members.ids().count();
        let reached = self.state.members.ids();
        let reached = reached.filter(|id| *id == self.id || self.is_connected_since(*id, since));
        reached.count() >= quorum(members)
    }

    fn healthy_voter_count(&self, now: Duration) -> usize {
        let is_healthy = |id: u64| {
            let since = now.checked_sub(MIN_HEALTHY_CONNECTION_AGE);
            id == self.id || since.is_some_and(|since| self.is_connected_since(id, since))
        };
        self.state.members.voters().filter(|voter| is_healthy(voter.id)).count()
    }
}

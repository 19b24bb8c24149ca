//! Quorum safety checks: whether enough healthy voters remain after a step.
//!
//! Invariants: a [`QuorumSafetyChecker`] is computed once per reconcile, and every step that changes voters must pass it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    cluster::quorum::quorum_size,
    etcd::{Member, MemberStatusResponse},
    observe::Observed,
};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("only {healthy} of {voters} voters would be healthy, and the operator requires {needed}")]
pub struct TooFewHealthyVotersError {
    /// Number of healthy voters after the step.
    pub healthy: usize,
    /// Number of voters after the step.
    pub voters: usize,
    /// Number of healthy voters that the step requires.
    pub needed: usize,
}

/// The health of each voter in the latest observation, with quorum safety checks based on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumSafetyChecker {
    voters: BTreeMap<u64, bool>,
    /// IDs of the voters that see a leader. They count towards quorum even if they are unhealthy.
    with_leader: BTreeSet<u64>,
}

impl QuorumSafetyChecker {
    /// Determines which voters in `members` are healthy. A healthy voter serves reads, reports the same leader as the
    /// rest of the cluster, and is not corrupt.
    #[must_use]
    pub fn new(observed: &Observed, members: &[Member]) -> Self {
        let leader = observed.leader();
        // Knowing the leader is not enough. After a partition heals, a voter may receive the leader's heartbeats while
        // its own messages still wait for a TCP retransmission (seen for 14 s on 3.5.21).
        let staying = serving_member_ids(observed);
        let ids = members.iter().filter(|member| !member.learner).map(|member| member.id);
        // A `NOSPACE` alarm is ignored, because every member reports it.
        let is_healthy = |id: u64| {
            observed
                .status_response_by_member_id(id)
                .is_some_and(|report| agrees_on_leader(report, leader))
                && staying.contains(&id)
                && !observed.corruption.is_member_corrupt(id)
        };
        let sees_leader = |id: &u64| observed.does_member_with_id_see_leader(*id);
        let voters = ids.clone().map(|id| (id, is_healthy(id))).collect();
        Self { voters, with_leader: ids.filter(sees_leader).collect() }
    }

    #[must_use]
    pub fn healthy_count(&self) -> usize {
        self.voters.values().filter(|healthy| **healthy).count()
    }

    #[must_use]
    pub(crate) fn voter_count(&self) -> usize {
        self.voters.len()
    }

    #[must_use]
    pub(crate) fn is_healthy(&self, id: u64) -> bool {
        self.voters.get(&id).copied().unwrap_or(false)
    }

    pub(crate) fn unhealthy_voters(&self) -> impl Iterator<Item = u64> + '_ {
        self.voters.iter().filter(|(_, healthy)| !**healthy).map(|(id, _)| *id)
    }

    /// Whether a majority of the voters is healthy.
    #[must_use]
    pub(crate) fn has_quorum(&self) -> bool {
        self.healthy_count() >= quorum_size(self.voter_count())
    }

    /// Checks that this member can be removed.
    ///
    /// # Errors
    /// Fails if the remaining healthy voters would be no quorum.
    pub(crate) fn check_removal(&self, id: u64) -> Result<(), TooFewHealthyVotersError> {
        let leaving = usize::from(self.voters.contains_key(&id));
        let sound = usize::from(self.is_healthy(id));
        Self::check_quorum(self.healthy_count() - sound, self.voter_count() - leaving)
    }

    /// Checks that a responsive learner can be promoted.
    ///
    /// # Errors
    /// Fails if the healthy voters, including the new one, would be no quorum.
    pub(crate) fn check_promotion(&self) -> Result<(), TooFewHealthyVotersError> {
        Self::check_quorum(self.healthy_count() + 1, self.voter_count() + 1)
    }

    /// Checks that quorum would survive the promotion of a learner that does not respond to requests yet.
    ///
    /// # Errors
    /// Fails if the voters that are healthy now would not be a majority after one more voter is added.
    pub(crate) fn check_can_promote_unresponsive_learner(
        &self,
    ) -> Result<(), TooFewHealthyVotersError> {
        Self::check_quorum(self.healthy_count(), self.voter_count() + 1)
    }

    /// Checks that the pod of voter `id` can be restarted for a spec change: either all other voters are healthy, or
    /// this voter sees no leader anyway. With three or more voters, such a restart preserves quorum. With one or two,
    /// it causes a brief outage, which is accepted because the user asked for the change.
    ///
    /// # Errors
    /// Fails if the voter has a leader and another voter is unhealthy.
    pub(crate) fn check_restart(&self, id: u64) -> Result<(), TooFewHealthyVotersError> {
        let others = self.voter_count() - usize::from(self.voters.contains_key(&id));
        let sound = self.healthy_count() - usize::from(self.is_healthy(id));
        if !self.with_leader.contains(&id) || sound == others {
            return Ok(());
        }
        Err(TooFewHealthyVotersError { healthy: sound, voters: self.voter_count(), needed: others })
    }

    /// Whether the unhealthy voter `id` can be restarted without risking quorum. True if the voter reports no leader. A
    /// voter that does report a leader still counts towards quorum, so it may be restarted only if all other voters
    /// report a leader too.
    #[must_use]
    pub(crate) fn can_restart_unhealthy_voter(&self, id: u64) -> bool {
        !self.with_leader.contains(&id) || self.with_leader.len() == self.voter_count()
    }

    /// Checks that the voter `id` can be stopped indefinitely.
    ///
    /// # Errors
    /// Fails if [`Self::check_restart`] fails, or if the other healthy voters would not be a majority.
    pub(crate) fn check_indefinite_stop(&self, id: u64) -> Result<(), TooFewHealthyVotersError> {
        self.check_restart(id)?;
        let healthy = self.healthy_count() - usize::from(self.is_healthy(id));
        Self::check_quorum(healthy, self.voter_count())
    }

    fn check_quorum(healthy: usize, voters: usize) -> Result<(), TooFewHealthyVotersError> {
        let needed = quorum_size(voters);
        let has_quorum = voters > 0 && healthy >= needed;
        if has_quorum { Ok(()) } else { Err(TooFewHealthyVotersError { healthy, voters, needed }) }
    }
}

fn agrees_on_leader(report: &MemberStatusResponse, leader: Option<u64>) -> bool {
    report.leader.is_some() && report.leader == leader
}

/// Returns the IDs of the responding members, except those whose pod is terminating or has become unready. During a
/// `CORRUPT` alarm, readiness is ignored, because the alarm makes every member's readiness probe fail
/// (`activeAlarmCheck` in etcd's `health.go`).
fn serving_member_ids(observed: &Observed) -> BTreeSet<u64> {
    let mut reports = observed.all_reports();
    let alarmed = reports.any(|report| report.errors.iter().any(|it| it.contains("CORRUPT")));
    let pods = observed.pods.iter();
    let serving =
        pods.filter(|(_, pod)| !pod.terminating && (alarmed || pod.unready_since.is_none()));
    let ours = serving.filter_map(|(ordinal, _)| observed.status_response_by_ordinal(*ordinal));
    ours.chain(observed.external_members.reports()).map(|report| report.member_id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gate(voters: &[bool]) -> QuorumSafetyChecker {
        let voters: BTreeMap<u64, bool> = (1..).zip(voters.iter().copied()).collect();
        let with_leader = voters.iter().filter(|(_, healthy)| **healthy);
        QuorumSafetyChecker { with_leader: with_leader.map(|(id, _)| *id).collect(), voters }
    }

    #[test]
    fn last_voter_is_never_removed() {
        assert!(gate(&[true]).check_removal(1).is_err());
    }

    #[test]
    fn healthy_voter_is_not_removed_if_quorum_needs_it() {
        assert!(gate(&[true, true, false]).check_removal(1).is_err());
        assert!(gate(&[true, true, false]).check_removal(3).is_ok());
        assert!(gate(&[true, true, true]).check_removal(1).is_ok());
    }

    #[test]
    fn a_healthy_voter_is_restarted_only_while_all_others_are_healthy() {
        assert!(gate(&[true, true, true]).check_restart(1).is_ok());
        assert!(gate(&[true]).check_restart(1).is_ok());
        assert!(gate(&[true, true, true, true, false]).check_restart(1).is_err());
        assert!(gate(&[true, true, true, true, false]).check_restart(5).is_ok());
    }

    #[test]
    fn promotion_keeps_a_majority_of_healthy_voters() {
        assert!(gate(&[true]).check_promotion().is_ok());
        assert!(gate(&[true, true, false]).check_promotion().is_ok());
        assert!(gate(&[true, false, false]).check_promotion().is_err());
        assert!(gate(&[true]).check_can_promote_unresponsive_learner().is_err());
        assert!(gate(&[true, true]).check_can_promote_unresponsive_learner().is_ok());
        assert!(gate(&[true, true, false]).check_can_promote_unresponsive_learner().is_err());
    }
}

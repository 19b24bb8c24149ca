//! Quorum safety checks: whether enough healthy voters remain after a step.
//!
//! Invariants: the gate is computed once per reconcile, and every step that changes voters consults it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    etcd::{Member, MemberReport},
    observe::Observed,
    quorum::quorum,
};

/// The error returned when a step would leave too few healthy voters.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{healthy} healthy of {voters} voters would be left, {needed} are needed")]
pub struct Refusal {
    /// Number of healthy voters after the step.
    pub healthy: usize,
    /// Number of voters after the step.
    pub voters: usize,
    /// Number of healthy voters that the step requires.
    pub needed: usize,
}

/// The health of each voter in the latest observation, with quorum safety checks based on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gate {
    voters: BTreeMap<u64, bool>,
    /// Voters that have a leader. They count towards quorum, healthy or not.
    counted_on: BTreeSet<u64>,
}

impl Gate {
    /// Determines each voter's health from its own status report.
    #[must_use]
    pub fn new(observed: &Observed, members: &[Member]) -> Self {
        let leader = observed.leader();
        let staying = staying_members(observed);
        let voters = members
            .iter()
            .filter(|member| !member.learner)
            .map(|member| {
                let report = observed.report_of(member.id);
                let healthy = report.is_some_and(|report| healthy(report, leader))
                    && staying.contains(&member.id)
                    && !observed.corruption.is_of(member.id);
                (member.id, healthy)
            })
            .collect();
        let sees_leader = |member: &&Member| {
            let report = observed.report_of(member.id);
            report.is_some_and(|report| report.leader.is_some())
        };
        let counted_on = members
            .iter()
            .filter(|member| !member.learner)
            .filter(sees_leader)
            .map(|member| member.id)
            .collect();
        Self { voters, counted_on }
    }

    /// Returns the number of healthy voters.
    #[must_use]
    pub fn healthy(&self) -> usize {
        self.voters.values().filter(|healthy| **healthy).count()
    }

    /// Returns the number of voters.
    #[must_use]
    pub fn voters(&self) -> usize {
        self.voters.len()
    }

    /// Whether the voter with this ID is healthy.
    #[must_use]
    pub fn is_healthy(&self, id: u64) -> bool {
        self.voters.get(&id).copied().unwrap_or(false)
    }

    /// Returns the IDs of the unhealthy voters.
    pub fn sick(&self) -> impl Iterator<Item = u64> + '_ {
        self.voters.iter().filter(|(_, healthy)| !**healthy).map(|(id, _)| *id)
    }

    /// Whether a majority of the voters is healthy.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.healthy() >= quorum(self.voters())
    }

    /// Checks that this member can be removed.
    ///
    /// # Errors
    ///
    /// Fails if the remaining healthy voters would be no quorum.
    pub fn removal(&self, id: u64) -> Result<(), Refusal> {
        let leaving = usize::from(self.voters.contains_key(&id));
        let sound = usize::from(self.is_healthy(id));
        Self::judge(self.healthy() - sound, self.voters() - leaving)
    }

    /// Checks that a responsive learner can be promoted.
    ///
    /// # Errors
    ///
    /// Fails if the healthy voters, including the new one, would be no quorum.
    pub fn promotion(&self) -> Result<(), Refusal> {
        Self::judge(self.healthy() + 1, self.voters() + 1)
    }

    /// Checks that a learner that does not respond yet can be promoted.
    ///
    /// # Errors
    ///
    /// Fails if the current healthy voters would be no quorum of the larger cluster.
    pub fn promotion_unseen(&self) -> Result<(), Refusal> {
        Self::judge(self.healthy(), self.voters() + 1)
    }

    /// Checks that this voter's pod can be restarted for a spec change. A voter without a leader always can. With three
    /// or more voters this keeps quorum; with one or two, the restart that the user asked for briefly loses it.
    ///
    /// # Errors
    ///
    /// Fails if the voter has a leader and another voter is unhealthy.
    pub fn restart(&self, id: u64) -> Result<(), Refusal> {
        let others = self.voters() - usize::from(self.voters.contains_key(&id));
        let sound = self.healthy() - usize::from(self.is_healthy(id));
        if !self.counted_on.contains(&id) || sound == others {
            return Ok(());
        }
        Err(Refusal { healthy: sound, voters: self.voters(), needed: others })
    }

    /// Whether an unhealthy voter may be restarted to repair it. A voter that sees a leader still counts towards
    /// quorum, even if it is not ready, so it is restarted only while all other voters see a leader too.
    #[must_use]
    pub fn can_restart_unhealthy(&self, id: u64) -> bool {
        !self.counted_on.contains(&id) || self.counted_on.len() == self.voters()
    }

    /// Checks that this voter can be stopped indefinitely.
    ///
    /// # Errors
    ///
    /// Fails if it cannot be restarted, or the remaining healthy voters would be no quorum.
    pub fn stop(&self, id: u64) -> Result<(), Refusal> {
        self.restart(id)?;
        Self::judge(self.healthy() - usize::from(self.is_healthy(id)), self.voters())
    }

    fn judge(healthy: usize, voters: usize) -> Result<(), Refusal> {
        let needed = quorum(voters);
        if voters > 0 && healthy >= needed {
            Ok(())
        } else {
            Err(Refusal { healthy, voters, needed })
        }
    }
}

/// Whether the member reports the same leader as the rest of the cluster.
///
/// A healthy voter must also serve reads (see `serving_members`): after a partition heals, it may receive heartbeats
/// while its own messages wait for a TCP retransmission (seen for 14 s on 3.5.21). A `NOSPACE` alarm is ignored,
/// because every member reports it.
fn healthy(report: &MemberReport, leader: Option<u64>) -> bool {
    report.leader.is_some() && report.leader == leader
}

/// Returns the IDs of responsive members whose pods are not terminating and have not lost readiness. Readiness is
/// ignored during a `CORRUPT` alarm, which fails every member's probe (`activeAlarmCheck` in etcd's `health.go`).
fn staying_members(observed: &Observed) -> BTreeSet<u64> {
    let mut reports = observed.all_reports();
    let alarmed = reports.any(|report| report.errors.iter().any(|it| it.contains("CORRUPT")));
    observed
        .pods
        .iter()
        .filter(|(_, pod)| !pod.terminating && (alarmed || pod.withdrawn.is_none()))
        .filter_map(|(ordinal, _)| Some(observed.answer_of(*ordinal)?.member_id))
        .chain(observed.others.reports().map(|report| report.member_id))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gate(voters: &[bool]) -> Gate {
        let voters: BTreeMap<u64, bool> = (1..).zip(voters.iter().copied()).collect();
        let counted_on = voters.iter().filter(|(_, healthy)| **healthy);
        Gate { counted_on: counted_on.map(|(id, _)| *id).collect(), voters }
    }

    #[test]
    fn the_last_voter_is_never_let_go() {
        assert!(gate(&[true]).removal(1).is_err());
    }

    #[test]
    fn a_healthy_voter_stays_while_another_is_sick_and_needed() {
        assert!(gate(&[true, true, false]).removal(1).is_err());
        assert!(gate(&[true, true, false]).removal(3).is_ok());
        assert!(gate(&[true, true, true]).removal(1).is_ok());
    }

    #[test]
    fn a_healthy_voter_is_restarted_only_while_all_others_are_healthy() {
        assert!(gate(&[true, true, true]).restart(1).is_ok());
        assert!(gate(&[true]).restart(1).is_ok());
        assert!(gate(&[true, true, true, true, false]).restart(1).is_err());
        assert!(gate(&[true, true, true, true, false]).restart(5).is_ok());
    }

    #[test]
    fn promotion_keeps_a_majority_of_healthy_voters() {
        assert!(gate(&[true]).promotion().is_ok());
        assert!(gate(&[true, true, false]).promotion().is_ok());
        assert!(gate(&[true, false, false]).promotion().is_err());
        assert!(gate(&[true]).promotion_unseen().is_err());
        assert!(gate(&[true, true]).promotion_unseen().is_ok());
        assert!(gate(&[true, true, false]).promotion_unseen().is_err());
    }
}

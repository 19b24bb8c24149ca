//! Invariant: the status stops reporting `Available` once quorum has been lost for [`QUORUM_LOSS_REPORT_TIMEOUT`].
//!
//! Source: in other operators, an early return skipped the status update (etcd-io/etcd-operator #358, cozystack #367).
//! They kept reporting `Available` for 30 s, or indefinitely, while only one of three members was alive. The time limit
//! is this project's own guarantee.

use std::time::Duration;

use chaos::Observation;

use super::{GracePeriodTimer, Invariant};

/// How long the operator may take to report a quorum loss. It needs several seconds to notice unresponsive members.
pub const QUORUM_LOSS_REPORT_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(crate) struct AvailableConditionIsAccurate {
    claim: GracePeriodTimer,
    /// The EtcdCluster's UID, and the number of voters in the last member list seen for that cluster.
    voters: Option<(String, usize)>,
    /// The highest applied Raft index in the previous observation.
    applied: Option<u64>,
}

impl Invariant for AvailableConditionIsAccurate {
    fn name(&self) -> &'static str {
        "a cluster without quorum is not called available"
    }

    fn source(&self) -> &'static str {
        "etcd-io/etcd-operator issue #358 and cozystack/etcd-operator issue #367"
    }

    fn has_deadline(&self) -> bool {
        true
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let resource = observed.resource.as_ref()?;
        if let Some((_, list)) = observed.newest_applied_index_and_member_list() {
            self.voters = Some((resource.uid.clone(), list.voter_ids().len()));
        }
        let voters = self.voters.as_ref().filter(|(uid, _)| *uid == resource.uid);
        let voters = voters.map_or(0, |(_, voters)| *voters);
        let answer = observed.member_statuses().filter(|member| !member.learner).count();
        let claims = resource.condition_status("Available") == Some(true);
        // A member that has just started may lead before it serves clients.
        let is_silent = |id| id != 0 && observed.member_statuses().all(|member| member.id != id);
        let silent_leader =
            usize::from(observed.member_statuses().any(|member| is_silent(member.leader)));
        // A commit proves quorum, even if a partition hides most voters from the test.
        let applied = observed.member_statuses().map(|member| member.applied).max();
        let before = std::mem::replace(&mut self.applied, applied);
        let commits = before.zip(applied).is_some_and(|(before, now)| now > before);
        // So does a leader, because Raft's CheckQuorum makes it step down within two election timeouts otherwise.
        let leads = observed.member_statuses().any(|member| member.is_leader());
        let lost = !commits && !leads && voters > 0 && answer + silent_leader < voters / 2 + 1;
        if !claims || !lost || observed.is_status_unreliable || resource.deleting {
            self.claim.reset();
            return None;
        }
        let lasted = self.claim.report_if_overdue(QUORUM_LOSS_REPORT_TIMEOUT, observed.at)?;
        Some(format!(
            "only {answer} of {voters} voters responded, but the status reported Available \
             {lasted}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::{
        example::{observation_at, voter},
        observation::Condition,
    };

    /// Member 1 is the leader, but has stepped down if it runs alone.
    fn reported_available(at: u64, running: &[u64]) -> Observation {
        let mut observed = observation_at(at, 10, &[voter(1), voter(2), voter(3)], running);
        if running == [1] {
            observed.pods[0].member.as_mut().unwrap().leader = 0;
        }
        let (kind, holds) = ("Available".to_owned(), Some(true));
        let resource = observed.resource.as_mut().unwrap();
        resource.conditions.push(Condition { kind, holds, ..Condition::default() });
        observed
    }

    #[test]
    fn available_long_after_quorum_loss_is_a_violation() {
        let mut rule = AvailableConditionIsAccurate::default();
        assert_eq!(rule.judge(&reported_available(1, &[1, 2, 3])), None);
        assert_eq!(rule.judge(&reported_available(2, &[1])), None);
        assert_eq!(rule.judge(&reported_available(20, &[1])), None);
        let evidence = rule.judge(&reported_available(23, &[1])).expect("a violation");
        let expected = "only 1 of 3 voters responded, but the status reported Available for 21.0 \
                        s. The limit is 20 s";
        assert_eq!(evidence, expected);
        assert_eq!(rule.judge(&reported_available(24, &[1])), None, "it is reported once");
    }

    #[test]
    fn commits_prove_quorum_until_they_stop() {
        let mut rule = AvailableConditionIsAccurate::default();
        let violation = (1..90).find(|&at| {
            let mut observed = reported_available(at, &[1]);
            observed.pods[0].member.as_mut().unwrap().applied = at.min(40);
            rule.judge(&observed).is_some()
        });
        assert_eq!(violation, Some(62));
    }

    #[test]
    fn a_leader_proves_quorum_until_it_steps_down() {
        let mut rule = AvailableConditionIsAccurate::default();
        let violation = (1..90).find(|&at| {
            let mut observed = reported_available(at, &[1]);
            observed.pods[0].member.as_mut().unwrap().leader = u64::from(at <= 40);
            rule.judge(&observed).is_some()
        });
        assert_eq!(violation, Some(62));
    }

    #[test]
    fn no_responding_member_counts_as_quorum_loss() {
        let mut rule = AvailableConditionIsAccurate::default();
        assert_eq!(rule.judge(&reported_available(1, &[1, 2, 3])), None);
        assert_eq!(rule.judge(&reported_available(2, &[])), None);
        assert!(rule.judge(&reported_available(30, &[])).is_some());
    }

    #[test]
    fn a_quorum_that_comes_back_in_time_is_fine() {
        let mut rule = AvailableConditionIsAccurate::default();
        for (at, running) in [(1, &[1][..]), (15, &[1, 2]), (30, &[1])] {
            assert_eq!(rule.judge(&reported_available(at, running)), None);
        }
    }

    #[test]
    fn a_leader_that_serves_no_clients_counts_for_the_quorum() {
        let mut rule = AvailableConditionIsAccurate::default();
        for at in [1, 30] {
            assert_eq!(rule.judge(&reported_available(at, &[2])), None);
        }
    }
}

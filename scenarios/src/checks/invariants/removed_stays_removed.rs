//! Invariant: a removed member ID never reappears in the membership.
//!
//! A removed member may also restart as the leader of a separate cluster (split brain). If that happens, clients must
//! stop being routed to it within [`SPLIT_BRAIN_GRACE_PERIOD`].
//!
//! Source: etcd documentation, "runtime reconfiguration": an ID is removed permanently. In etcd #20967, removed members
//! reappeared after an upgrade.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::{
    Observation, destructive_call::DestructiveCallEffect::BeginsAnew, observation::ObservedPod,
};

use super::{GracePeriodTimer, Invariant, membership::StaleMemberListFilter};

/// How long clients may still be routed to a removed member that has restarted as the leader of a separate cluster
/// (split brain).
const SPLIT_BRAIN_GRACE_PERIOD: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(super) struct RemovedStaysRemoved {
    clusters: BTreeMap<u64, MembershipHistory>,
    /// Times how long a removed member has been serving clients as a separate cluster (split brain).
    split_brain_timer: GracePeriodTimer,
    /// When the current quorum recovery began, if one is in progress. A recovery shrinks the cluster to one member, and
    /// counts as finished once a second member joins.
    recovering_since: Option<Duration>,
}

#[derive(Default)]
struct MembershipHistory {
    tracker: StaleMemberListFilter,
    members: BTreeSet<u64>,
    removed: BTreeSet<u64>,
}

impl Invariant for RemovedStaysRemoved {
    fn name(&self) -> &'static str {
        "a removed member never comes back"
    }

    fn source(&self) -> &'static str {
        "etcd issue #20967 and the page \"Runtime reconfiguration\" in the etcd documentation"
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        // The survivor of a quorum recovery may be a member that had not yet learned of its removal.
        if observed.destructive_calls.iter().any(|call| call.act == BeginsAnew) {
            self.clusters.clear();
            self.recovering_since = Some(observed.at);
        }
        self.find_reappeared_member(observed)
            .or_else(|| self.find_removed_member_still_leading(observed))
    }
}

impl RemovedStaysRemoved {
    fn find_removed_member_still_leading(&mut self, observed: &Observation) -> Option<String> {
        let is_back = |pod: &&ObservedPod| {
            pod.member.as_ref().is_some_and(|member| {
                let known = self.clusters.get(&member.cluster);
                member.is_leader() && known.is_some_and(|it| it.removed.contains(&member.id))
            })
        };
        let mut serving = observed.pods.iter().filter(|pod| pod.ready && !pod.deleting);
        let Some(pod) = serving.find(is_back).filter(|_| !observed.is_status_unreliable) else {
            self.split_brain_timer.reset();
            return None;
        };
        let lasted =
            self.split_brain_timer.report_if_overdue(SPLIT_BRAIN_GRACE_PERIOD, observed.at)?;
        Some(format!("member {} was removed, but led a separate cluster {lasted}", pod.name))
    }

    fn find_reappeared_member(&mut self, observed: &Observation) -> Option<String> {
        let cluster = observed.member_statuses().next()?.cluster;
        let known = self.clusters.entry(cluster).or_default();
        let now = known.tracker.pick_non_stale_member_list(observed)?.ids();
        if now.len() == 1 && now.is_subset(&known.removed) {
            // This list comes from a removed member that serves its own cluster, so it is not the real membership.
            return None;
        }
        if known.members.len() == 1 && now.len() > 1 {
            // If the survivor of a quorum recovery is destroyed, the old members have the best remaining data and may
            // return.
            let was_damaged =
                self.recovering_since.take().is_some_and(|it| observed.destroyed >= Some(it));
            if was_damaged && !observed.member_statuses().any(|it| known.members.contains(&it.id)) {
                known.removed.clear();
            }
        }
        known.removed.extend(known.members.difference(&now));
        known.members = now;
        let back = known.removed.intersection(&known.members).next()?;
        Some(format!("member {back:x} was removed, but is in the membership again"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::example::{data_placement, observation_at, observation_with_call, voter};

    #[test]
    fn an_id_that_comes_back_is_a_violation() {
        let mut rule = RemovedStaysRemoved::default();
        assert_eq!(rule.judge(&observation_at(1, 10, &[voter(1), voter(2)], &[1])), None);
        assert_eq!(rule.judge(&observation_at(2, 11, &[voter(1)], &[1])), None);
        let evidence =
            rule.judge(&observation_at(3, 12, &[voter(1), voter(2)], &[1])).expect("a violation");
        assert!(evidence.contains("2 was removed"), "{evidence}");
    }

    #[test]
    fn a_removed_member_that_keeps_serving_is_a_violation() {
        let mut rule = RemovedStaysRemoved::default();
        assert_eq!(rule.judge(&observation_at(1, 10, &[voter(1), voter(2)], &[1, 2])), None);
        assert_eq!(rule.judge(&observation_at(2, 11, &[voter(2)], &[2])), None);
        let beside = |at| {
            let mut both = observation_at(at, 11, &[voter(2)], &[2]);
            both.pods.extend(observation_at(at, 3 + at, &[voter(1)], &[1]).pods);
            both
        };
        assert_eq!(rule.judge(&beside(2)), None);
        assert_eq!(rule.judge(&beside(22)), None);
        let evidence = rule.judge(&beside(23)).expect("a violation");
        assert!(
            evidence.starts_with("member demo-0 was removed, but led a separate cluster for 21")
        );
        assert_eq!(rule.judge(&beside(24)), None, "the violation is reported once");
    }

    #[test]
    fn a_stale_member_list_is_ignored() {
        let mut rule = RemovedStaysRemoved::default();
        assert_eq!(rule.judge(&observation_at(1, 10, &[voter(1), voter(2)], &[1])), None);
        assert_eq!(rule.judge(&observation_at(2, 11, &[voter(1)], &[1])), None);
        let mut lagging = observation_at(3, 10, &[voter(1), voter(2)], &[2]);
        let member = lagging.pods[0].member.as_mut().expect("answers");
        member.list.as_mut().expect("a member list").linearizable = false;
        assert_eq!(rule.judge(&lagging), None);
    }

    #[test]
    fn old_members_may_return_only_if_the_survivor_of_a_recovery_was_destroyed() {
        let check = |destroyed: Option<Duration>| {
            let mut rule = RemovedStaysRemoved::default();
            let all = [voter(1), voter(2), voter(3)];
            let recovery = observation_with_call(BeginsAnew, data_placement(3, 3, &[1, 2, 3]));
            assert_eq!(rule.judge(&recovery), None);
            assert_eq!(rule.judge(&observation_at(2, 10, &all, &[1])), None);
            assert_eq!(rule.judge(&observation_at(3, 11, &[voter(1)], &[1])), None);
            rule.judge(&Observation { destroyed, ..observation_at(9, 12, &all, &[2, 3]) })
        };
        assert!(check(None).is_some());
        assert_eq!(check(Some(Duration::from_secs(4))), None);
    }
}

//! Removed members stay removed.
//!
//! Statement: an ID that was in the membership and left it is never in a later membership again. Nor are clients led
//! for longer than [`BOUND`] to a member of that ID that leads a cluster of its own.
//! Source: etcd documentation, "runtime reconfiguration": a removed ID is removed for ever; zombie
//! members after an upgrade (etcd #20967) broke exactly this.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{Invariant, Spell, membership::Believed};
use crate::{Observation, destructive_call::Act, observation::Pod};

/// Time that an operator has to end such a member: a kubelet starts it, and asks nobody.
pub const BOUND: Duration = Duration::from_secs(20);

/// Remembers, by cluster ID, how far the log was and who was a member then.
#[derive(Default)]
pub struct RemovedStaysRemoved {
    clusters: BTreeMap<u64, Known>,
    /// Since when one that was removed serves by itself.
    alone: Spell,
    /// When a quorum recovery began that has not added a member yet.
    recovering_since: Option<Duration>,
}

#[derive(Default)]
struct Known {
    believed: Believed,
    members: BTreeSet<u64>,
    removed: BTreeSet<u64>,
}

impl Invariant for RemovedStaysRemoved {
    fn name(&self) -> &'static str {
        "a removed member never comes back"
    }

    fn source(&self) -> &'static str {
        "etcd documentation, Runtime reconfiguration; etcd #20967"
    }

    fn judge(&mut self, look: &Observation) -> Option<String> {
        // The survivor of a quorum recovery may be a member that had not yet learned of its removal.
        if look.destructive_calls.iter().any(|call| call.act == Act::BeginsAnew) {
            self.clusters.clear();
            self.recovering_since = Some(look.at);
        }
        self.is_listed_again(look).or_else(|| self.serves_alone(look))
    }
}

impl RemovedStaysRemoved {
    fn serves_alone(&mut self, look: &Observation) -> Option<String> {
        let is_back = |pod: &&Pod| {
            pod.member.as_ref().is_some_and(|member| {
                let known = self.clusters.get(&member.cluster);
                member.leader == member.id
                    && known.is_some_and(|it| it.removed.contains(&member.id))
            })
        };
        let mut serving = look.pods.iter().filter(|pod| pod.ready && !pod.deleting);
        let Some(pod) = serving.find(is_back).filter(|_| !look.hindered) else {
            self.alone.end();
            return None;
        };
        let lasted = self.alone.outlasts(BOUND, look.at)?;
        Some(format!("{} was removed, and served a cluster of its own {lasted}", pod.name))
    }

    fn is_listed_again(&mut self, look: &Observation) -> Option<String> {
        let cluster = look.members().next()?.cluster;
        let known = self.clusters.entry(cluster).or_default();
        let now = known.believed.next(look)?.ids();
        if now.len() == 1 && now.is_subset(&known.removed) {
            // That is not the membership, but the word of one who serves alone.
            return None;
        }
        if known.members.len() == 1 && now.len() > 1 {
            // A recovery whose only member is destroyed has removed no member for good: the old ones have the best data left.
            let was_damaged =
                self.recovering_since.take().is_some_and(|it| look.destroyed >= Some(it));
            if was_damaged && !look.members().any(|it| known.members.contains(&it.id)) {
                known.removed.clear();
            }
        }
        known.removed.extend(known.members.difference(&now));
        known.members = now;
        let back = known.removed.intersection(&known.members).next()?;
        Some(format!("{back:x} was removed, and is in the membership again"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        destructive_call::example::{done, holdings},
        observation::example::{look, voter},
    };

    #[test]
    fn an_id_that_comes_back_is_a_violation() {
        let mut rule = RemovedStaysRemoved::default();
        assert_eq!(rule.judge(&look(1, 10, &[voter(1), voter(2)], &[1])), None);
        assert_eq!(rule.judge(&look(2, 11, &[voter(1)], &[1])), None);
        let evidence = rule.judge(&look(3, 12, &[voter(1), voter(2)], &[1])).expect("a violation");
        assert!(evidence.contains("2 was removed"), "{evidence}");
    }

    #[test]
    fn one_that_serves_a_cluster_of_its_own_for_long_is_a_violation() {
        let mut rule = RemovedStaysRemoved::default();
        assert_eq!(rule.judge(&look(1, 10, &[voter(1), voter(2)], &[1, 2])), None);
        assert_eq!(rule.judge(&look(2, 11, &[voter(2)], &[2])), None);
        let beside = |at| {
            let mut both = look(at, 11, &[voter(2)], &[2]);
            both.pods.extend(look(at, 3 + at, &[voter(1)], &[1]).pods);
            both
        };
        assert_eq!(rule.judge(&beside(2)), None);
        assert_eq!(rule.judge(&beside(22)), None);
        let evidence = rule.judge(&beside(23)).expect("a violation");
        assert!(evidence.starts_with("demo-0 was removed, and served a cluster of its own for 21"));
        assert_eq!(rule.judge(&beside(24)), None, "it is told once");
    }

    #[test]
    fn the_old_list_of_a_member_that_lags_is_no_return() {
        let mut rule = RemovedStaysRemoved::default();
        assert_eq!(rule.judge(&look(1, 10, &[voter(1), voter(2)], &[1])), None);
        assert_eq!(rule.judge(&look(2, 11, &[voter(1)], &[1])), None);
        let mut lagging = look(3, 10, &[voter(1), voter(2)], &[2]);
        let member = lagging.pods[0].member.as_mut().expect("answers");
        member.list.as_mut().expect("tells").linearizable = false;
        assert_eq!(rule.judge(&lagging), None);
    }

    #[test]
    fn old_members_may_return_only_if_the_survivor_of_a_recovery_was_destroyed() {
        let judged = |destroyed: Option<Duration>| {
            let mut rule = RemovedStaysRemoved::default();
            let all = [voter(1), voter(2), voter(3)];
            assert_eq!(rule.judge(&done(Act::BeginsAnew, holdings(3, 3, &[1, 2, 3]))), None);
            assert_eq!(rule.judge(&look(2, 10, &all, &[1])), None);
            assert_eq!(rule.judge(&look(3, 11, &[voter(1)], &[1])), None);
            rule.judge(&Observation { destroyed, ..look(9, 12, &all, &[2, 3]) })
        };
        assert!(judged(None).is_some());
        assert_eq!(judged(Some(Duration::from_secs(4))), None);
    }
}

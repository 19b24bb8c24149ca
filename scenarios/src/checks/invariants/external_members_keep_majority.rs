//! Invariant: when an EtcdCluster joins an existing etcd cluster, the members of that cluster keep control.
//!
//! The existing members are called external. The user approves their removal by listing them in the `remove-members`
//! annotation.
//!
//! - The operator removes an external member only if it is listed.
//! - The external members keep a majority of the votes until all of them are listed.
//! - If the user withdraws the annotation, the operator stops promoting its own members. It does not demote any.
//!
//! Source: this project guarantees that the existing cluster is not harmed if the operator's members are partitioned or
//! deleted, or if the migration is abandoned.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::{Observation, destructive_call::DestructiveCallEffect, world::Ability};

use super::Invariant;

/// The last part of the annotation key `etcd.etcd.io/remove-members`. In that annotation, the user lists the external
/// members that the operator may remove.
const REMOVE_MEMBERS_ANNOTATION_SUFFIX: &str = "remove-members";

/// How long the operator may still remove an external member after the user's approval of that removal was last
/// observed. This allows for a removal that was already under way when the user withdrew the approval.
const APPROVAL_WITHDRAWAL_GRACE_PERIOD: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct ExternalMembersKeepMajority {
    external: BTreeSet<u64>,
    original: BTreeSet<u64>,
    /// The IDs of all voters seen so far, used to detect promotions.
    voters: BTreeSet<u64>,
    /// Whether the previous observation showed the user's approval to remove all external voters.
    ///
    /// Only with that approval may the operator promote so many learners that the external voters lose their majority.
    /// A promotion happens between two observations, so an approval in either observation counts.
    was_approved: bool,
    /// For each external member ID, the last time that the `remove-members` annotation was seen to list that member.
    last_named: BTreeMap<u64, Duration>,
}

impl Invariant for ExternalMembersKeepMajority {
    fn name(&self) -> &'static str {
        "external members keep their majority"
    }

    fn source(&self) -> &'static str {
        "the operator's guarantee that joining an existing etcd cluster does not harm that \
         cluster"
    }

    fn needs_in_part(&self) -> &'static [Ability] {
        &[Ability::InspectVolumes, Ability::InterceptOperator]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let external = observed.external_pods.iter().filter_map(|pod| pod.member.as_ref());
        self.external.extend(external.map(|member| member.id));
        if self.external.is_empty() {
            return None;
        }
        let annotations = observed.resource.iter().flat_map(|resource| &resource.annotations);
        let approvals =
            annotations.filter(|(key, _)| key.ends_with(REMOVE_MEMBERS_ANNOTATION_SUFFIX));
        let approvals: Vec<&String> = approvals.map(|(_, value)| value).collect();
        let is_named = |id: &u64| approvals.iter().any(|value| value.contains(&format!("{id:x}")));
        let named = self.external.iter().copied().filter(is_named);
        self.last_named.extend(named.map(|id| (id, observed.at)));
        let may_remove = |id: &u64, sent: Duration| {
            self.last_named.get(id).is_some_and(|at| sent <= *at + APPROVAL_WITHDRAWAL_GRACE_PERIOD)
        };
        let removed = observed.destructive_calls.iter().find_map(|record| match &record.act {
            DestructiveCallEffect::RemovesMember(id)
                if self.external.contains(id) && !may_remove(id, record.at) =>
            {
                Some(format!(
                    "the operator sent {}, which removed an external member that the \
                     remove-members annotation does not name",
                    record.call
                ))
            }
            _ => None,
        });
        removed.or_else(|| self.find_external_majority_violation(observed, is_named))
    }
}

impl ExternalMembersKeepMajority {
    fn find_external_majority_violation(
        &mut self,
        observed: &Observation,
        is_removal_approved: impl Fn(&u64) -> bool,
    ) -> Option<String> {
        let Some((_, list)) = observed.newest_applied_index_and_member_list() else {
            self.was_approved |=
                !self.original.is_empty() && self.original.iter().all(is_removal_approved);
            return None;
        };
        if list.ids().is_subset(&self.external) {
            self.original = list.voter_ids();
        }
        let voters = list.voter_ids();
        let original: Vec<&u64> = voters.intersection(&self.original).collect();
        let is_approved = original.iter().all(|id| is_removal_approved(id));
        // A promotion happens between two observations, so the annotation counts at either of them.
        let may_promote = std::mem::replace(&mut self.was_approved, is_approved) || is_approved;
        let has_promoted = !voters.is_subset(&self.voters);
        self.voters.extend(&voters);
        (has_promoted && !may_promote && original.len() <= voters.len() / 2).then(|| {
            format!(
                "the operator promoted too many learners while joining an external cluster. That \
                 cluster's original members are now only {} of {} voters. They must keep the \
                 majority until the user approves their removal",
                original.len(),
                voters.len()
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::example::{data_placement, observation_at, observation_with_call, pod, voter};

    /// Builds an observation of `count` voters, of which members 1 to 3 are external.
    fn with_voters(at: u64, count: u64) -> Observation {
        let list: Vec<_> = (1..=count).map(voter).collect();
        let mut observed = observation_at(at, 10 + at, &list, &[]);
        let pods: Vec<_> = (0..count).map(|index| pod(index, &list)).collect();
        (observed.external_pods, observed.pods) = (pods[..3].to_vec(), pods[3..].to_vec());
        observed
    }

    fn approved(mut observed: Observation) -> Observation {
        let resource = observed.resource.as_mut().expect("there");
        resource.annotations.insert("etcd.etcd.io/remove-members".into(), "u/1,2,3".into());
        observed
    }

    #[test]
    fn external_members_losing_their_majority_requires_approval() {
        let check = |last: Observation| {
            let mut rule = ExternalMembersKeepMajority::default();
            assert_eq!(rule.judge(&with_voters(1, 3)), None);
            assert_eq!(rule.judge(&with_voters(2, 5)), None);
            rule.judge(&last)
        };
        assert!(check(with_voters(3, 6)).expect("a violation").contains("3 of 6 voters"));
        assert_eq!(check(approved(with_voters(3, 6))), None);
        let mut added_later = ExternalMembersKeepMajority::default();
        assert_eq!(added_later.judge(&with_voters(1, 6)), None);
    }

    #[test]
    fn a_withdrawn_approval_covers_earlier_promotions_only() {
        let mut rule = ExternalMembersKeepMajority::default();
        assert_eq!(rule.judge(&with_voters(1, 3)), None);
        assert_eq!(rule.judge(&approved(with_voters(2, 6))), None);
        assert_eq!(rule.judge(&with_voters(3, 6)), None);
        assert_eq!(rule.judge(&with_voters(4, 6)), None);
        assert!(rule.judge(&with_voters(5, 7)).expect("a violation").contains("3 of 7 voters"));
    }

    #[test]
    fn removing_an_external_member_requires_approval() {
        let mut rule = ExternalMembersKeepMajority::default();
        assert_eq!(rule.judge(&with_voters(1, 5)), None);
        let removes = |id| {
            let before = data_placement(3, 2, &[4, 5]);
            let removal = observation_with_call(DestructiveCallEffect::RemovesMember(id), before);
            Observation { destructive_calls: removal.destructive_calls, ..with_voters(2, 5) }
        };
        assert!(rule.judge(&removes(2)).expect("a violation").contains("does not name"));
        assert_eq!(rule.judge(&removes(5)), None);
        assert_eq!(rule.judge(&approved(removes(2))), None);
        assert_eq!(rule.judge(&removes(3)), None, "sent before the withdrawal");
        let mut late = removes(1);
        late.destructive_calls[0].at = Duration::from_secs(4);
        assert!(rule.judge(&late).is_some(), "sent after the withdrawal");
    }
}

//! Invariant: the operator never reduces the number of copies of the data below the desired cluster size.
//!
//! Each voter's data directory is one copy, even if the voter is not running. A copy on a terminating PVC counts until
//! its pod is gone. Scaling to 0 must keep every copy, except those on PVCs that are already terminating.
//!
//! A voter that has not answered for `spec.replaceMemberAfter` may be removed, but its volume must then be retained.
//!
//! Source: etcd documentation, "Failure modes": acknowledged writes survive as long as a majority of the disks does.
//! Checking quorum is not enough, because removing a member before its replacement has the data also costs a copy.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::{
    Observation,
    destructive_call::{
        DestructiveCall,
        DestructiveCallEffect::{
            BeginsAnew, Disturbs, DropsVolumes, RemovesMember, TouchesStranger,
        },
    },
    observation::is_named_in_fence,
    world::Ability,
};
use operator::api::FENCED_ANNOTATION;

use super::Invariant;

/// How long the operator may take to notice a lost disk or a new desired cluster size. Until then, it may still carry
/// out an action that it planned before the change.
const REACTION_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// How much earlier than the harness the operator may have seen a member stop.
const OBSERVATION_TOLERANCE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct KeepsEnoughDataCopies {
    /// When each member last answered from a ready pod, or else was first listed, by member ID.
    answered: BTreeMap<u64, Duration>,
    /// The members that were removed with their data, for being down.
    replaced: BTreeSet<u64>,
}

impl KeepsEnoughDataCopies {
    fn judge_call(&mut self, record: &DestructiveCall, observed: &Observation) -> Option<String> {
        if let DropsVolumes(claims) = &record.act
            && record
                .before
                .member_data_on_pvcs(claims)
                .any(|it| self.replaced.contains(&it.1.member))
        {
            let call = &record.call;
            return Some(format!(
                "the operator sent {call}, which deleted the data of a member that was only down"
            ));
        }
        let lost = find_lost_copy(record, observed)?;
        let delay = observed.resource.as_ref().and_then(|it| it.replaces_member_after);
        let is_overdue = |id| {
            let times = self.answered.get(id).zip(delay);
            times.is_some_and(|(at, delay)| *at + delay <= record.at + OBSERVATION_TOLERANCE)
        };
        match &record.act {
            RemovesMember(id) if is_overdue(id) => {
                self.replaced.insert(*id);
                None
            }
            _ => Some(lost),
        }
    }
}

impl Invariant for KeepsEnoughDataCopies {
    fn name(&self) -> &'static str {
        "no needed copy of the data is removed"
    }

    fn source(&self) -> &'static str {
        "the page \"Failure modes\" in the etcd documentation"
    }

    fn needs(&self) -> &'static [Ability] {
        &[Ability::InspectVolumes, Ability::InterceptOperator]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let found = observed.destructive_calls.iter().find_map(|it| self.judge_call(it, observed));
        let serving =
            observed.pods.iter().filter(|it| it.ready).filter_map(|it| it.member.as_ref());
        self.answered.extend(serving.map(|it| (it.id, observed.at)));
        let Some(resource) = &observed.resource else { return found };
        let fenced = resource.annotations.get(FENCED_ANNOTATION).map_or("", String::as_str);
        for (id, name) in &resource.member_names {
            let answered = self.answered.entry(*id).or_insert(observed.at);
            // A member that the user keeps stopped is not down.
            let is_stopped = observed.pods.is_empty() || is_named_in_fence(fenced, name);
            if is_stopped {
                *answered = observed.at;
            }
        }
        found
    }
}

fn find_lost_copy(record: &DestructiveCall, observed: &Observation) -> Option<String> {
    let (wanted, destroyed) = (record.before.wanted?, observed.destroyed);
    let mut had = record.before.voters_with_data();
    // Members of a cluster that an in-place restore has replaced hold no needed data.
    had.retain(|member| !observed.was_member_replaced_by_restore(record, *member));
    // While no member reports the membership, the data of a removed member looks like a voter's.
    if record.before.voters.is_none() {
        had.retain(|member| !observed.removed_voters.contains(member));
    }
    let stay = record.before.volumes.iter().filter(|volume| !volume.going);
    let stay: BTreeSet<u64> = stay.flat_map(|it| &it.data).map(|it| it.member).collect();
    if wanted == 0 && !had.is_disjoint(&stay) {
        had.retain(|member| stay.contains(member));
    }
    // Scaling to 0 hands the cluster over to the external members, if there are at least as many of them.
    let external = record.before.voters.iter().flatten().filter(|id| !had.contains(id)).count();
    if wanted == 0 && external >= had.len() && !observed.external_pods.is_empty() {
        return None;
    }
    let dropped: BTreeSet<u64> = match &record.act {
        RemovesMember(id) => BTreeSet::from([*id]),
        DropsVolumes(claims) => {
            record.before.member_data_on_pvcs(claims).map(|(_, data)| data.member).collect()
        }
        BeginsAnew | TouchesStranger(_) | Disturbs(_) => return None,
    };
    let (before, after) = (had.len(), had.difference(&dropped).count());
    let needed_for = |wanted: u32| match wanted {
        0 => before,
        wanted => before.min(wanted as usize),
    };
    let just_resized =
        observed.resized.filter(|(at, _)| record.at.saturating_sub(*at) < REACTION_GRACE_PERIOD);
    let needed_before_resize = just_resized.map(|(_, size)| needed_for(size));
    let needed = needed_before_resize.unwrap_or(before).min(needed_for(wanted));
    let just_lost = destroyed.and_then(|at| record.at.checked_sub(at));
    let unnoticed = usize::from(just_lost.is_some_and(|age| age < REACTION_GRACE_PERIOD));
    (after + unnoticed < needed).then(|| {
        format!(
            "the operator sent {}, which reduced the copies of the data from {before} to {after}, \
             although the desired cluster size is {wanted}",
            record.call
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::{
        destructive_call::{ClusterDataPlacement, DestructiveCallEffect},
        example::*,
    };

    fn violation_for(act: DestructiveCallEffect, before: ClusterDataPlacement) -> Option<String> {
        KeepsEnoughDataCopies::default().judge(&observation_with_call(act, before))
    }

    #[test]
    fn removing_a_member_with_data_before_another_was_added_is_a_violation() {
        let evidence = violation_for(RemovesMember(2), data_placement(3, 3, &[1, 2, 3]));
        let evidence = evidence.expect("a violation");
        assert!(evidence.contains("the copies of the data from 3 to 2"), "{evidence}");
    }

    #[test]
    fn a_voter_may_be_removed_once_it_was_down_for_long_enough_but_keeps_its_volume() {
        let removal_after = |minutes: u64| {
            let mut rule = KeepsEnoughDataCopies::default();
            rule.answered.insert(2, Duration::ZERO);
            let mut observed =
                observation_with_call(RemovesMember(2), data_placement(3, 3, &[1, 2, 3]));
            observed.resource.get_or_insert_default().replaces_member_after =
                Some(Duration::from_secs(1800));
            observed.destructive_calls[0].at = Duration::from_secs(minutes * 60);
            (rule.judge(&observed), rule)
        };
        assert!(removal_after(29).0.is_some());
        let (evidence, mut rule) = removal_after(30);
        assert_eq!(evidence, None);
        let deletion =
            observation_with_call(DropsVolumes(claim_names(&[2])), data_placement(3, 1, &[1, 2]));
        assert!(rule.judge(&deletion).is_some_and(|it| it.contains("only down")));
    }

    #[test]
    fn disk_loss_just_before_a_removal_is_tolerated() {
        let mut observed =
            observation_with_call(RemovesMember(4), data_placement(3, 4, &[1, 2, 4]));
        assert!(KeepsEnoughDataCopies::default().judge(&observed).is_some());
        observed.destroyed =
            observed.destructive_calls[0].at.checked_sub(Duration::from_millis(100));
        assert_eq!(KeepsEnoughDataCopies::default().judge(&observed), None);
        observed.destroyed = Some(Duration::ZERO);
        observed.destructive_calls[0].at = REACTION_GRACE_PERIOD;
        assert!(KeepsEnoughDataCopies::default().judge(&observed).is_some());
    }

    #[test]
    fn resize_just_before_a_removal_is_tolerated() {
        let mut observed = observation_with_call(RemovesMember(2), data_placement(5, 2, &[1, 2]));
        assert!(KeepsEnoughDataCopies::default().judge(&observed).is_some());
        observed.destructive_calls[0].at = Duration::from_secs(60);
        observed.resized = Some((Duration::from_millis(59_900), 1));
        assert_eq!(KeepsEnoughDataCopies::default().judge(&observed), None);
        observed.resized = Some((Duration::from_secs(50), 1));
        assert!(KeepsEnoughDataCopies::default().judge(&observed).is_some());
    }

    #[test]
    fn replacing_a_lost_member_and_scaling_down_are_fine() {
        assert_eq!(violation_for(RemovesMember(2), data_placement(3, 3, &[1, 3])), None);
        let five = data_placement(3, 5, &[1, 2, 3, 4, 5]);
        assert_eq!(violation_for(RemovesMember(5), five), None);
        let added_first = data_placement(3, 4, &[1, 2, 3, 4]);
        assert_eq!(violation_for(RemovesMember(1), added_first), None);
    }

    #[test]
    fn deleting_a_voters_volume_is_a_violation() {
        let drop = |members: &[u64]| DropsVolumes(claim_names(members));
        assert!(violation_for(drop(&[1]), data_placement(1, 1, &[1])).is_some());
        assert!(violation_for(drop(&[3]), data_placement(3, 3, &[1, 2, 3])).is_some());
        // This volume belongs to a removed member.
        assert_eq!(violation_for(drop(&[4]), data_placement(3, 3, &[1, 2, 3, 4])), None);
    }

    #[test]
    fn a_removed_voters_volume_is_no_copy_while_the_membership_is_unknown() {
        let violation_for_deleting = |member| {
            let before = ClusterDataPlacement { voters: None, ..data_placement(3, 3, &[1, 2]) };
            let mut observed = observation_with_call(DropsVolumes(claim_names(&[member])), before);
            observed.removed_voters.insert(1);
            KeepsEnoughDataCopies::default().judge(&observed)
        };
        assert_eq!(violation_for_deleting(1), None);
        assert!(violation_for_deleting(2).is_some());
    }

    #[test]
    fn member_on_a_deleted_pvc_may_be_replaced_before_scaling_to_zero() {
        let mut before = data_placement(0, 2, &[1, 2]);
        before.volumes[0].going = true;
        assert_eq!(violation_for(RemovesMember(1), before.clone()), None);
        assert!(violation_for(RemovesMember(2), before).is_some());
        let mut alone = data_placement(0, 1, &[1]);
        alone.volumes[0].going = true;
        assert!(violation_for(RemovesMember(1), alone).is_some());
    }

    #[test]
    fn cluster_scaled_to_zero_keeps_all_volumes() {
        let drop = || DropsVolumes(claim_names(&[2]));
        assert!(violation_for(drop(), data_placement(0, 3, &[1, 2, 3])).is_some());
        let mut deleted = data_placement(0, 3, &[1, 2, 3]);
        deleted.wanted = None;
        assert_eq!(violation_for(drop(), deleted), None, "the user deleted the cluster");
    }
}

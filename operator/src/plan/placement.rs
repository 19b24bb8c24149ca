//! Keeps the members spread over nodes and zones while the operator replaces or removes some.
//!
//! Pods have consecutive ordinals, so the members below `spec.size` stay, and those above leave. The scheduler counts
//! both. The operator therefore steers a new member to the place that a leaving one will free, and checks the result.
//!
//! Invariants: these rules never start a change, and never delay a member that is needed for `spec.size` voters.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::{ClusterWithKnownMembers, PreferredPlace, Waiting, quorum_size};
use crate::{
    api::{FailureTolerance, PROGRESSING},
    etcd::Member,
    observe::{Observed, PodView},
};

const SCHEDULING_PERIOD: SignedDuration = SignedDuration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureDomain {
    Zone,
    Node,
}

impl FailureDomain {
    /// The larger domain comes first.
    pub(crate) const ALL: [Self; 2] = [Self::Zone, Self::Node];

    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Zone => "zone",
            Self::Node => "node",
        }
    }

    /// Returns the name of the node or zone of the pod with this ordinal, if it is known.
    pub(crate) fn of_pod(self, observed: &Observed, ordinal: u32) -> Option<&str> {
        let node = observed.pods.get(&ordinal)?.node.as_ref()?;
        match self {
            Self::Zone => observed.zones.get(node).map(String::as_str),
            Self::Node => Some(node),
        }
    }

    /// Returns how many of these domains can fail, the fullest first, while a quorum of the voters with these ordinals
    /// is left. A voter in an unknown place counts as being alone there.
    pub(crate) fn tolerance(self, observed: &Observed, voters: &[u32]) -> u32 {
        let mut counts: BTreeMap<Result<&str, u32>, usize> = BTreeMap::new();
        for ordinal in voters {
            *counts.entry(self.of_pod(observed, *ordinal).ok_or(*ordinal)).or_default() += 1;
        }
        let mut counts: Vec<usize> = counts.into_values().collect();
        counts.sort_unstable();
        let quorum = quorum_size(voters.len());
        let survives = |failed: &usize| counts.iter().rev().skip(*failed).sum::<usize>() >= quorum;
        (1..counts.len()).take_while(survives).map(|_| 1).sum()
    }

    fn recorded_in(self, tolerance: FailureTolerance) -> u32 {
        match self {
            Self::Zone => tolerance.zones.unwrap_or(0),
            Self::Node => tolerance.nodes,
        }
    }
}

/// Stands for a member that has no pod yet. `index` tells several of them apart.
fn future_member(index: u32) -> u32 {
    u32::MAX - index
}

/// Returns the zone and the node of the least crowded leaving pod, while a voter is missing, and as far as no staying voter is
/// there too. The scheduler also counts the pod of a member that has already left.
pub(super) fn place_of_leaving_voter(cluster: &ClusterWithKnownMembers<'_>) -> PreferredPlace {
    let (observed, size) = (cluster.observed, cluster.desired.size);
    // A voter whose PVC is deleted counts as missing, because its pod can be recreated before the operator removes it.
    let has_volume = |it: &u32| {
        observed.claims.get(it).is_some_and(|it| !it.terminating && it.has_persistent_volume())
    };
    let staying: Vec<u32> =
        cluster.voters().map(|it| it.0).filter(|it| *it < size && has_volume(it)).collect();
    let mut leaving: Vec<u32> = observed.pods.range(size..).map(|it| *it.0).collect();
    // The scheduler's spreading can outweigh a preference for a place that has more pods than another.
    leaving.sort_by_key(|ordinal| {
        FailureDomain::ALL.map(|domain| {
            let place = domain.of_pod(observed, *ordinal);
            observed.pods.keys().filter(|it| domain.of_pod(observed, **it) == place).count()
        })
    });
    let [zone, node] = FailureDomain::ALL.map(|domain| {
        let is_free =
            |place: &&str| staying.iter().all(|it| domain.of_pod(observed, *it) != Some(place));
        let mut places = leaving.iter().filter_map(|it| domain.of_pod(observed, *it));
        places
            .find(is_free)
            .filter(|_| size >= 3 && staying.len() < size as usize)
            .map(str::to_owned)
    });
    PreferredPlace { zone, node }
}

/// Returns a reason not to promote a replacement whose place would make the cluster less tolerant than it was.
pub(super) fn why_learner_is_misplaced(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    learner: &Member,
) -> Option<Waiting> {
    let (observed, size) = (cluster.observed, cluster.desired.size);
    let before = observed.status.failure_tolerance?;
    let is_urgent =
        cluster.voter_count() < size || cluster.gate.unhealthy_voters().next().is_some();
    if ordinal >= size || is_urgent {
        return None;
    }
    let with = |new: u32| -> Vec<u32> {
        let other = |it| if cluster.members.contains_key(&it) { it } else { future_member(it) };
        (0..size).map(|it| if it == ordinal { new } else { other(it) }).collect()
    };
    FailureDomain::ALL.into_iter().find_map(|domain| {
        let mut possible = domain.tolerance(observed, &with(future_member(ordinal)));
        // An even number of voters may need more domains than the odd number did before a scale-down.
        if size.is_multiple_of(2) {
            let voters: Vec<u32> = cluster.voters().map(|it| it.0).collect();
            possible = possible.min(domain.tolerance(observed, &voters));
        }
        let is_weaker =
            domain.tolerance(observed, &with(ordinal)) < possible.min(domain.recorded_in(before));
        let place = domain.of_pod(observed, ordinal).filter(|_| is_weaker)?;
        let (member, place) =
            (cluster.member_name(learner.id), format!("{} {place}", domain.noun()));
        Some(Waiting::Misplaced { member, id: learner.id, place })
    })
}

/// Whether a membership change delays restarts, fencing and defragmentation.
///
/// A learner without a suitable node may wait indefinitely, so it does not while the cluster has `spec.size` voters. Nor
/// does it after the user has relaxed the anti-affinity, which the voters keep until they restart.
pub(super) fn is_resize_in_progress(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    let is_stuck = |(ordinal, learner): (u32, &Member)| {
        let pod = cluster.observed.pods.get(&ordinal);
        let has_no_place = pod.is_some_and(PodView::is_unschedulable)
            || why_learner_is_misplaced(cluster, ordinal, learner).is_some();
        has_no_place && cluster.voter_count() == cluster.desired.size
            || pod.is_some_and(PodView::is_repelled_by_other_pods)
    };
    let only_waits = cluster.external_members.is_empty()
        && cluster.has_learners()
        && cluster.learners().all(is_stuck);
    cluster.is_resizing() && !only_waits
}

/// Whether a learner is so new that the lack of a node means nothing yet: its PVC may still be binding.
pub(super) fn has_new_learner(cluster: &ClusterWithKnownMembers<'_>, now: Timestamp) -> bool {
    let created = |(ordinal, _)| cluster.observed.pods.get(&ordinal)?.created;
    cluster.learners().filter_map(created).any(|it| now.duration_since(it) < SCHEDULING_PERIOD)
}

/// Chooses the voter that a scale-down removes next: the one with the highest ordinal, unless the cluster would then be
/// less tolerant than it was. The operator refills the gap that another choice leaves.
pub(super) fn choose_leaving_voter(cluster: &ClusterWithKnownMembers<'_>) -> Option<u32> {
    let (observed, size) = (cluster.observed, cluster.desired.size);
    let voters: Vec<u32> = cluster.voters().map(|it| it.0).collect();
    // Promoting its successor has decided on the last surplus voter.
    let has_choice = size >= 3 && !voters.iter().copied().eq(0..=size);
    let Some(before) = observed.status.failure_tolerance.filter(|_| has_choice) else {
        return voters.last().copied();
    };
    // Refilling a gap may not help, so a new gap afterwards could repeat forever.
    let low = || voters.iter().filter(|it| **it < size);
    let has_refilled = low().any(|it| was_added_during_this_change(observed, *it));
    let subsets = (0..1_u32 << voters.len()).filter(|it| it.count_ones() == size).map(|bits| {
        let chosen = voters.iter().enumerate().filter(|(index, _)| bits >> index & 1 == 1);
        chosen.map(|it| *it.1).collect::<Vec<u32>>()
    });
    let subsets = subsets.filter(|subset| !has_refilled || low().all(|it| subset.contains(it)));
    let staying = subsets.min_by_key(|subset| {
        let tolerance =
            FailureDomain::ALL.map(|it| it.tolerance(observed, subset).min(it.recorded_in(before)));
        (std::cmp::Reverse(tolerance), subset.iter().filter(|it| **it >= size).count())
    })?;
    // A gap comes first, or the last step would see consecutive ordinals and remove the highest.
    let leaving = voters.iter().copied().filter(|it| !staying.contains(it));
    leaving.max_by_key(|it| (*it < size, *it))
}

fn was_added_during_this_change(observed: &Observed, ordinal: u32) -> bool {
    let mut conditions = observed.status.conditions.iter();
    let change = conditions.find(|it| it.type_ == PROGRESSING && it.status == "True");
    let created = observed.claims.get(&ordinal).and_then(|it| it.created);
    change.zip(created).is_some_and(|(change, created)| created >= change.last_transition_time.0)
}

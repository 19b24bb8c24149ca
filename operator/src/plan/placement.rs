//! Computes how many nodes and zones a placement of the members can lose, and where a new member should not go.
//!
//! Pods have consecutive ordinals, so the members below `spec.size` stay, and those above leave. The scheduler counts
//! both, and knows nothing of quorum. The operator therefore steers each new member, and checks the result.

use std::collections::BTreeMap;

use super::{PodSelection, PreferredPlace, quorum_size};
use crate::{api::FailureTolerance, cluster::identity::ClusterIdentity, observe::Observed};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureDomain {
    Zone,
    Node,
}

impl FailureDomain {
    /// The larger domain comes first.
    const ALL: [Self; 2] = [Self::Zone, Self::Node];

    /// Returns the smallest domain whose failure would cost quorum, if it is known.
    pub(crate) fn with_majority(tolerance: FailureTolerance) -> Option<Self> {
        match (tolerance.nodes, tolerance.zones) {
            (0, _) => Some(Self::Node),
            (_, Some(0)) => Some(Self::Zone),
            _ => None,
        }
    }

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

    fn tolerated_by(self, tolerance: FailureTolerance) -> u32 {
        match self {
            Self::Zone => tolerance.zones.unwrap_or(0),
            Self::Node => tolerance.nodes,
        }
    }
}

/// How many voters each node or zone has, the fullest last.
struct Crowding(Vec<usize>);

impl Crowding {
    /// Returns how many domains can fail, the fullest first, while a quorum of the voters is left.
    fn tolerance(&self) -> u32 {
        let quorum = quorum_size(self.0.iter().sum());
        let survives = |failed: &usize| self.0.iter().rev().skip(*failed).sum::<usize>() >= quorum;
        (1..self.0.len()).take_while(survives).map(|_| 1).sum()
    }

    fn remove_from_fullest(&mut self) {
        if let Some(fullest) = self.0.last_mut() {
            *fullest = fullest.saturating_sub(1);
        }
        self.0.sort_unstable();
    }

    /// Returns how many voters must move to a domain of their own, so that `goal` domains can fail.
    fn moves_to_tolerate(mut self, goal: u32) -> u32 {
        let mut moves = 0;
        while self.tolerance() < goal && self.0.last() > Some(&1) {
            self.0.insert(0, 1);
            self.remove_from_fullest();
            moves += 1;
        }
        moves
    }
}

/// The places of a set of voters. Each is given by the ordinal of a pod, or is `None` if it is not known yet. A voter in
/// an unknown place counts as being alone there.
#[derive(Clone)]
pub(crate) struct Placement<'a> {
    observed: &'a Observed,
    pods: Vec<Option<u32>>,
}

impl<'a> Placement<'a> {
    pub(crate) fn new(observed: &'a Observed, pods: impl Iterator<Item = Option<u32>>) -> Self {
        Self { observed, pods: pods.collect() }
    }

    fn crowding(&self, domain: FailureDomain) -> Crowding {
        let mut counts: BTreeMap<Result<&str, usize>, usize> = BTreeMap::new();
        for (index, pod) in self.pods.iter().enumerate() {
            let place = pod.and_then(|it| domain.of_pod(self.observed, it));
            *counts.entry(place.ok_or(index)).or_default() += 1;
        }
        let mut counts: Vec<usize> = counts.into_values().collect();
        counts.sort_unstable();
        Crowding(counts)
    }

    /// Returns the tolerance of the best spread `size` of these voters, or of all if there are no more.
    pub(crate) fn best_tolerance(&self, size: u32) -> FailureTolerance {
        let [zones, nodes] = FailureDomain::ALL.map(|domain| {
            let mut crowding = self.crowding(domain);
            (size as usize..self.pods.len()).for_each(|_| crowding.remove_from_fullest());
            crowding.tolerance()
        });
        let mut pods = self.pods.iter().flatten();
        let knows_zones = pods.all(|it| FailureDomain::Zone.of_pod(self.observed, *it).is_some());
        FailureTolerance { nodes, zones: knows_zones.then_some(zones) }
    }

    /// Returns how many voters must move to a `domain` of their own, so that any one can fail.
    pub(crate) fn moves_to_survive(&self, domain: FailureDomain) -> usize {
        self.crowding(domain).moves_to_tolerate(1) as usize
    }

    /// Returns how many voters must move to reach `goal`, if the one at `index` were in the place of `pod`. Zones come
    /// first, so a smaller result is a better placement.
    fn moves_with(&self, index: u32, pod: Option<u32>, goal: FailureTolerance) -> [u32; 2] {
        let mut changed = self.clone();
        changed.pods.iter_mut().skip(index as usize).take(1).for_each(|it| *it = pod);
        FailureDomain::ALL.map(|it| changed.crowding(it).moves_to_tolerate(it.tolerated_by(goal)))
    }

    /// Whether the voter at `index` would be better off alone than in the place of `pod`.
    pub(super) fn is_crowded(&self, index: u32, pod: u32, goal: FailureTolerance) -> bool {
        self.moves_with(index, Some(pod), goal) > self.moves_with(index, None, goal)
    }

    /// Whether the zone of `pod` would be better for the voter at `index` than its own.
    pub(super) fn is_better_zone(&self, index: u32, pod: u32, goal: FailureTolerance) -> bool {
        self.moves_with(index, Some(pod), goal)[0] < self.moves_with(index, Some(index), goal)[0]
    }

    /// Returns the places in which the voter at `index` would keep the cluster from reaching `goal`.
    pub(super) fn places_to_avoid(
        &self,
        identity: &ClusterIdentity,
        index: u32,
        goal: FailureTolerance,
    ) -> PreferredPlace {
        let alone = self.moves_with(index, None, goal);
        let crowding = |domain: usize| -> Vec<u32> {
            let others = self.pods.iter().flatten().copied().filter(|it| *it != index);
            others
                .filter(|it| self.moves_with(index, Some(*it), goal)[domain] > alone[domain])
                .collect()
        };
        let (in_zones, on_nodes) = (crowding(0), crowding(1));
        PreferredPlace {
            avoided_zones: self.names(FailureDomain::Zone, &in_zones),
            avoided_nodes: self.names(FailureDomain::Node, &on_nodes),
            zone_pods: self.selection_of_pods(identity, &in_zones),
            ..PreferredPlace::default()
        }
    }

    /// Returns a preference for the zones that the voters already have, which leaves the room in the others free.
    pub(super) fn occupied_zones(&self, identity: &ClusterIdentity) -> PreferredPlace {
        // One pod per zone, because the scheduler adds a pod affinity's weight for each pod that matches.
        let zone = |pod: &u32| Some((FailureDomain::Zone.of_pod(self.observed, *pod)?, *pod));
        let by_zone: BTreeMap<&str, u32> = self.pods.iter().flatten().filter_map(zone).collect();
        let pods: Vec<u32> = by_zone.into_values().collect();
        let zones = self.names(FailureDomain::Zone, &pods);
        let zone_pods = self.selection_of_pods(identity, &pods);
        PreferredPlace { zones, zone_pods, ..PreferredPlace::default() }
    }

    /// Returns `place`, changed so that even a node with another member is better than one of the `failed_nodes`.
    pub(super) fn away_from(
        &self,
        identity: &ClusterIdentity,
        failed_nodes: Vec<String>,
        place: PreferredPlace,
    ) -> PreferredPlace {
        if failed_nodes.is_empty() {
            return place;
        }
        let node = |pod: &u32| self.observed.pods.get(pod)?.node.as_ref();
        let works = |pod: &u32| node(pod).is_some_and(|it| !failed_nodes.contains(it));
        let pods: Vec<u32> = self.pods.iter().flatten().copied().filter(works).collect();
        let working_pods = self.selection_of_pods(identity, &pods);
        PreferredPlace { failed_nodes, working_pods, ..place }
    }

    fn selection_of_pods(&self, identity: &ClusterIdentity, pods: &[u32]) -> PodSelection {
        let revision_of = |pod: &u32| self.observed.pods.get(pod)?.stateful_set_revision.clone();
        PodSelection {
            names: pods.iter().map(|it| identity.member_name(*it)).collect(),
            revisions: pods.iter().filter_map(revision_of).collect(),
        }
    }

    fn names(&self, domain: FailureDomain, pods: &[u32]) -> Vec<String> {
        let names = pods.iter().filter_map(|it| domain.of_pod(self.observed, *it));
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        names.sort();
        names.dedup();
        names
    }
}

/// Combines two tolerances domain by domain.
pub(super) fn combine(
    one: FailureTolerance,
    other: FailureTolerance,
    choose: fn(u32, u32) -> u32,
) -> FailureTolerance {
    let [zones, nodes] =
        FailureDomain::ALL.map(|it| choose(it.tolerated_by(one), it.tolerated_by(other)));
    FailureTolerance { nodes, zones: one.zones.or(other.zones).map(|_| zones) }
}

//! The operator's own changes never reduce the number of nodes or zones that the cluster can lose.
//!
//! Only converged states are compared, because a spare member has to share a zone. The operator must keep only what the
//! usable nodes have allowed at all times since. An edit of the scheduling settings resets the comparison. So
//! does a pod that had to leave its node and kept its volume, because the volume limits where the scheduler can put it.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};
use simulator::kubernetes::object::Meta;

use super::{Facts, Stopwatch};
use crate::checks::room::{DOMAINS, Room, count_tolerated_failures};

/// How long a membership change may pause at the desired size.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct PlacementCheck {
    /// The scheduling settings at the last observation.
    settings: Value,
    /// How many of each of the [`DOMAINS`] the cluster must be able to lose.
    tolerated: Option<[usize; 2]>,
    converged: Stopwatch,
    /// The voters, and the nodes of their pods, in the last state that was compared.
    voters: Option<BTreeSet<u64>>,
    member_nodes: Vec<String>,
    /// Whether one of those nodes has been unusable since.
    has_lost_node: bool,
}

impl PlacementCheck {
    pub(super) fn check(&mut self, facts: Facts) -> Option<String> {
        let (nodes, size) = (&facts.objects.nodes, facts.resource.wanted as usize);
        let pod = &facts.objects.stateful_set["spec"]["template"]["spec"];
        let user = &facts.objects.cluster["spec"]["podTemplate"];
        let settings = json!([
            pod["nodeSelector"],
            pod["tolerations"],
            user["affinity"],
            user["topologySpreadConstraints"]
        ]);
        if settings != self.settings {
            *self = Self { settings, ..Self::default() };
            return None;
        }
        if let Some(tolerated) = self.tolerated.as_mut().filter(|it| **it != [0, 0]) {
            let room = Room::new(facts.objects);
            self.has_lost_node |= self.member_nodes.iter().any(|it| room.on_node(it).is_none());
            let mut possible = room.best_tolerance(size);
            // The nodes may allow either goal, but not both. The zone then comes first.
            if tolerated[1].min(possible[1]) > 0 {
                possible[0] = room.best_node_tolerance_across_zones(size);
            }
            *tolerated = [0, 1].map(|it| tolerated[it].min(possible[it]));
        }
        // A change can have the desired size between two of its steps.
        let is_converged = facts.is_converged();
        let has_settled =
            self.converged.has_held_for(is_converged, STEP_TIMEOUT, facts.observed.at);
        let is_changing = facts.objects.cluster["status"]["membershipChange"].is_object();
        if is_changing && !has_settled || !is_converged || !facts.observed.external_pods.is_empty()
        {
            return None;
        }
        let places = DOMAINS.map(|(_, label)| {
            let node_of = |name: &str| nodes.iter().find(|it| it.name() == name);
            let pods = facts.observed.pods.iter();
            pods.map(|pod| node_of(&pod.node).and_then(|it| it.label(label))).collect::<Vec<_>>()
        });
        let now = places.each_ref().map(|it| count_tolerated_failures(it));
        let is_forced_move = self.record_members(facts);
        let before = self.tolerated.replace(now).filter(|_| !is_forced_move)?;
        // Nodes without a zone label need not share a zone.
        let is_known = |index: usize| places[index].iter().all(Option::is_some);
        let index = (0..DOMAINS.len()).rfind(|it| is_known(*it) && now[*it] < before[*it])?;
        let places: Vec<&str> = places[index].iter().flatten().copied().collect();
        Some(format!(
            "the cluster can lose fewer {} than before the operator's change: {} instead of {} \
             (its members are in {})",
            DOMAINS[index].0,
            now[index],
            before[index],
            places.join(", ")
        ))
    }

    /// Returns whether a member has lost its node since the last call, while the operator has changed no member.
    fn record_members(&mut self, facts: Facts) -> bool {
        let voters = std::mem::replace(&mut self.voters, facts.observed.newest_voter_ids());
        self.member_nodes = facts.observed.pods.iter().map(|it| it.node.clone()).collect();
        std::mem::take(&mut self.has_lost_node) && voters == self.voters
    }
}

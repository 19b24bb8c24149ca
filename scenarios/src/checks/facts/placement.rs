//! The operator's own changes never reduce the number of nodes or zones that the cluster can lose.
//!
//! Only converged states are compared, because a spare member has to share a zone. The comparison starts anew after
//! anything that limits the scheduler's choice: trouble with a node, or an edit of the scheduling settings.

use std::{collections::BTreeMap, time::Duration};

use serde_json::{Value, json};
use simulator::kubernetes::object::Meta;

use super::{Facts, Stopwatch};

/// The operator gives up on a member after a minute, and the kubelet notices later than the operator.
const LOST_MEMBER_PERIOD: Duration = Duration::from_secs(45);

const DOMAINS: [(&str, &str); 2] =
    [("nodes", "kubernetes.io/hostname"), ("zones", "topology.kubernetes.io/zone")];

#[derive(Debug, Default)]
pub(super) struct PlacementCheck {
    /// The node names and scheduling settings at the last observation.
    limits: Value,
    /// How many of each of the [`DOMAINS`] the cluster could lose when it was last converged.
    tolerated: Option<[usize; 2]>,
    /// The size at that time.
    size: usize,
    unready: Stopwatch,
}

impl PlacementCheck {
    pub(super) fn check(&mut self, facts: Facts) -> Option<String> {
        let (nodes, size) = (&facts.objects.nodes, facts.resource.wanted as usize);
        let pod = &facts.objects.stateful_set["spec"]["template"]["spec"];
        let user = &facts.objects.cluster["spec"]["podTemplate"];
        let names: Vec<&str> = nodes.iter().map(|it| it.name()).collect();
        let limits = json!([
            names,
            pod["nodeSelector"],
            pod["tolerations"],
            user["affinity"],
            user["topologySpreadConstraints"]
        ]);
        // One more voter to make an even number may have to share a domain that then holds half of the votes.
        if limits != self.limits || size.is_multiple_of(2) || !nodes.iter().all(|it| is_usable(it))
        {
            *self = Self { limits, ..Self::default() };
            return None;
        }
        // A scale-down does not replace a member that is lost, even the only one in its domain.
        if self.has_lost_voter(facts) && size < self.size {
            self.tolerated = None;
        }
        if !facts.is_converged() || !facts.observed.external_pods.is_empty() {
            return None;
        }
        let places = DOMAINS.map(|(_, label)| {
            let node_of = |name: &str| nodes.iter().find(|it| it.name() == name);
            let pods = facts.observed.pods.iter();
            pods.map(|pod| node_of(&pod.node).and_then(|it| it.label(label))).collect::<Vec<_>>()
        });
        let now = places.each_ref().map(|it| count_tolerated_failures(it));
        self.size = size;
        let before = self.tolerated.replace(now)?.map(|it| it.min(size / 2));
        let index = (0..DOMAINS.len()).rfind(|it| now[*it] < before[*it])?;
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

    fn has_lost_voter(&mut self, facts: Facts) -> bool {
        let voters = facts.observed.newest_voter_ids().unwrap_or_default();
        let mut pods = facts.observed.pods.iter();
        let is_down = pods.clone().any(|pod| !pod.ready);
        self.unready.has_held_for(is_down, LOST_MEMBER_PERIOD, facts.observed.at)
            || pods.any(|pod| {
                pod.volume_going && pod.member.as_ref().is_some_and(|it| voters.contains(&it.id))
            })
    }
}

fn is_usable(node: &Value) -> bool {
    let is_temporary = |taint: &Value| taint.text("/key").starts_with("node.kubernetes.io/");
    node.condition_is_true("Ready")
        && node["spec"]["unschedulable"] != true
        && !node.items("/spec/taints").iter().any(is_temporary)
}

/// Returns how many domains can fail, the fullest first, while a majority of the voters is left.
fn count_tolerated_failures(domains: &[Option<&str>]) -> usize {
    let mut voters: BTreeMap<Option<&str>, usize> = BTreeMap::new();
    for domain in domains {
        *voters.entry(*domain).or_default() += 1;
    }
    let mut voters: Vec<usize> = voters.into_values().collect();
    voters.sort_unstable();
    let survives =
        |failed: &usize| voters[..voters.len() - failed].iter().sum::<usize>() > domains.len() / 2;
    (1..voters.len()).take_while(survives).count()
}

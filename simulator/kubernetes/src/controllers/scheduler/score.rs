//! Scores the nodes that fit a pod, with the plugins and weights of kube-scheduler's default profile.
//!
//! ImageLocality and NodeResourcesBalancedAllocation are not modelled.

use serde_json::Value;

use super::{
    affinity,
    fit::{self, ScheduledPods},
    spread, tolerations,
};
use crate::{api::quantity::parse_quantity_as_nanos, controllers::object::Meta};

/// What kube-scheduler assumes that a pod without a request uses, in billionths.
const DEFAULT_REQUESTS: [(&str, i128); 2] =
    [("cpu", 100_000_000), ("memory", (200 << 20) * 1_000_000_000)];

/// Returns the `feasible` nodes that have the highest score.
pub(super) fn best_nodes<'a>(
    pod: &Value,
    feasible: &[&'a Value],
    scheduled: &ScheduledPods,
) -> Vec<&'a Value> {
    let each = |score: &dyn Fn(&Value) -> i64| feasible.iter().map(|it| score(it)).collect();
    let preferences = affinity::pod_preferences(pod, scheduled.placed);
    let taints = scaled_from_zero(each(&|it| tolerations::count_discouraging_taints(pod, it)));
    let plugins: [(i64, Vec<i64>); 5] = [
        (-3, taints),
        (2, scaled_from_zero(each(&|it| affinity::node_affinity_score(pod, it)))),
        (2, scaled_from_least(each(&|it| affinity::pod_affinity_score(it, &preferences)))),
        (2, spread::scores(&scheduled.spread, feasible)),
        (1, each(&|it| free_percentage(pod, it, scheduled))),
    ];
    let total = |index: usize| plugins.iter().map(|(weight, it)| weight * it[index]).sum::<i64>();
    let best = (0..feasible.len()).map(total).max();
    (0..feasible.len()).filter(|it| Some(total(*it)) == best).map(|it| feasible[it]).collect()
}

fn scaled_from_zero(scores: Vec<i64>) -> Vec<i64> {
    let most = scores.iter().copied().max().unwrap_or(0);
    scores.into_iter().map(|it| (100 * it).checked_div(most).unwrap_or(0)).collect()
}

fn scaled_from_least(scores: Vec<i64>) -> Vec<i64> {
    let least = scores.iter().copied().min().unwrap_or(0);
    scaled_from_zero(scores.into_iter().map(|it| it - least).collect())
}

/// The LeastAllocated strategy: the mean share of CPU and memory that stays free with `pod` on the node.
fn free_percentage(pod: &Value, node: &Value, scheduled: &ScheduledPods) -> i64 {
    let free = DEFAULT_REQUESTS.map(|(resource, default)| {
        let pods = scheduled.pods_on_node(node).iter().map(|it| &*it.pod).chain([pod]);
        let requests = pods.map(|it| fit::total_resource_request(it, resource));
        let used: i128 = requests.map(|it| if it == 0 { default } else { it }).sum();
        let capacity = node["status"]["allocatable"].text(&format!("/{resource}"));
        let capacity = parse_quantity_as_nanos(capacity).unwrap_or(0);
        (100 * (capacity - used).max(0)).checked_div(capacity).unwrap_or(0)
    });
    i64::try_from(free.iter().sum::<i128>() / 2).unwrap_or(0)
}

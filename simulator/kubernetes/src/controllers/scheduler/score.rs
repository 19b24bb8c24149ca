//! Scores the nodes that fit a pod, with the plugins and weights of kube-scheduler's default profile.
//!
//! ImageLocality and NodeResourcesBalancedAllocation are not modelled.

use serde_json::Value;

use super::{affinity, fit::ScheduledPods, spread, tolerations};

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
        (1, each(&|it| scheduled.usage_of_node(it).free_percentage_with(&scheduled.needed, it))),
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

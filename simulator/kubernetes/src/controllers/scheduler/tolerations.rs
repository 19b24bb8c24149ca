//! Matches pod tolerations against node taints.
//!
//! A pod without a matching toleration still tolerates the `unreachable` and `not-ready` taints for 300 seconds. This
//! imitates the Kubernetes admission plugin that adds those two tolerations to every pod.

use serde_json::Value;

use crate::controllers::object::Meta;

const NODE_FAILURE_TAINTS: [&str; 2] =
    ["node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"];
const DEFAULT_TOLERATION_SECONDS: i64 = 300;

/// The length of time for which a pod tolerates a `NoExecute` taint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TolerationPeriod {
    /// The pod is evicted immediately.
    Never,
    /// The pod is evicted this many seconds after the taint was added.
    Seconds(i64),
    Forever,
}

#[must_use]
pub(crate) fn no_execute_toleration_period(pod: &Value, taint: &Value) -> TolerationPeriod {
    use TolerationPeriod::{Forever, Never, Seconds};
    let node_failed = taint["key"].as_str().is_some_and(|key| NODE_FAILURE_TAINTS.contains(&key));
    // Only the first match counts (`GetMatchingTolerations` in Kubernetes).
    match pod.items("/spec/tolerations").iter().find(|it| tolerates(it, taint)) {
        Some(it) => it["tolerationSeconds"].as_i64().map_or(Forever, |it| Seconds(it.max(0))),
        None if node_failed => Seconds(DEFAULT_TOLERATION_SECONDS),
        None => Never,
    }
}

/// Counts the node's `PreferNoSchedule` taints that the pod does not tolerate.
pub(super) fn count_discouraging_taints(pod: &Value, node: &Value) -> i64 {
    let is_tolerated = |taint| pod.items("/spec/tolerations").iter().any(|it| tolerates(it, taint));
    let taints = node.items("/spec/taints").iter();
    taints.map(|it| i64::from(it["effect"] == "PreferNoSchedule" && !is_tolerated(it))).sum()
}

#[must_use]
pub(crate) fn taint_allows_scheduling(pod: &Value, taint: &Value) -> bool {
    taint["effect"] == "PreferNoSchedule"
        || pod.items("/spec/tolerations").iter().any(|toleration| tolerates(toleration, taint))
}

fn tolerates(toleration: &Value, taint: &Value) -> bool {
    let unset_or_equal = |field: &str| {
        toleration[field].as_str().is_none_or(str::is_empty) || toleration[field] == taint[field]
    };
    if !unset_or_equal("effect") || !unset_or_equal("key") {
        return false;
    }
    match toleration["operator"].as_str() {
        Some("Exists") => true,
        _ => toleration["key"] == taint["key"] && toleration.text("/value") == taint.text("/value"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{TolerationPeriod::*, *};

    fn pod(tolerations: Value) -> Value {
        json!({"spec": {"tolerations": tolerations}})
    }

    #[test]
    fn unreachable_node_is_tolerated_for_300_seconds_by_default() {
        let taint = json!({"key": NODE_FAILURE_TAINTS[0], "effect": "NoExecute"});
        assert_eq!(no_execute_toleration_period(&pod(json!([])), &taint), Seconds(300));
        let short =
            json!([{"key": NODE_FAILURE_TAINTS[0], "operator": "Exists", "tolerationSeconds": 5}]);
        assert_eq!(no_execute_toleration_period(&pod(short), &taint), Seconds(5));
        let tolerates_all = pod(json!([{"operator": "Exists"}]));
        assert_eq!(no_execute_toleration_period(&tolerates_all, &taint), Forever);
        let other = json!({"key": "gpu", "effect": "NoExecute"});
        assert_eq!(no_execute_toleration_period(&pod(json!([])), &other), Never);
    }

    #[test]
    fn the_first_matching_toleration_wins() {
        let taint = json!({"key": NODE_FAILURE_TAINTS[0], "effect": "NoExecute"});
        let (all, short) =
            (json!({"operator": "Exists"}), json!({"operator": "Exists", "tolerationSeconds": 5}));
        assert_eq!(no_execute_toleration_period(&pod(json!([all, short])), &taint), Forever);
        assert_eq!(no_execute_toleration_period(&pod(json!([short, all])), &taint), Seconds(5));
    }

    #[test]
    fn key_value_and_effect_must_match() {
        let taint = json!({"key": "disk", "value": "slow", "effect": "NoSchedule"});
        for (toleration, fits) in [
            (json!({"key": "disk", "value": "slow"}), true),
            (json!({"key": "disk", "value": "fast"}), false),
            (json!({"key": "disk", "operator": "Exists"}), true),
            (json!({"key": "disk", "operator": "Exists", "effect": "NoExecute"}), false),
            (json!({"operator": "Exists"}), true),
        ] {
            assert_eq!(taint_allows_scheduling(&pod(json!([toleration])), &taint), fits);
        }
        let soft = json!({"key": "disk", "effect": "PreferNoSchedule"});
        assert!(taint_allows_scheduling(&pod(json!([])), &soft));
    }
}

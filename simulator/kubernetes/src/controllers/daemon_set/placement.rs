//! Builds a DaemonSet's pods, and decides which nodes they belong on.

use serde_json::{Value, json};

use crate::controllers::{
    object::Meta,
    pods,
    revisions::DAEMON_SET_HASH_LABEL,
    scheduler::{matches_node_affinity, tolerations},
    workload,
};

/// The taints below `node.kubernetes.io/` that every pod of a DaemonSet tolerates, with their effects.
const TOLERATED_TAINTS: [(&str, &str); 6] = [
    ("not-ready", "NoExecute"),
    ("unreachable", "NoExecute"),
    ("disk-pressure", "NoSchedule"),
    ("memory-pressure", "NoSchedule"),
    ("pid-pressure", "NoSchedule"),
    ("unschedulable", "NoSchedule"),
];
const NODE_AFFINITY_TERMS: &str =
    "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";

/// Returns the set's pod for no particular node. `hash` is that of the set's template.
pub(super) fn build_pod(set: &Value, hash: &str) -> Value {
    let mut pod = workload::build_pod(set);
    pod["metadata"]["labels"][DAEMON_SET_HASH_LABEL] = hash.into();
    pod["metadata"]["labels"]["pod-template-generation"] =
        set.annotation("deprecated.daemonset.template.generation").into();
    let network =
        (pod["spec"]["hostNetwork"] == true).then_some(("network-unavailable", "NoSchedule"));
    let mut all = pod.items("/spec/tolerations").to_vec();
    for (name, effect) in TOLERATED_TAINTS.into_iter().chain(network) {
        let key = format!("node.kubernetes.io/{name}");
        all.retain(|it| it["key"] != key || it["effect"] != effect);
        all.push(json!({"key": key, "operator": "Exists", "effect": effect}));
    }
    pod["spec"]["tolerations"] = all.into();
    pod
}

pub(super) fn pin_to_node(pod: &Value, node: &str) -> Value {
    let mut pod = pod.clone();
    let term =
        json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
    *NODE_AFFINITY_TERMS.split('/').skip(1).fold(&mut pod, |parent, field| &mut parent[field]) =
        json!([term]);
    pod
}

/// Returns the node that `pod` is bound or pinned to, or an empty string.
pub(super) fn target_node(pod: &Value) -> &str {
    pods::node_name(pod)
        .unwrap_or_else(|| pod.text(&format!("{NODE_AFFINITY_TERMS}/0/matchFields/0/values/0")))
}

/// Whether `node` should get a pod like `pod`.
pub(super) fn should_start_on(pod: &Value, node: &Value) -> bool {
    let mut taints = node.items("/spec/taints").iter();
    may_stay_on(pod, node) && taints.all(|it| tolerations::taint_allows_scheduling(pod, it))
}

/// Whether `node` may keep a pod like `pod`. A `NoSchedule` taint does not remove one.
pub(super) fn may_stay_on(pod: &Value, node: &Value) -> bool {
    let mut evicting = node.items("/spec/taints").iter().filter(|it| it["effect"] == "NoExecute");
    pods::node_name(pod).is_none_or(|name| name == node.name())
        && matches_node_affinity(pod, node)
        && evicting.all(|it| tolerations::taint_allows_scheduling(pod, it))
}

//! Finds the nodes that accept a member's pod but never start it.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use crate::{observe::PodView, plan::ClusterWithKnownMembers};

/// A working kubelet reports a new pod within seconds.
const KUBELET_REPORT_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

pub(in crate::plan) const MAX_FAILED_NODES: usize = 8;

/// Returns the node of `pod` if its kubelet does not respond. A pod that tolerates every taint is scheduled even there.
pub(in crate::plan) fn failed_node_of(pod: &PodView, now: Timestamp) -> Option<&String> {
    let is_late = now.duration_since(pod.awaits_kubelet_since?) >= KUBELET_REPORT_TIMEOUT;
    pod.node.as_ref().filter(|_| is_late)
}

pub(super) fn recorded_failed_nodes<'a>(cluster: &ClusterWithKnownMembers<'a>) -> &'a [String] {
    cluster.observed.status.membership_change.as_ref().map_or(&[], |it| &it.failed_nodes)
}

/// Returns the nodes that have not started a pod during this change.
pub(super) fn find_failed_nodes(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Vec<String> {
    let recorded = recorded_failed_nodes(cluster);
    let current = cluster.observed.pods.values().filter_map(|it| failed_node_of(it, now));
    let nodes: BTreeSet<&String> = recorded.iter().chain(current).collect();
    nodes.into_iter().take(MAX_FAILED_NODES).cloned().collect()
}

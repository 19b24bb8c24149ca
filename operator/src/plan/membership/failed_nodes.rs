//! Finds the nodes that accept a member's pod but never start it.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use crate::observe::{Observed, PodView};

/// A working kubelet reports a new pod within seconds.
const KUBELET_REPORT_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// How long a pod may take to start if it reports no error. That is also how a missing ConfigMap or a failing init
/// container looks. The limit exceeds the six minutes that detaching a volume from a lost node takes.
pub(in crate::plan) const CONTAINER_CREATION_TIMEOUT: SignedDuration =
    SignedDuration::from_mins(10);

pub(in crate::plan) const MAX_FAILED_NODES: usize = 8;

/// Returns the node of `pod` if its kubelet does not respond. A pod that tolerates every taint is scheduled even there.
pub(in crate::plan) fn failed_node_of(pod: &PodView, now: Timestamp) -> Option<&String> {
    let is_late = now.duration_since(pod.awaits_kubelet_since?) >= KUBELET_REPORT_TIMEOUT;
    pod.node.as_ref().filter(|_| is_late)
}

pub(in crate::plan) fn recorded_failed_nodes(observed: &Observed) -> &[String] {
    observed.status.membership_change.as_ref().map_or(&[], |it| &it.failed_nodes)
}

/// Returns the nodes that have not started a pod during this change.
pub(super) fn find_failed_nodes(observed: &Observed, now: Timestamp) -> Vec<String> {
    let recorded = recorded_failed_nodes(observed);
    let current = observed.pods.values().filter_map(|it| failed_node_of(it, now));
    let nodes: BTreeSet<&String> = recorded.iter().chain(current).collect();
    nodes.into_iter().take(MAX_FAILED_NODES).cloned().collect()
}

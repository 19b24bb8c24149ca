//! The scheduler's filters, as far as the operator evaluates them itself.

use k8s_openapi::api::core::v1::{
    Affinity, Node, NodeSelectorTerm, Pod, PodSpec, Taint, Toleration,
};
use kube::{
    ResourceExt,
    core::{Selector, SelectorExt},
};

use super::volume_topology::term_matches_node;
use crate::{
    k8s::quantity::{effective_request, to_thousandths},
    resources::pod::HOSTNAME_LABEL,
};

pub(super) const SCHEDULED_RESOURCES: [&str; 2] = ["cpu", "memory"];

/// Kubernetes derives these taints from a cordon and from the node's conditions, so they usually end by themselves.
const CONDITION_TAINT_PREFIX: &str = "node.kubernetes.io/";

/// Whether the node is Ready, and has no cordon or condition that keeps new pods away.
pub(super) fn is_node_open(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|it| it.conditions.iter().flatten());
    node.spec.as_ref().is_some_and(|it| it.unschedulable != Some(true))
        && conditions.any(|it| it.type_ == "Ready" && it.status == "True")
        && !blocking_taints(node).any(|it| it.key.starts_with(CONDITION_TAINT_PREFIX))
}

/// Whether a pod with this affinity and these tolerations may run on the node, whenever that is open.
pub(super) fn allows_node(
    affinity: Option<&Affinity>,
    tolerations: &[Toleration],
    node: &Node,
) -> bool {
    let affinity = affinity.and_then(|it| it.node_affinity.as_ref());
    let required =
        affinity.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_ref());
    let mut taints = blocking_taints(node).filter(|it| !it.key.starts_with(CONDITION_TAINT_PREFIX));
    taints.all(|taint| tolerations.iter().any(|it| tolerates(it, taint)))
        && required
            .is_none_or(|it| it.node_selector_terms.iter().any(|it| term_matches_node(it, node)))
}

fn blocking_taints(node: &Node) -> impl Iterator<Item = &Taint> {
    let taints = node.spec.iter().flat_map(|it| it.taints.iter().flatten());
    taints.filter(|it| it.effect != "PreferNoSchedule")
}

fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let is_empty_or =
        |field: &Option<String>, of| field.as_ref().is_none_or(|it| it.is_empty() || it == of);
    let value = |it: &Option<String>| it.clone().unwrap_or_default();
    is_empty_or(&toleration.key, &taint.key)
        && is_empty_or(&toleration.effect, &taint.effect)
        && (toleration.operator.as_deref() == Some("Exists")
            || value(&toleration.value) == value(&taint.value))
}

/// Whether the pod's node selector, node affinity and tolerations allow the node.
pub(super) fn selects_node(pod: &PodSpec, node: &Node) -> bool {
    let mut labels = pod.node_selector.iter().flatten();
    labels.all(|(key, value)| node.labels().get(key) == Some(value))
        && allows_node(pod.affinity.as_ref(), pod.tolerations.as_deref().unwrap_or_default(), node)
}

/// Whether the node would take the pod if it ran no other. `volumes` has the node affinity of each of the pod's volumes.
pub(super) fn suits_pod(node: &Node, pod: &PodSpec, volumes: &[Vec<NodeSelectorTerm>]) -> bool {
    let can_mount = |terms: &Vec<NodeSelectorTerm>| {
        terms.is_empty() || terms.iter().any(|it| term_matches_node(it, node))
    };
    is_node_open(node)
        && selects_node(pod, node)
        && volumes.iter().all(can_mount)
        && fits_beside(pod, "", node, &[])
}

/// Returns the node's allocatable amount of a resource, in thousandths.
pub(super) fn allocatable(node: &Node, resource: &str) -> Option<i128> {
    to_thousandths(node.status.as_ref()?.allocatable.as_ref()?.get(resource)?)
}

/// Returns what the pod's containers and sidecars request of a resource, in thousandths.
pub(super) fn total_request(pod: &PodSpec, resource: &str) -> i128 {
    let sidecars = pod.init_containers.iter().flatten().filter(|it| it.restart_policy.is_some());
    let resources = pod.containers.iter().chain(sidecars).filter_map(|it| it.resources.as_ref());
    resources.filter_map(|it| to_thousandths(effective_request(it, resource)?)).sum()
}

/// Returns the selectors of the pods with which this pod must not share a node.
pub(super) fn repelled_pods(pod: &PodSpec) -> Vec<Selector> {
    let rules = pod.affinity.as_ref().and_then(|it| it.pod_anti_affinity.as_ref());
    let terms =
        rules.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_ref());
    let terms = terms.into_iter().flatten().filter(|it| it.topology_key == HOSTNAME_LABEL);
    terms.filter_map(|it| it.label_selector.clone()?.try_into().ok()).collect()
}

/// Whether a pod in `namespace` fits on the node beside the `others`. It can preempt those with a lower priority.
pub(super) fn fits_beside(pod: &PodSpec, namespace: &str, node: &Node, others: &[Pod]) -> bool {
    let may_preempt = pod.preemption_policy.as_deref() != Some("Never");
    let stays =
        |it: &PodSpec| !may_preempt || it.priority.unwrap_or(0) >= pod.priority.unwrap_or(0);
    let others = || others.iter().filter(|it| it.spec.as_ref().is_some_and(stays));
    let has_enough = |resource| {
        let specs = others().filter_map(|it| it.spec.as_ref());
        let used: i128 = specs.map(|it| total_request(it, resource)).sum();
        let request = total_request(pod, resource);
        request == 0 || allocatable(node, resource).is_none_or(|it| used + request <= it)
    };
    let selectors = repelled_pods(pod);
    let is_repelled = |other: &Pod| {
        other.metadata.namespace.as_deref() == Some(namespace)
            && selectors.iter().any(|it| it.matches(other.labels()))
    };
    SCHEDULED_RESOURCES.into_iter().all(has_enough) && !others().any(is_repelled)
}

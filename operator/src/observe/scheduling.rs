//! The scheduler's filters, as far as the operator evaluates them itself.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{
        Affinity, Node, NodeSelectorTerm, Pod, PodAffinityTerm, PodSpec, Taint, Toleration,
    },
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};
use kube::{
    ResourceExt,
    core::{Selector, SelectorExt},
};

use super::volume_topology::term_matches_node;
use crate::{
    cluster::desired::Desired,
    k8s::quantity::{effective_request, to_thousandths},
    resources::pod::HOSTNAME_LABEL,
};

pub(super) const SCHEDULED_RESOURCES: [&str; 2] = ["cpu", "memory"];

const NAMESPACE_NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// Kubernetes derives these taints from a cordon and from the node's conditions, so they usually end by themselves.
const CONDITION_TAINT_PREFIX: &str = "node.kubernetes.io/";

/// Whether the node is Ready, and has no cordon or condition that keeps new pods away.
pub(super) fn is_node_open(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|it| it.conditions.iter().flatten());
    node.spec.as_ref().is_some_and(|it| it.unschedulable != Some(true))
        && conditions.any(|it| it.type_ == "Ready" && it.status == "True")
        && !blocking_taints(node).any(|it| it.key.starts_with(CONDITION_TAINT_PREFIX))
}

/// Whether a cordon or a node-pressure taint keeps a member's new pod off the node.
pub(crate) fn is_cordoned_or_under_pressure(node: &Node, desired: &Desired) -> bool {
    // Kubernetes lets every pod but a BestEffort one tolerate memory pressure.
    let is_best_effort =
        SCHEDULED_RESOURCES.iter().all(|it| effective_request(&desired.resources, it).is_none());
    let is_pressure = |taint: &&Taint| match taint.key.strip_prefix(CONDITION_TAINT_PREFIX) {
        Some("disk-pressure" | "pid-pressure" | "network-unavailable") => true,
        Some("memory-pressure") => is_best_effort,
        _ => false,
    };
    let is_tolerated =
        |taint| desired.pod_template.tolerations.iter().any(|it| tolerates(it, taint));
    node.spec.as_ref().is_some_and(|it| it.unschedulable == Some(true))
        || !blocking_taints(node).filter(is_pressure).all(is_tolerated)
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

/// Returns the terms that select the pods with which this pod must not share a node.
pub(super) fn repelled_pods(pod: &PodSpec) -> Vec<&PodAffinityTerm> {
    let rules = pod.affinity.as_ref().and_then(|it| it.pod_anti_affinity.as_ref());
    let terms =
        rules.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_ref());
    terms.into_iter().flatten().filter(|it| it.topology_key == HOSTNAME_LABEL).collect()
}

/// Whether the `term` of a pod in `namespace` is known to select `other`. Of a namespace's labels, only its name is known.
fn term_selects(term: &PodAffinityTerm, namespace: &str, other: &Pod) -> bool {
    let matches = |selector: &Option<LabelSelector>, labels: &BTreeMap<String, String>| {
        let selector = selector.clone().and_then(|it| Selector::try_from(it).ok());
        selector.is_some_and(|it| it.matches(labels))
    };
    let (of_other, listed) =
        (other.namespace().unwrap_or_default(), term.namespaces.iter().flatten());
    let is_in_scope = match listed.clone().next().is_none() && term.namespace_selector.is_none() {
        true => of_other == namespace,
        false => {
            listed.into_iter().any(|it| *it == of_other)
                || matches(
                    &term.namespace_selector,
                    &[(NAMESPACE_NAME_LABEL.to_owned(), of_other)].into(),
                )
        }
    };
    is_in_scope && matches(&term.label_selector, other.labels())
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
    let terms = repelled_pods(pod);
    let is_repelled = |other: &Pod| terms.iter().any(|it| term_selects(it, namespace, other));
    SCHEDULED_RESOURCES.into_iter().all(has_enough) && !others().any(is_repelled)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn an_anti_affinity_term_selects_pods_in_the_namespaces_that_it_names() {
        let other = json!({"metadata": {"namespace": "b", "labels": {"app": "db"}}});
        let other: Pod = from_value(other).expect("a pod");
        let by_name = |name| json!({"matchLabels": {NAMESPACE_NAME_LABEL: name}});
        for (own, namespaces, selector, expected) in [
            ("b", Value::Null, Value::Null, true),
            ("a", Value::Null, Value::Null, false),
            ("a", json!(["b"]), Value::Null, true),
            ("b", json!(["a"]), Value::Null, false),
            ("a", Value::Null, json!({}), true),
            ("a", Value::Null, by_name("b"), true),
            ("b", Value::Null, by_name("a"), false),
        ] {
            let term = json!({"topologyKey": HOSTNAME_LABEL, "namespaces": namespaces,
                "namespaceSelector": selector, "labelSelector": {"matchLabels": {"app": "db"}}});
            let parsed = from_value(term.clone()).expect("a term");
            assert_eq!(term_selects(&parsed, own, &other), expected, "{own}: {term}");
        }
    }
}

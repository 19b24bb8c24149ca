//! Scheduler filters, which decide whether a pod can run on a node.
//!
//! Invariants: filters run in kube-scheduler's order. The first one that fails gives the reasons for rejecting the node.

use std::{collections::BTreeMap, fmt, sync::Arc};

use serde_json::{Value, json};

use super::{
    SELECTED_NODE_ANNOTATION,
    affinity::{self, PodWithNode},
    spread::{self, SpreadConstraint},
    tolerations,
    usage::NodeUsage,
};
use crate::{
    api::resource::{NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS, STORAGE_CLASSES},
    controllers::{
        client::ControllerClient,
        object::Meta,
        pods,
        volumes::binding::{NO_PROVISIONER, matching_volumes, requested_storage},
    },
    object::storage_class_of,
};

/// The reason a node cannot run a pod. Displays as the message of the Kubernetes 1.34 scheduler.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NodeFilterFailure {
    Unschedulable,
    Taint,
    NodeAffinity,
    PodAffinity,
    PodAntiAffinity,
    ExistingPodsAntiAffinity,
    VolumeAffinity,
    VolumeElsewhere,
    TopologySpread,
    HostPorts,
    Insufficient(String),
    TooManyPods,
}

impl NodeFilterFailure {
    pub(super) fn is_inter_pod_affinity(&self) -> bool {
        matches!(self, Self::PodAffinity | Self::PodAntiAffinity | Self::ExistingPodsAntiAffinity)
    }

    pub(super) fn counts_other_pods(&self) -> bool {
        matches!(
            self,
            Self::TopologySpread | Self::HostPorts | Self::Insufficient(_) | Self::TooManyPods
        )
    }
}

impl fmt::Display for NodeFilterFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let message = match self {
            Self::Unschedulable => "node(s) were unschedulable",
            Self::Taint => "node(s) had untolerated taint(s)",
            Self::NodeAffinity => "node(s) didn't match Pod's node affinity/selector",
            Self::PodAffinity => "node(s) didn't match pod affinity rules",
            Self::PodAntiAffinity => "node(s) didn't match pod anti-affinity rules",
            Self::ExistingPodsAntiAffinity => {
                "node(s) didn't satisfy existing pods anti-affinity rules"
            }
            Self::VolumeAffinity => "node(s) didn't match PersistentVolume's node affinity",
            Self::VolumeElsewhere => "node(s) didn't find available persistent volumes to bind",
            Self::TopologySpread => "node(s) didn't match pod topology spread constraints",
            Self::HostPorts => "node(s) didn't have free ports for the requested pod ports",
            Self::Insufficient(what) => return write!(f, "Insufficient {what}"),
            Self::TooManyPods => "Too many pods",
        };
        f.write_str(message)
    }
}

/// A pending pod's view of the pods that already have a node. It is built once, and used for every candidate node.
pub(super) struct ScheduledPods<'a> {
    /// The pods that can count for affinity and topology spread.
    pub(super) placed: &'a [PodWithNode],
    pub(super) spread: Vec<SpreadConstraint<'a>>,
    /// The pending pod's own requests and host ports.
    pub(super) needed: NodeUsage,
    usage_by_node: &'a BTreeMap<String, NodeUsage>,
    no_usage: NodeUsage,
    conflicts: [Vec<(&'a Value, &'a Value)>; 2],
}

impl<'a> ScheduledPods<'a> {
    pub(super) fn new(
        pod: &'a Value,
        nodes: &'a [Arc<Value>],
        placed: &'a [PodWithNode],
        usage_by_node: &'a BTreeMap<String, NodeUsage>,
    ) -> Self {
        Self {
            placed,
            spread: spread::constraints_of_pod(pod, nodes, placed),
            needed: NodeUsage::of_pod(pod),
            usage_by_node,
            no_usage: NodeUsage::default(),
            conflicts: affinity::find_anti_affinity_conflicts(pod, placed),
        }
    }

    pub(super) fn usage_of_node(&self, node: &Value) -> &NodeUsage {
        self.usage_by_node.get(node.name()).unwrap_or(&self.no_usage)
    }
}

pub(super) struct PodVolumeClaims {
    /// Each unbound PVC, with the existing volumes that it could bind.
    unbound: Vec<(Arc<Value>, Vec<Arc<Value>>)>,
    bound: Vec<Arc<Value>>,
}

/// An unbound PVC, and the existing volume that it gets. Without one, a volume must be provisioned.
pub(super) type VolumeChoice = (Arc<Value>, Option<Arc<Value>>);

impl PodVolumeClaims {
    pub(super) fn choose_volumes(&self, node: &Value) -> Vec<VolumeChoice> {
        let mut choices: Vec<VolumeChoice> = Vec::new();
        for (claim, volumes) in &self.unbound {
            let is_taken =
                |volume: &Arc<Value>| choices.iter().any(|it| it.1.as_ref() == Some(volume));
            let volume = volumes.iter().find(|it| is_attachable(it, node) && !is_taken(it));
            let is_provisioning = claim.annotation(SELECTED_NODE_ANNOTATION).is_some();
            choices.push((Arc::clone(claim), volume.filter(|_| !is_provisioning).cloned()));
        }
        choices
    }
}

fn is_attachable(volume: &Value, node: &Value) -> bool {
    let required = &volume["spec"]["nodeAffinity"]["required"];
    required.is_null() || affinity::matches_any_term(required, node)
}

/// Looks up the PVCs of a pod. An error says why the pod cannot be scheduled on any node.
pub(super) fn look_up_pod_pvcs(
    cluster: &ControllerClient,
    pod: &Value,
) -> Result<PodVolumeClaims, String> {
    let (mut bound, mut unbound) = (Vec::new(), Vec::new());
    for name in pods::claim_names(pod) {
        let claim = cluster.get(&PERSISTENT_VOLUME_CLAIMS, pod.namespace(), name);
        let claim = claim.ok_or_else(|| format!("persistentvolumeclaim {name:?} not found"))?;
        if claim.is_terminating() {
            return Err(format!("persistentvolumeclaim {name:?} is being deleted"));
        }
        if claim.text("/status/phase") == "Lost" {
            return Err(format!(
                "persistentvolumeclaim {name:?} bound to non-existent persistentvolume {:?}",
                claim.text("/spec/volumeName")
            ));
        }
        // The PV controller binds a PVC that names its volume, whatever the binding mode.
        let names_volume = !claim.text("/spec/volumeName").is_empty();
        if names_volume && claim.text("/status/phase") == "Bound" {
            bound.push(claim);
        } else if !names_volume && uses_delayed_binding(cluster, &claim) {
            let volumes = matching_volumes(cluster, &claim);
            unbound.push((claim, volumes));
        } else {
            return Err("pod has unbound immediate PersistentVolumeClaims".to_owned());
        }
    }
    // The smallest claim chooses first.
    unbound.sort_by_key(|(claim, _)| requested_storage(claim));
    Ok(PodVolumeClaims { unbound, bound })
}

fn uses_delayed_binding(cluster: &ControllerClient, claim: &Value) -> bool {
    let class = cluster.get(&STORAGE_CLASSES, "", storage_class_of(claim));
    class.is_some_and(|class| class["volumeBindingMode"] == "WaitForFirstConsumer")
}

/// Returns the reasons of the first filter that fails, or none if the pod fits the node.
pub(super) fn run_filters(
    cluster: &ControllerClient,
    pod: &Value,
    node: &Value,
    claims: &PodVolumeClaims,
    scheduled: &ScheduledPods,
) -> Vec<NodeFilterFailure> {
    if let Some(failure) = check_taints_and_labels(pod, node) {
        return vec![failure];
    }
    let mut failures = check_room(node, scheduled.usage_of_node(node), &scheduled.needed);
    if failures.is_empty() {
        failures.extend(check_volumes_and_other_pods(cluster, pod, node, claims, scheduled));
    }
    failures
}

/// Returns why a real kubelet would reject a pod that was created with its `nodeName`.
pub(crate) fn find_admission_failure(cluster: &ControllerClient, pod: &Value) -> Option<String> {
    let node = cluster.get(&NODES, "", pods::node_name(pod)?)?;
    if !affinity::matches_node_affinity(pod, &node) {
        return Some(NodeFilterFailure::NodeAffinity.to_string());
    }
    let mut usage = NodeUsage::default();
    for other in cluster.list(&PODS, None) {
        let is_admitted = other.condition_is_true("PodScheduled") && !pods::is_finished(&other);
        if is_admitted && pods::node_name(&other) == Some(node.name()) {
            usage.add(&NodeUsage::of_pod(&other));
        }
    }
    check_room(&node, &usage, &NodeUsage::of_pod(pod)).first().map(ToString::to_string)
}

/// Whether the taints and labels of `node` let the scheduler place `pod` there.
#[must_use]
pub fn is_node_open_to(pod: &Value, node: &Value) -> bool {
    check_taints_and_labels(pod, node).is_none()
}

fn check_taints_and_labels(pod: &Value, node: &Value) -> Option<NodeFilterFailure> {
    let unschedulable =
        || json!({"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"});
    let blocks = |taint: &Value| !tolerations::taint_allows_scheduling(pod, taint);
    if node["spec"]["unschedulable"] == true && blocks(&unschedulable()) {
        return Some(NodeFilterFailure::Unschedulable);
    }
    if node.items("/spec/taints").iter().any(blocks) {
        return Some(NodeFilterFailure::Taint);
    }
    (!affinity::matches_node_affinity(pod, node)).then_some(NodeFilterFailure::NodeAffinity)
}

fn check_volumes_and_other_pods(
    cluster: &ControllerClient,
    pod: &Value,
    node: &Value,
    claims: &PodVolumeClaims,
    scheduled: &ScheduledPods,
) -> Option<NodeFilterFailure> {
    if !can_attach_volumes(cluster, node, claims) {
        return Some(NodeFilterFailure::VolumeAffinity);
    }
    if !can_provision_volumes(cluster, node, claims) {
        return Some(NodeFilterFailure::VolumeElsewhere);
    }
    if !scheduled.spread.iter().all(|it| it.allows(node)) {
        return Some(NodeFilterFailure::TopologySpread);
    }
    if !affinity::satisfies_pod_affinity(pod, node, scheduled.placed) {
        return Some(NodeFilterFailure::PodAffinity);
    }
    let [own, others] = &scheduled.conflicts;
    if !affinity::satisfies_anti_affinity(node, own) {
        return Some(NodeFilterFailure::PodAntiAffinity);
    }
    (!affinity::satisfies_anti_affinity(node, others))
        .then_some(NodeFilterFailure::ExistingPodsAntiAffinity)
}

fn can_attach_volumes(cluster: &ControllerClient, node: &Value, claims: &PodVolumeClaims) -> bool {
    claims.bound.iter().all(|claim| {
        let volume = cluster.get(&PERSISTENT_VOLUMES, "", claim.text("/spec/volumeName"));
        volume.is_none_or(|volume| is_attachable(&volume, node))
    })
}

/// Whether the PVCs that get no existing volume can be provisioned for `node`. Each PVC's `selected-node` annotation must be absent
/// or name this node, and its StorageClass must allow the node's topology.
fn can_provision_volumes(
    cluster: &ControllerClient,
    node: &Value,
    claims: &PodVolumeClaims,
) -> bool {
    claims.choose_volumes(node).iter().filter(|it| it.1.is_none()).all(|(claim, _)| {
        let class = cluster.get(&STORAGE_CLASSES, "", storage_class_of(claim));
        claim.annotation(SELECTED_NODE_ANNOTATION).is_none_or(|selected| selected == node.name())
            && class.is_none_or(|it| {
                it["provisioner"] != NO_PROVISIONER && is_in_allowed_topology(&it, node)
            })
    })
}

fn is_in_allowed_topology(class: &Value, node: &Value) -> bool {
    let has_label = |it: &Value| {
        let label = node.label(it.text("/key"));
        it.items("/values").iter().any(|value| value.as_str() == label)
    };
    let terms = class.items("/allowedTopologies");
    terms.is_empty()
        || terms.iter().any(|it| it.items("/matchLabelExpressions").iter().all(has_label))
}

/// Whether a pod might pass the filter that gave `failures` if other pods left `node`.
pub(super) fn could_preemption_help(
    failures: &[NodeFilterFailure],
    node: &Value,
    scheduled: &ScheduledPods,
) -> bool {
    use NodeFilterFailure::{ExistingPodsAntiAffinity, Insufficient, PodAntiAffinity};
    failures.iter().all(|it| match it {
        Insufficient(_) => {
            NodeUsage::default().insufficient_resources(&scheduled.needed, node).is_empty()
        }
        PodAntiAffinity | ExistingPodsAntiAffinity => true,
        other => other.counts_other_pods(),
    })
}

fn check_room(node: &Value, usage: &NodeUsage, needed: &NodeUsage) -> Vec<NodeFilterFailure> {
    if !usage.has_free_ports_for(needed) {
        return vec![NodeFilterFailure::HostPorts];
    }
    let slot = (!usage.has_free_slot(node)).then_some(NodeFilterFailure::TooManyPods);
    let lacking = usage.insufficient_resources(needed, node).into_iter();
    lacking.map(NodeFilterFailure::Insufficient).chain(slot).collect()
}

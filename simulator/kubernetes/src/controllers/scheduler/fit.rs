//! Scheduler filters, which decide whether a pod can run on a node.
//!
//! Invariants: a node is rejected with the first filter that fails, in kube-scheduler's order.

use std::{collections::BTreeMap, fmt, sync::Arc};

use serde_json::Value;

use super::{SELECTED_NODE, affinity, affinity::Placed, tolerations};
use crate::{
    api::{
        quantity,
        resource::{PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, STORAGE_CLASSES},
    },
    controllers::{cluster::Cluster, object::Meta, pods},
};

/// The reason a node cannot run a pod. Displays as the message of the Kubernetes 1.34 scheduler.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Refusal {
    Unschedulable,
    Taint,
    NodeAffinity,
    PodAffinity,
    PodAntiAffinity,
    VolumeAffinity,
    VolumeElsewhere,
    Insufficient(&'static str),
    TooManyPods,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unschedulable => f.write_str("node(s) were unschedulable"),
            Self::Taint => f.write_str("node(s) had untolerated taint(s)"),
            Self::NodeAffinity => f.write_str("node(s) didn't match Pod's node affinity/selector"),
            Self::PodAffinity => f.write_str("node(s) didn't match pod affinity rules"),
            Self::PodAntiAffinity => f.write_str("node(s) didn't match pod anti-affinity rules"),
            Self::VolumeAffinity => {
                f.write_str("node(s) didn't match PersistentVolume's node affinity")
            }
            Self::VolumeElsewhere => {
                f.write_str("node(s) didn't find available persistent volumes to bind")
            }
            Self::Insufficient(what) => write!(f, "Insufficient {what}"),
            Self::TooManyPods => f.write_str("Too many pods"),
        }
    }
}

/// An index of the scheduled pods, used to filter nodes for one pending pod. It is built once rather than per node,
/// because there may be thousands of pods and dozens of nodes.
pub(super) struct Near<'a> {
    pub(super) placed: &'a [Placed],
    by_node: BTreeMap<&'a str, Vec<&'a Placed>>,
    repelled: Vec<(&'a Value, &'a Value)>,
}

impl<'a> Near<'a> {
    pub(super) fn new(pod: &'a Value, placed: &'a [Placed]) -> Self {
        let mut by_node: BTreeMap<&str, Vec<&Placed>> = BTreeMap::new();
        for near in placed {
            by_node.entry(near.node.name()).or_default().push(near);
        }
        Self { placed, by_node, repelled: affinity::repelled(pod, placed) }
    }

    pub(super) fn on(&self, node: &Value) -> &[&'a Placed] {
        self.by_node.get(node.name()).map_or(&[], Vec::as_slice)
    }
}

/// A pod's PVCs, split into bound and unbound.
pub(super) struct Claims {
    pub(super) unbound: Vec<Arc<Value>>,
    bound: Vec<Arc<Value>>,
}

/// Looks up the PVCs of a pod. An error says why the pod cannot be scheduled on any node.
pub(super) fn claims(cluster: &Cluster, pod: &Value) -> Result<Claims, String> {
    let (mut bound, mut unbound) = (Vec::new(), Vec::new());
    for name in pods::claims(pod) {
        let claim = cluster
            .get(&PERSISTENT_VOLUME_CLAIMS, pod.namespace(), name)
            .ok_or_else(|| format!("persistentvolumeclaim {name:?} not found"))?;
        if claim.is_terminating() {
            return Err(format!("persistentvolumeclaim {name:?} is being deleted"));
        }
        if claim.text("/status/phase") == "Lost" {
            return Err(format!(
                "persistentvolumeclaim {name:?} bound to non-existent persistentvolume {:?}",
                claim.text("/spec/volumeName")
            ));
        }
        let is_bound =
            !claim.text("/spec/volumeName").is_empty() && claim.text("/status/phase") == "Bound";
        if is_bound {
            bound.push(claim);
        } else if waits_for_consumer(cluster, &claim) {
            unbound.push(claim);
        } else {
            return Err("pod has unbound immediate PersistentVolumeClaims".to_owned());
        }
    }
    Ok(Claims { unbound, bound })
}

fn waits_for_consumer(cluster: &Cluster, claim: &Value) -> bool {
    let class = claim["spec"]["storageClassName"].as_str().unwrap_or("standard");
    cluster
        .get(&STORAGE_CLASSES, "", class)
        .is_some_and(|class| class["volumeBindingMode"] == "WaitForFirstConsumer")
}

/// Runs the scheduler's filters and returns the first failure, or `None` if the pod fits the node.
pub(super) fn refusal(
    cluster: &Cluster,
    pod: &Value,
    node: &Value,
    claims: &Claims,
    near: &Near,
) -> Option<Refusal> {
    let unschedulable = serde_json::json!({
        "key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule",
    });
    if node["spec"]["unschedulable"] == true && !tolerations::admits(pod, &unschedulable) {
        return Some(Refusal::Unschedulable);
    }
    let mut taints = node.items("/spec/taints").iter();
    if taints.any(|taint| !tolerations::admits(pod, taint)) {
        return Some(Refusal::Taint);
    }
    if !affinity::suits(pod, node) {
        return Some(Refusal::NodeAffinity);
    }
    if let Some(refusal) = resources(pod, node, near.on(node)) {
        return Some(refusal);
    }
    if !volumes_reach(cluster, node, claims) {
        return Some(Refusal::VolumeAffinity);
    }
    if !volumes_can_be_made(node, claims) {
        return Some(Refusal::VolumeElsewhere);
    }
    if !affinity::together(pod, node, near.placed) {
        return Some(Refusal::PodAffinity);
    }
    (!affinity::apart(node, &near.repelled)).then_some(Refusal::PodAntiAffinity)
}

/// Whether the node satisfies the node affinity of every bound volume.
fn volumes_reach(cluster: &Cluster, node: &Value, claims: &Claims) -> bool {
    let reached = |claim: &Arc<Value>| {
        let volume = cluster.get(&PERSISTENT_VOLUMES, "", claim.text("/spec/volumeName"));
        volume.is_none_or(|volume| {
            let required = &volume["spec"]["nodeAffinity"]["required"];
            required.is_null() || affinity::any_term(required, node)
        })
    };
    claims.bound.iter().all(reached)
}

/// Whether the unbound PVCs can be provisioned on this node, that is, none has selected another.
fn volumes_can_be_made(node: &Value, claims: &Claims) -> bool {
    claims
        .unbound
        .iter()
        .all(|claim| claim.annotation(SELECTED_NODE).is_none_or(|selected| selected == node.name()))
}

fn resources(pod: &Value, node: &Value, here: &[&Placed]) -> Option<Refusal> {
    let allocatable = &node["status"]["allocatable"];
    let most = allocatable.text("/pods").parse().unwrap_or(110);
    if here.len() >= most {
        return Some(Refusal::TooManyPods);
    }
    ["cpu", "memory"].into_iter().find_map(|what| {
        let wanted = requested(pod, what);
        let used: i128 = here.iter().map(|near| requested(&near.pod, what)).sum();
        let there = quantity::nanos(allocatable[what].as_str()?)?;
        (wanted > 0 && used + wanted > there).then_some(Refusal::Insufficient(what))
    })
}

fn requested(pod: &Value, what: &str) -> i128 {
    let amount = |container: &Value| {
        let resources = &container["resources"];
        let asked = [&resources["requests"][what], &resources["limits"][what]];
        let text = asked.into_iter().find_map(Value::as_str)?;
        quantity::nanos(text)
    };
    pod.items("/spec/containers").iter().filter_map(amount).sum()
}

//! Faults of Kubernetes nodes.
//!
//! Invariant: when a temporary fault ends, the node is restored or replaced, so each zone keeps its number of nodes.
//! The fault does not recreate the pods that ran on the node.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Node;
use kube::{
    Api, Client,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;
use simulator::kubernetes::kubelet::NodePowerState;

use super::{
    DEFAULT_FAULT_DEFINITION, FaultDefinition, FaultLocation, pods::evict_pod, ready_future,
};
use crate::{
    inspect::{ignore_not_found_or_conflict, kubernetes_error, pods},
    world::{Ability, ActiveFault, WorldOperationError, WorldResult},
};

const NODE_FAULT_DEFAULTS: FaultDefinition =
    FaultDefinition { place: FaultLocation::Node, ..DEFAULT_FAULT_DEFINITION };

pub(super) static FAULTS: &[FaultDefinition] = &[
    // Nothing on the node responds.
    FaultDefinition {
        words: "power off the node of <member> for <duration>",
        older_words: Some("switch off the node of <member> for <duration>"),
        cause: "stops everything on the member's node, as during a power loss or a reboot",
        needs: &[Ability::PowerOffNode],
        begin: |it| it.world.power(it, NodePowerState::Off),
        ..NODE_FAULT_DEFAULTS
    },
    // The node's containers keep running.
    FaultDefinition {
        words: "stop the kubelet of <member> for <duration>",
        cause: "stops the kubelet on the member's node, as when the kubelet hangs or is being \
                upgraded. The containers keep running",
        needs: &[Ability::StopKubelet],
        begin: |it| it.world.power(it, NodePowerState::KubeletDown),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        words: "keep the mounted files of <member> stale for <duration>",
        older_words: Some("leave old files with <member> for <duration>"),
        cause: "stops updates to the files mounted in the member's pod (such as TLS \
                certificates), as when the kubelet's watch of Secrets is stuck",
        needs: &[Ability::ControlKubernetes],
        begin: |it| it.world.power(it, NodePowerState::OldFiles),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        words: "drain the node of <member> for <duration>",
        cause: "cordons the node and evicts the member pods on it, like `kubectl drain`. The node \
                is uncordoned when the fault ends",
        begin: |it| Box::pin(drain_node(it)),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        words: "cordon the node of <member> for <duration>",
        older_words: Some("close the node of <member> for <duration>"),
        cause: "marks the node unschedulable but leaves its pods running, as when a node pool \
                upgrade cordons nodes long before draining them",
        begin: |it| Box::pin(cordon_node(it)),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        words: "replace the node of <member> after <duration>",
        older_words: Some("take away the node of <member> for <duration>"),
        cause: "removes the node and its local disks immediately, as when a spot instance is \
                reclaimed. After the duration, a new node joins the same zone",
        needs: &[Ability::ControlKubernetes],
        odds: 0.15,
        destroys_data: true,
        begin: |it| ready_future(replace_node(it)),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        words: "remove the node of <member> permanently",
        older_words: Some("remove the node of <member> for good"),
        cause: "removes the node and its local disks without a replacement, as after a hardware \
                failure or a node pool scale-down",
        needs: &[Ability::PowerOffNode],
        odds: 0.15,
        destroys_data: true,
        begin: |it| it.world.remove_node(it),
        ..NODE_FAULT_DEFAULTS
    },
];

/// Returns the zone of each node that has a zone label, by node name.
pub async fn node_zones(kube: Client) -> Result<BTreeMap<String, String>, WorldOperationError> {
    let listed = Api::<Node>::all(kube).list(&ListParams::default()).await;
    let nodes =
        listed.map_err(|error| kubernetes_error("list the nodes to find their zones", error))?;
    let zone = |Node { metadata, .. }| {
        Some((metadata.name?, metadata.labels?.remove("topology.kubernetes.io/zone")?))
    };
    Ok(nodes.into_iter().filter_map(zone).collect())
}

async fn drain_node(fault: &ActiveFault) -> WorldResult {
    cordon_node(fault).await?;
    let (kube, adapter) = (fault.world.kube(), fault.world.adapter());
    for (pod, _) in pods::list_member_pods(kube, &fault.namespace, &fault.cluster, adapter).await? {
        if pod.node == fault.victim.node {
            evict_pod(fault.world.kube(), &fault.namespace, &pod.name).await?;
        }
    }
    Ok(())
}

async fn cordon_node(fault: &ActiveFault) -> WorldResult {
    let (kube, node) = (fault.world.kube(), fault.victim.node.clone());
    fault.add_async_undo(move || set_unschedulable(kube.clone(), node.clone(), false));
    set_unschedulable(fault.world.kube(), fault.victim.node.clone(), true).await
}

/// Cordons or uncordons a node. A missing node is not an error.
async fn set_unschedulable(kube: Client, node: String, cordoned: bool) -> WorldResult {
    let nodes: Api<Node> = Api::all(kube);
    let patch = Patch::Merge(json!({"spec": {"unschedulable": cordoned}}));
    let patched = nodes.patch(&node, &PatchParams::default(), &patch).await;
    let doing = format!("set spec.unschedulable={cordoned} on node {node}");
    ignore_not_found_or_conflict(patched.map(drop)).map_err(|error| kubernetes_error(&doing, error))
}

fn replace_node(fault: &ActiveFault) -> WorldResult {
    let (kubernetes, node) = (fault.kubernetes()?.clone(), fault.victim.node.clone());
    kubernetes.remove_node(&node);
    fault.add_undo(move || kubernetes.replace_node(&node));
    Ok(())
}

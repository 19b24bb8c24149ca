//! Faults of Kubernetes nodes.
//!
//! Invariant: when a temporary fault ends, the node is restored or replaced, so each zone keeps its number of nodes.
//! The fault does not recreate the pods that ran on the node.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::FutureExt as _;
use k8s_openapi::api::core::v1::Node;
use kube::{
    Api, Client,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;
use simulator::kubernetes::{api::resource::NODES, kubelet::NodePowerState, object::Meta};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::{
    DEFAULT_FAULT_DEFINITION, FaultDefinition, FaultLocation, pods::evict_pod, ready_future,
};
use crate::{
    inspect::{ignore_not_found_or_conflict, kubernetes_error, pods},
    targeting::FaultVictim,
    world::{Ability, ActiveFault, FaultState, SharedEffect, WorldOperationError, WorldResult},
};

/// As in `kubectl drain`.
const EVICTION_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Managed node upgrades give up on a drain too, after 15 minutes to an hour.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

const NODE_FAULT_DEFAULTS: FaultDefinition =
    FaultDefinition { place: FaultLocation::Node, ..DEFAULT_FAULT_DEFINITION };

pub(super) static FAULTS: &[FaultDefinition] = &[
    // Nothing on the node responds.
    FaultDefinition {
        name: "switch off the node of",
        syntax: "power off the node of <member> for <duration>",
        cause: "stops everything on the member's node, as during a power loss or a reboot",
        needs: &[Ability::PowerOffNode],
        inject: |it| it.world.power(it, NodePowerState::Off),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "power off the zone of",
        syntax: "power off the zone of <member> for <duration>",
        cause: "powers off every node in the member's zone. Nodes without a zone label count as \
                one zone",
        needs: &[Ability::ControlKubernetes],
        probability: 0.1,
        is_drawn: false,
        inject: |it| Box::pin(power_off_zone(it)),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "power off all nodes",
        syntax: "power off all nodes for <duration>",
        cause: "powers off every node, so that the backup pods stop together with the members",
        needs: &[Ability::ControlKubernetes],
        probability: 0.05,
        is_drawn: false,
        inject: |it| Box::pin(power_off_nodes(it, |_| true)),
        ..NODE_FAULT_DEFAULTS
    },
    // The node's containers keep running.
    FaultDefinition {
        name: "stop the kubelet of",
        syntax: "stop the kubelet of <member> for <duration>",
        cause: "stops the kubelet on the member's node, as when the kubelet hangs or is being \
                upgraded. The containers keep running",
        needs: &[Ability::StopKubelet],
        inject: |it| it.world.power(it, NodePowerState::KubeletDown),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "leave old files with",
        syntax: "keep the mounted files of <member> stale for <duration>",
        cause: "stops updates to the files mounted in the member's pod (such as TLS \
                certificates), as when the kubelet's watch of Secrets is stuck",
        needs: &[Ability::ControlKubernetes],
        inject: |it| it.world.power(it, NodePowerState::OldFiles),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "drain the node of",
        syntax: "drain the node of <member> for <duration>",
        cause: "cordons the node and evicts the member pods on it, like `kubectl drain`. The node \
                is uncordoned when the fault ends",
        inject: |it| Box::pin(drain_node(it)),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "drain and power off the node of",
        syntax: "drain and power off the node of <member> for <duration>",
        cause: "drains the node as a node upgrade does: retries rejected evictions for up to a \
                minute, and then powers the node off, even if a member is still on it",
        needs: &[Ability::PowerOffNode],
        probability: 0.1,
        is_drawn: false,
        inject: |it| Box::pin(drain_and_power_off_node(it)),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "close the node of",
        syntax: "cordon the node of <member> for <duration>",
        cause: "marks the node unschedulable but leaves its pods running, as when a node pool \
                upgrade cordons nodes long before draining them",
        inject: |it| Box::pin(cordon_node(it)),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "take away the node of",
        syntax: "replace the node of <member> after <duration>",
        cause: "removes the node and its local disks immediately, as when a spot instance is \
                reclaimed. After the duration, a new node joins the same zone",
        needs: &[Ability::ControlKubernetes],
        probability: 0.15,
        destroys_data: true,
        inject: |it| ready_future(replace_node(it)),
        ..NODE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "remove the node of",
        syntax: "remove the node of <member> permanently",
        cause: "removes the node and its local disks without a replacement, as after a hardware \
                failure or a node pool scale-down",
        needs: &[Ability::PowerOffNode],
        probability: 0.15,
        destroys_data: true,
        inject: |it| it.world.remove_node(it),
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
    evict_members_on_node(fault).await.map(drop)
}

/// Requests the eviction of each member pod on the victim's node. Returns whether there was one.
async fn evict_members_on_node(fault: &ActiveFault) -> WorldResult<bool> {
    let (kube, adapter) = (fault.world.kube(), fault.world.adapter());
    let mut found = pods::list_member_pods(kube, &fault.namespace, &fault.cluster, adapter).await?;
    found.retain(|(pod, _)| pod.node == fault.victim.node);
    for (pod, _) in &found {
        evict_pod(fault.world.kube(), &fault.namespace, &pod.name).await?;
    }
    Ok(!found.is_empty())
}

/// Continues in the background, so that the scenario and its checks go on during the drain.
async fn drain_and_power_off_node(fault: &ActiveFault) -> WorldResult {
    let part = Arc::new(part_on_node(fault, &fault.victim.node));
    part.set_state(FaultState::Waiting);
    let progress = Arc::clone(&part);
    fault.waits_until(move || progress.state() == FaultState::InEffect);
    let (stop, stopped) = watch::channel(false);
    let drain = drain_then_power_off(Arc::clone(&part), stopped).boxed().shared();
    let running = drain.clone();
    fault.add_async_undo(move || {
        stop.send_replace(true);
        let (drain, part) = (drain.clone(), Arc::clone(&part));
        async move {
            let powered_off = drain.await;
            part.undo().await.and(powered_off)
        }
    });
    cordon_node(fault).await?;
    fault.world.spawn(Box::pin(running.map(drop)));
    Ok(())
}

async fn drain_then_power_off(
    fault: Arc<ActiveFault>,
    mut stopped: watch::Receiver<bool>,
) -> WorldResult {
    let drain = async {
        while !matches!(evict_members_on_node(&fault).await, Ok(false)) {
            sleep(EVICTION_RETRY_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = stopped.wait_for(|it| *it).map(drop) => return Ok(()),
        _ = timeout(DRAIN_TIMEOUT, drain) => {}
    }
    fault.set_state(FaultState::InEffect);
    fault.world.power(&fault, NodePowerState::Off).await
}

async fn power_off_zone(fault: &ActiveFault) -> WorldResult {
    let zones = node_zones(fault.world.kube()).await?;
    power_off_nodes(fault, |node| zones.get(node) == zones.get(&fault.victim.node)).await
}

async fn power_off_nodes(fault: &ActiveFault, is_hit: impl Fn(&str) -> bool) -> WorldResult {
    let nodes = fault.kubernetes()?.with_api_server_state(|api| api.list(&NODES, None));
    for node in nodes.iter().map(|it| it.name()).filter(|it| is_hit(it)) {
        let part = Arc::new(part_on_node(fault, node));
        let to_undo = Arc::clone(&part);
        fault.add_async_undo(move || {
            let part = Arc::clone(&to_undo);
            async move { part.undo().await }
        });
        fault.world.power(&part, NodePowerState::Off).await?;
    }
    Ok(())
}

fn part_on_node(whole: &ActiveFault, node: &str) -> ActiveFault {
    whole.part(&FaultVictim { node: node.to_owned(), ..whole.victim.clone() })
}

async fn cordon_node(fault: &ActiveFault) -> WorldResult {
    let (kube, node) = (fault.world.kube(), fault.victim.node.clone());
    let effect = SharedEffect::NodeCordoned(node.clone());
    fault
        .hold_with_async_undo(effect, move || set_unschedulable(kube.clone(), node.clone(), false));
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

//! Faults of Kubernetes nodes.
//!
//! Invariant: after a temporary fault, each zone has as many nodes as before. Pods on the affected node are not
//! restored.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Node;
use kube::{
    Api, Client,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;
use simulator::kubernetes::kubelet::Power;

use super::{Place, Row, USUAL, at_once, pods::evict};
use crate::{
    kubectl::{failed, pods, unless_gone},
    world::{Done, Strike, WorldFailed},
};

const OF_A_NODE: Row = Row { place: Place::Node, ..USUAL };

pub(super) static ROWS: &[Row] = &[
    // Nothing on the node responds.
    Row {
        words: "switch off the node of <member> for <duration>",
        cause: "a machine that loses power or is rebooted",
        begin: |it| it.world.power(it, Power::Off),
        ..OF_A_NODE
    },
    // The node's containers keep running.
    Row {
        words: "stop the kubelet of <member> for <duration>",
        cause: "an upgrade of the kubelet, or one that hangs",
        begin: |it| it.world.power(it, Power::KubeletDown),
        ..OF_A_NODE
    },
    Row {
        words: "leave old files with <member> for <duration>",
        cause: "a kubelet whose watch of Secrets is stuck",
        begin: |it| it.world.power(it, Power::OldFiles),
        ..OF_A_NODE
    },
    Row {
        words: "drain the node of <member> for <duration>",
        cause: "maintenance: `kubectl drain`, then `uncordon`",
        begin: |it| Box::pin(drain(it)),
        ..OF_A_NODE
    },
    Row {
        words: "close the node of <member> for <duration>",
        cause: "`kubectl cordon`: a node pool upgrade cordons all nodes long before it drains them",
        begin: |it| Box::pin(close(it)),
        ..OF_A_NODE
    },
    Row {
        words: "take away the node of <member> for <duration>",
        cause: "a spot instance is reclaimed with its disks, and a replacement joins the same zone",
        odds: 0.15,
        destroys_data: true,
        begin: |it| at_once(replace(it)),
        ..OF_A_NODE
    },
    Row {
        words: "remove the node of <member> for good",
        cause: "a hardware failure, or a node pool that scales down",
        odds: 0.15,
        destroys_data: true,
        begin: |it| it.world.remove_node(it),
        ..OF_A_NODE
    },
];

/// Returns the zone of each node that has a zone label, by node name.
pub(crate) async fn zones(kube: Client) -> Result<BTreeMap<String, String>, WorldFailed> {
    let listed = Api::<Node>::all(kube).list(&ListParams::default()).await;
    let nodes = listed.map_err(|error| failed("list the nodes for their zones", error))?;
    let zone = |Node { metadata, .. }| {
        Some((metadata.name?, metadata.labels?.remove("topology.kubernetes.io/zone")?))
    };
    Ok(nodes.into_iter().filter_map(zone).collect())
}

/// Cordons the victim's node and evicts the cluster's pods from it.
async fn drain(it: &Strike) -> Done {
    close(it).await?;
    for (pod, _) in
        pods::read(it.world.kube(), &it.namespace, &it.cluster, it.world.adapter()).await?
    {
        if pod.node == it.victim.node {
            evict(it.world.kube(), &it.namespace, &pod.name).await?;
        }
    }
    Ok(())
}

async fn close(it: &Strike) -> Done {
    let (kube, node) = (it.world.kube(), it.victim.node.clone());
    it.ends_with(move || cordon(kube.clone(), node.clone(), false));
    cordon(it.world.kube(), it.victim.node.clone(), true).await
}

/// Cordons or uncordons a node. A missing node is not an error.
async fn cordon(kube: Client, node: String, closed: bool) -> Done {
    let nodes: Api<Node> = Api::all(kube);
    let patch = Patch::Merge(json!({"spec": {"unschedulable": closed}}));
    let patched = nodes.patch(&node, &PatchParams::default(), &patch).await;
    let doing = format!("set node {node} unschedulable to {closed}");
    unless_gone(patched.map(drop)).map_err(|error| failed(&doing, error))
}

fn replace(it: &Strike) -> Done {
    let (kubernetes, node) = (it.kubernetes()?.clone(), it.victim.node.clone());
    kubernetes.remove_node(&node);
    it.ends_by(move || kubernetes.replace_node(&node));
    Ok(())
}

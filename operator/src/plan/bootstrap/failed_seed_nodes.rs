//! Moves seed pods away from a node whose kubelet does not start them.
//!
//! Invariant: the volumes on a node are replaced only once. The status then records the node, and new seed pods avoid it.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::{
    observe::{DataDirSeedPodView, Observed},
    plan::membership::failed_nodes::{
        CONTAINER_CREATION_TIMEOUT, MAX_FAILED_NODES, failed_node_of, recorded_failed_nodes,
    },
};

/// Returns the node of a seed pod that its kubelet ignores, or cannot set up, as when the node's network plugin is broken.
fn failed_node_of_seed(seed: &DataDirSeedPodView, now: Timestamp) -> Option<&String> {
    let pod = &seed.pod;
    let is_late =
        pod.created.is_some_and(|it| now.duration_since(it) >= CONTAINER_CREATION_TIMEOUT);
    let is_stuck = is_late && pod.ip.is_none() && !pod.has_run() && !pod.has_start_problem();
    failed_node_of(pod, now).or(pod.node.as_ref().filter(|_| is_stuck))
}

/// Returns the ordinals and nodes of the seed pods on failed nodes that the status does not record yet.
fn seed_pods_on_failed_nodes(observed: &Observed, now: Timestamp) -> Vec<(u32, &String)> {
    let recorded = recorded_failed_nodes(observed);
    let seeds = || observed.seeds.iter().filter(|(_, it)| !it.has_data);
    let failed: BTreeSet<&String> = seeds()
        .filter_map(|(_, it)| failed_node_of_seed(it, now))
        .filter(|it| recorded.len() < MAX_FAILED_NODES && !recorded.contains(it))
        .collect();
    let placed = seeds().filter_map(|(ordinal, it)| Some((*ordinal, it.pod.node.as_ref()?)));
    placed.filter(|(_, node)| failed.contains(node)).collect()
}

/// Returns the ordinals whose PVC may tie the seed pod to a failed node.
pub(super) fn ordinals_to_move(observed: &Observed, now: Timestamp) -> Vec<u32> {
    let ordinals = seed_pods_on_failed_nodes(observed, now).into_iter().map(|it| it.0);
    ordinals.filter(|it| observed.is_pvc_intact(*it)).collect()
}

/// Returns the nodes to record and avoid. A node counts once the deletion of its PVCs has been observed.
pub(super) fn nodes_to_avoid(observed: &Observed, now: Timestamp) -> Vec<String> {
    let seeds = seed_pods_on_failed_nodes(observed, now);
    let is_vacated =
        |node: &&String| seeds.iter().all(|(it, on)| on != node || !observed.is_pvc_intact(*it));
    let vacated = seeds.iter().map(|it| it.1).filter(is_vacated);
    let nodes: BTreeSet<&String> = recorded_failed_nodes(observed).iter().chain(vacated).collect();
    nodes.into_iter().cloned().collect()
}

//! Tests of node-local and zonal volumes when a node is removed.

use serde_json::json;

use super::{
    storage::{claim, user},
    world::World,
};
use crate::{
    api::resource::{NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS},
    control_plane::{ClusterTopology, ControlPlaneOptions, VolumeTopology},
    controllers::object::Meta,
};

/// Returns a cluster with a ready pod on `node-1` that uses a volume of the given topology.
fn cluster_with_volume(volumes: VolumeTopology, control_plane: bool) -> World {
    let mut world = World::with(ControlPlaneOptions {
        seed: 7,
        places: ClusterTopology { volumes, control_plane },
        ..ControlPlaneOptions::default()
    });
    world.create(&PERSISTENT_VOLUME_CLAIMS, claim("data"));
    world.create(&PODS, super::world::on_first_node(user("solo", "data")));
    world.until("the pod is ready", |world| world.ready("solo"));
    assert_eq!(world.get(&PODS, "solo").text("/spec/nodeName"), "node-1");
    world
}

fn remove_node(world: &mut World, node: &str) {
    world.plane.remove_node(&mut world.api, &mut world.runtime, world.now, node);
}

#[test]
fn local_volume_is_lost_with_its_node_and_blocks_scheduling() {
    let mut world = cluster_with_volume(VolumeTopology::Node, true);
    let volume = world.get(&PERSISTENT_VOLUME_CLAIMS, "data").text("/spec/volumeName").to_owned();
    let terms = "/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions";
    let here = json!([{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node-1"]}]);
    assert_eq!(world.get(&PERSISTENT_VOLUMES, &volume).pointer(terms), Some(&here));
    remove_node(&mut world, "node-1");
    assert!(world.find(&NODES, "node-1").is_none());
    assert_eq!(world.runtime.deleted_volumes, [volume]);
    assert!(!world.runtime.runs("solo"));
    let took = world.until("the pod is deleted", |world| world.find(&PODS, "solo").is_none());
    assert!((39..=41).contains(&took.as_secs()), "{took:?}");
    world.create(&PODS, user("solo", "data"));
    world.run_seconds(5);
    let pod = world.get(&PODS, "solo");
    let message = pod.condition("PodScheduled").unwrap().text("/message");
    assert_eq!(
        message,
        "0/3 nodes are available: 1 node(s) had untolerated taint(s), 2 node(s) didn't match PersistentVolume's node affinity. no new claims to deallocate, preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling."
    );
}

#[test]
fn pod_with_zonal_volume_waits_for_a_node_in_its_zone() {
    let mut world = cluster_with_volume(VolumeTopology::Zone, false);
    remove_node(&mut world, "node-1");
    world.until("the pod is deleted", |world| world.find(&PODS, "solo").is_none());
    world.create(&PODS, user("solo", "data"));
    world.run_seconds(30);
    assert_eq!(world.get(&PODS, "solo").text("/spec/nodeName"), "");
    world.plane.replace_node(&mut world.api, world.now, "node-1");
    world.until("the pod is ready", |world| world.ready("solo"));
    assert_eq!(world.get(&PODS, "solo").text("/spec/nodeName"), "node-4");
    assert!(world.runtime.deleted_volumes.is_empty());
}

#[test]
fn any_node_can_attach_a_volume_by_default() {
    let mut world = cluster_with_volume(VolumeTopology::Everywhere, false);
    remove_node(&mut world, "node-1");
    world.until("the pod is deleted", |world| world.find(&PODS, "solo").is_none());
    world.create(&PODS, user("solo", "data"));
    world.until("the pod is ready", |world| world.ready("solo"));
}

//! Tests of node-local and zonal volumes when a node is removed.

use serde_json::json;

use super::{
    storage::{claim, user},
    world::World,
};
use crate::{
    api::resource::{NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS},
    control_plane::{Options, Places, Reach},
    controllers::object::Meta,
};

/// Returns a cluster with a ready pod on `node-1` that uses a volume of the given topology.
fn with_a_volume(volumes: Reach, control_plane: bool) -> World {
    let mut world = World::with(Options {
        seed: 7,
        places: Places { volumes, control_plane },
        ..Options::default()
    });
    world.create(&PERSISTENT_VOLUME_CLAIMS, claim("data"));
    world.create(&PODS, user("solo", "data"));
    world.until("the pod is ready", |world| world.ready("solo"));
    assert_eq!(world.get(&PODS, "solo").text("/spec/nodeName"), "node-1");
    world
}

fn remove(world: &mut World, node: &str) {
    world.plane.remove_node(&mut world.api, &mut world.runtime, world.now, node);
}

#[test]
fn a_volume_on_a_machines_disk_goes_with_the_machine_and_rules_out_all_others() {
    let mut world = with_a_volume(Reach::Node, true);
    let volume = world.get(&PERSISTENT_VOLUME_CLAIMS, "data").text("/spec/volumeName").to_owned();
    let terms = "/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions";
    let here = json!([{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node-1"]}]);
    assert_eq!(world.get(&PERSISTENT_VOLUMES, &volume).pointer(terms), Some(&here));
    remove(&mut world, "node-1");
    assert!(world.find(&NODES, "node-1").is_none());
    assert_eq!(world.runtime.deleted_volumes, [volume]);
    assert!(!world.runtime.runs("solo"));
    let took = world.until("the pod is deleted", |world| world.find(&PODS, "solo").is_none());
    assert!((39..=41).contains(&took.as_secs()), "{took:?}");
    world.create(&PODS, user("solo", "data"));
    world.run_seconds(5);
    let pod = world.get(&PODS, "solo");
    let said = pod.condition("PodScheduled").unwrap().text("/message");
    assert_eq!(
        said,
        "0/3 nodes are available: 1 node(s) had untolerated taint(s), 2 node(s) didn't match PersistentVolume's node affinity. no new claims to deallocate, preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling."
    );
}

#[test]
fn a_volume_in_a_zone_waits_for_the_next_node_there() {
    let mut world = with_a_volume(Reach::Zone, false);
    remove(&mut world, "node-1");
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
fn where_nothing_is_said_every_node_reaches_a_volume() {
    let mut world = with_a_volume(Reach::Everywhere, false);
    remove(&mut world, "node-1");
    world.until("the pod is deleted", |world| world.find(&PODS, "solo").is_none());
    world.create(&PODS, user("solo", "data"));
    world.until("the pod is ready", |world| world.ready("solo"));
}

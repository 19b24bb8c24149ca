//! Worker nodes that are tainted, slow, or have skewed clocks.

use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::world::{World, pod};
use crate::{
    api::resource::PODS,
    control_plane::{ControlPlaneOptions, WorkerNodeOptions},
    controllers::{object::Meta, timings::Timings},
};

#[test]
fn only_a_pod_with_a_toleration_runs_on_tainted_nodes_and_their_replacements() {
    let workers = WorkerNodeOptions { tainted: true, ..WorkerNodeOptions::default() };
    let mut world = World::with(ControlPlaneOptions { workers, ..ControlPlaneOptions::default() });
    world.run_seconds(1);
    world.plane.replace_node(&mut world.api, world.now, "node-1");
    let mut tolerant = pod("tolerant");
    tolerant["spec"]["tolerations"] = json!([{"key": "dedicated", "value": "etcd"}]);
    world.create(&PODS, tolerant);
    world.create(&PODS, pod("plain"));
    world.until("the tolerant pod is ready", |world| world.ready("tolerant"));
    assert!(world.get(&PODS, "plain")["spec"]["nodeName"].is_null());
}

#[test]
fn a_kubelet_writes_times_by_the_clock_of_its_node() {
    let workers = WorkerNodeOptions {
        clock_skew: SignedDuration::from_mins(2),
        ..WorkerNodeOptions::default()
    };
    let mut world = World::with(ControlPlaneOptions { workers, ..ControlPlaneOptions::default() });
    for (node, offset) in [("node-1", 120), ("node-2", -120), ("node-3", 0)] {
        let mut pinned = pod(node);
        pinned["spec"]["nodeName"] = node.into();
        world.create(&PODS, pinned);
        world.until("the pod is ready", |world| world.ready(node));
        let pod = world.get(&PODS, node);
        let started = pod.text("/status/containerStatuses/0/state/running/startedAt");
        let ahead = started.parse::<Timestamp>().unwrap().duration_since(world.now).as_secs();
        assert!((offset - 15..=offset).contains(&ahead), "{node}: {ahead}");
    }
}

#[test]
fn a_pod_starts_later_in_a_slow_cluster() {
    let start = |factor| {
        let timings = Timings::default().slowed_by(factor);
        let mut world =
            World::with(ControlPlaneOptions { timings, ..ControlPlaneOptions::default() });
        world.create(&PODS, pod("solo"));
        world.until("the container runs", |world| world.runtime.runs("solo"))
    };
    assert!(start(20) > start(1) * 10);
}

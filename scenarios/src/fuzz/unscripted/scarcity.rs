//! Draws what a real Kubernetes cluster is short of: room on the nodes, nodes in a zone, and local volumes.

use rand::{RngExt, rngs::SmallRng, seq::IndexedRandom};
use serde_json::{Value, json};
use simulator::kubernetes::control_plane::VolumeTopology;

use super::spec::SpecGenerator;
use crate::{
    inputs::WhenInputCanBeSet::FirstCreation,
    scenario::{
        KubernetesSetup, ScenarioInfrastructure,
        actions::generic::APPLY_MANIFEST,
        kubernetes_setup::{local_volume, node_in_zone},
        slot::SlotValue,
    },
};

const ONE_MEMBER_PER_NODE_PROBABILITY: f64 = 0.2;
/// Among the scenarios with zonal volumes.
const UNEQUAL_ZONES_PROBABILITY: f64 = 0.5;
const LOCAL_VOLUME_STOCK_PROBABILITY: f64 = 0.08;

/// The zone of each node.
const UNEQUAL_ZONES: [&str; 6] = ["aab", "aabc", "aaabc", "aabbc", "abbccc", "aabcd"];

pub(super) fn add_scarcity(
    random: &mut SmallRng,
    setup: &mut KubernetesSetup,
    spec: &mut SpecGenerator,
) {
    if random.random_bool(ONE_MEMBER_PER_NODE_PROBABILITY) {
        // A simulated node has 16 GiB.
        let patch =
            json!({"resources": {"requests": {"memory": "9Gi", "cpu": null}, "limits": null}});
        spec.apply_merge_patch_if_allowed(&patch, FirstCreation);
    }
    let objects = match setup.places.volumes {
        VolumeTopology::Zone if random.random_bool(UNEQUAL_ZONES_PROBABILITY) => {
            setup.environment.nodes = ScenarioInfrastructure::default().nodes;
            nodes_in_unequal_zones(random)
        }
        // A stock of RWO volumes has nothing for the backups or for external members.
        VolumeTopology::Everywhere
            if random.random_bool(LOCAL_VOLUME_STOCK_PROBABILITY)
                && !spec.may_use_field("backup.store.volume")
                && !spec.has_field("bootstrap.join") =>
        {
            stock_of_local_volumes(random, setup.environment.nodes)
        }
        _ => return,
    };
    setup.environment.late_node = None;
    let apply = |it: Value| APPLY_MANIFEST.to_user_action([SlotValue::Yaml(it.into())]);
    setup.preparations.extend(objects.into_iter().map(apply));
}

fn nodes_in_unequal_zones(random: &mut SmallRng) -> Vec<Value> {
    let zones = UNEQUAL_ZONES.choose(random).into_iter().flat_map(|it| it.chars());
    let node =
        |(zone, number)| node_in_zone(&format!("node-{number}"), Some(&format!("zone-{zone}")));
    zones.zip(1_u32..).map(node).collect()
}

fn stock_of_local_volumes(random: &mut SmallRng, nodes: u32) -> Vec<Value> {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": {
            "name": "standard",
            "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
        },
        "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer",
    });
    let disks = random.random_range(1..=3);
    let volumes = (1..=nodes).flat_map(|node| {
        (0..disks).map(move |disk| local_volume(&format!("node-{node}"), disk, "standard"))
    });
    [class].into_iter().chain(volumes).collect()
}

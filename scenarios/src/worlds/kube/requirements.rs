//! Checks that a real cluster has the setup that a scenario requires, by inspecting its Nodes and default StorageClass.
//!
//! A missing requirement is reported by name; nothing is created.

use std::collections::BTreeSet;

use chaos::world::WorldSetupError;
use k8s_openapi::api::{core::v1::Node, storage::v1::StorageClass};
use kube::{Api, Client, ResourceExt, api::ListParams};
use simulator::kubernetes::control_plane::{ClusterTopology, VolumeTopology};

use super::kube_setup_error;
use crate::scenario::{
    KubernetesSetup,
    kubernetes_setup::{
        TAINTED_CONTROL_PLANE_SENTENCE, scenario_lines_for_add_ons, volume_topology_sentence,
    },
};

const LOCAL_PROVISIONERS: [&str; 3] =
    ["rancher.io/local-path", "topolvm.io", "local.csi.openebs.io"];
const ZONAL_PROVISIONERS: [&str; 3] =
    ["ebs.csi.aws.com", "pd.csi.storage.gke.io", "disk.csi.azure.com"];

const CONTROL_PLANE_TAINT: &str = "node-role.kubernetes.io/control-plane";
const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
const DEFAULT_STORAGE_CLASS_ANNOTATION: &str = "storageclass.kubernetes.io/is-default-class";

pub(crate) async fn check_scenario_requirements(
    kube: &Client,
    setup: &KubernetesSetup,
) -> Result<(), WorldSetupError> {
    if let Some(what) = scenario_lines_for_add_ons(setup.installed).first() {
        return Err(WorldSetupError(format!(
            "--world kube does not support the scenario line `{what}`, which would require \
             installing an add-on in the real cluster. Remove that line, or use --world sim"
        )));
    }
    if let Some(setting) = setup.environment.non_default_settings().next() {
        return Err(WorldSetupError(format!(
            "--world kube does not support the scenario line `{setting}`. Remove that line, or \
             use --world sim"
        )));
    }
    let places = setup.places;
    if places == ClusterTopology::default() {
        return Ok(());
    }
    let nodes = Api::<Node>::all(kube.clone()).list(&ListParams::default()).await;
    let nodes = nodes.map_err(|error| kube_setup_error("list the nodes", &error))?;
    let classes = Api::<StorageClass>::all(kube.clone()).list(&ListParams::default()).await;
    let classes = classes.map_err(|error| kube_setup_error("list the storage classes", &error))?;
    match first_unmet_requirement(places, &nodes.items, &classes.items) {
        None => Ok(()),
        Some(what) => Err(WorldSetupError(format!(
            "this Kubernetes cluster does not meet the scenario's requirement `{what}`. Use a \
             cluster that does, or simulate one with --world sim"
        ))),
    }
}

/// Returns the scenario line for the first requirement in `topology` that the real Kubernetes cluster does not meet.
fn first_unmet_requirement(
    topology: ClusterTopology,
    nodes: &[Node],
    classes: &[StorageClass],
) -> Option<&'static str> {
    if topology.control_plane && !nodes.iter().any(has_control_plane_taint) {
        return Some(TAINTED_CONTROL_PLANE_SENTENCE);
    }
    let is_default = |class: &&StorageClass| {
        class.annotations().get(DEFAULT_STORAGE_CLASS_ANNOTATION).is_some_and(|it| it == "true")
    };
    let class = classes.iter().find(is_default);
    let provisioner = class.map_or("", |class| class.provisioner.as_str());
    let zones: BTreeSet<&String> =
        nodes.iter().filter_map(|it| it.labels().get(ZONE_LABEL)).collect();
    let is_met = match topology.volumes {
        VolumeTopology::Everywhere => true,
        VolumeTopology::Node => LOCAL_PROVISIONERS.contains(&provisioner),
        VolumeTopology::Zone => ZONAL_PROVISIONERS.contains(&provisioner) && zones.len() > 1,
    };
    if is_met { None } else { volume_topology_sentence(topology.volumes) }
}

fn has_control_plane_taint(node: &Node) -> bool {
    let taints = node.spec.as_ref().and_then(|spec| spec.taints.as_ref());
    let mut taints = taints.into_iter().flatten();
    taints.any(|taint| taint.key == CONTROL_PLANE_TAINT && taint.effect == "NoSchedule")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unmet_requirement_is_named() {
        let node = |taints| {
            let node = json!({"metadata": {"name": "a"}, "spec": {"taints": taints}});
            serde_json::from_value::<Node>(node).expect("a node")
        };
        let class: StorageClass = serde_json::from_value(json!({
            "metadata": {"name": "standard", "annotations": {DEFAULT_STORAGE_CLASS_ANNOTATION: "true"}},
            "provisioner": LOCAL_PROVISIONERS[0],
        }))
        .expect("a class");
        let places = |volumes, control_plane| ClusterTopology { volumes, control_plane };
        let tainted = [node(json!([{"key": CONTROL_PLANE_TAINT, "effect": "NoSchedule"}]))];
        let classes = [class];
        let kind = |places| first_unmet_requirement(places, &tainted, &classes);
        assert_eq!(kind(places(VolumeTopology::Node, true)), None);
        assert_eq!(kind(places(VolumeTopology::Zone, true)), Some("volumes in zones"));
        let plain = [node(json!([]))];
        let found =
            first_unmet_requirement(places(VolumeTopology::Everywhere, true), &plain, &classes);
        assert_eq!(found, Some(TAINTED_CONTROL_PLANE_SENTENCE));
    }
}

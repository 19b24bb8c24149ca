//! Checks that a real cluster has the setup that a scenario requires, by inspecting its Nodes and default StorageClass.
//!
//! A missing requirement is reported by name; nothing is created.

use std::collections::BTreeSet;

use k8s_openapi::api::{core::v1::Node, storage::v1::StorageClass};
use kube::{Api, Client, ResourceExt, api::ListParams};
use simulator::kubernetes::control_plane::{Places, Reach};

use crate::{
    kubectl::{chain, failed},
    scenario::{
        Surroundings,
        surroundings::{CONTROL_PLANE, installed, volumes},
    },
    world::{CannotBegin, WorldFailed},
};

/// Provisioners of node-local volumes.
const ON_DISKS: [&str; 3] = ["rancher.io/local-path", "topolvm.io", "local.csi.openebs.io"];
/// Provisioners of zonal volumes.
const IN_ZONES: [&str; 3] = ["ebs.csi.aws.com", "pd.csi.storage.gke.io", "disk.csi.azure.com"];

const ROLE: &str = "node-role.kubernetes.io/control-plane";
const ZONE: &str = "topology.kubernetes.io/zone";
const DEFAULT: &str = "storageclass.kubernetes.io/is-default-class";

/// Fails if the cluster lacks the setup that the scenario requires.
pub(crate) async fn check(kube: &Client, wanted: &Surroundings) -> Result<(), CannotBegin> {
    if let Some(what) = installed(wanted.installed).first() {
        return Err(CannotBegin(format!(
            "the world `kube` cannot do this: {what}: add-ons are never installed in a real \
             cluster; use the world `sim`"
        )));
    }
    if let Some(setting) = wanted.environment.settings().next() {
        return Err(CannotBegin(format!(
            "the world `kube` cannot do this: {setting}: use the world `sim`, or remove the line"
        )));
    }
    let places = wanted.places;
    if places == Places::default() {
        return Ok(());
    }
    let cannot = |failed: WorldFailed| CannotBegin(chain(&failed));
    let (nodes, classes): (Api<Node>, Api<StorageClass>) =
        (Api::all(kube.clone()), Api::all(kube.clone()));
    let nodes = nodes.list(&ListParams::default()).await;
    let nodes = nodes.map_err(|error| cannot(failed("list the nodes", error)))?;
    let classes = classes.list(&ListParams::default()).await;
    let classes = classes.map_err(|error| cannot(failed("list the storage classes", error)))?;
    match missing(places, &nodes.items, &classes.items) {
        None => Ok(()),
        Some(what) => Err(CannotBegin(format!(
            "the world `kube` cannot do this: {what}: this cluster does not provide it; use \
             another cluster or the world `sim`"
        ))),
    }
}

/// Returns the scenario text of the first requirement that the cluster does not meet.
fn missing(places: Places, nodes: &[Node], classes: &[StorageClass]) -> Option<&'static str> {
    if places.control_plane && !nodes.iter().any(takes_no_pods) {
        return Some(CONTROL_PLANE);
    }
    let is_default = |class: &&StorageClass| {
        let said = class.annotations().get(DEFAULT);
        said.is_some_and(|said| said == "true")
    };
    let class = classes.iter().find(is_default);
    let provisioner = class.map_or("", |class| class.provisioner.as_str());
    let zones: BTreeSet<&String> = nodes.iter().filter_map(|it| it.labels().get(ZONE)).collect();
    let there = match places.volumes {
        Reach::Everywhere => true,
        Reach::Node => ON_DISKS.contains(&provisioner),
        Reach::Zone => IN_ZONES.contains(&provisioner) && zones.len() > 1,
    };
    if there { None } else { volumes(places.volumes) }
}

fn takes_no_pods(node: &Node) -> bool {
    let taints = node.spec.as_ref().and_then(|spec| spec.taints.as_ref());
    let mut taints = taints.into_iter().flatten();
    taints.any(|taint| taint.key == ROLE && taint.effect == "NoSchedule")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_a_cluster_does_not_have_is_named() {
        let node = |taints| {
            let node = json!({"metadata": {"name": "a"}, "spec": {"taints": taints}});
            serde_json::from_value::<Node>(node).expect("a node")
        };
        let class: StorageClass = serde_json::from_value(json!({
            "metadata": {"name": "standard", "annotations": {DEFAULT: "true"}},
            "provisioner": ON_DISKS[0],
        }))
        .expect("a class");
        let places = |volumes, control_plane| Places { volumes, control_plane };
        let tainted = [node(json!([{"key": ROLE, "effect": "NoSchedule"}]))];
        let classes = [class];
        let kind = |places| missing(places, &tainted, &classes);
        assert_eq!(kind(places(Reach::Node, true)), None);
        assert_eq!(kind(places(Reach::Zone, true)), Some("volumes in zones"));
        let plain = [node(json!([]))];
        let found = missing(places(Reach::Everywhere, true), &plain, &classes);
        assert_eq!(found, Some(CONTROL_PLANE));
    }
}

//! Whether a real cluster has the surroundings that a scenario states.
//!
//! Owns: how each of them is recognised in Nodes and in the default StorageClass.
//! Always holds: what the cluster does not have is refused by name; nothing is made here.
//! Deliberately does not know: what the scenario does with it.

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

/// Provisioners of volumes on the disks of nodes.
const ON_DISKS: [&str; 3] = ["rancher.io/local-path", "topolvm.io", "local.csi.openebs.io"];
/// Provisioners of volumes that belong to a zone.
const IN_ZONES: [&str; 3] = ["ebs.csi.aws.com", "pd.csi.storage.gke.io", "disk.csi.azure.com"];

const ROLE: &str = "node-role.kubernetes.io/control-plane";
const ZONE: &str = "topology.kubernetes.io/zone";
const DEFAULT: &str = "storageclass.kubernetes.io/is-default-class";

/// Refuses a scenario whose surroundings this cluster does not have.
pub(crate) async fn check(kube: &Client, wanted: &Surroundings) -> Result<(), CannotBegin> {
    if let Some(what) = installed(wanted.installed).first() {
        return Err(CannotBegin(format!(
            "the world `kube` cannot do this: {what}: what others have installed stays as it is"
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
            "the world `kube` cannot do this: {what}: this cluster has no such thing"
        ))),
    }
}

/// The words of what the cluster does not have.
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

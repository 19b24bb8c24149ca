//! Finds out what `--world kube` can do, from its options and by inspecting the cluster. Nothing is created.

use std::collections::BTreeSet;

use chaos::world::{Ability, WorldSetupError};
use k8s_openapi::api::{core::v1::Node, storage::v1::StorageClass};
use kube::{Api, ResourceExt, api::ListParams};

use super::{
    KubeOptions, OperatorChoice,
    connection::KubeConnection,
    host_commands::{ConfiguredHostShellCommands, HostFaultCommand, HostFaultCommand::*},
    kube_setup_error, s3,
};
use crate::worlds::block_on;

/// The commands of the `--commands` file that give each ability.
const COMMANDS: [(Ability, &[HostFaultCommand]); 8] = [
    (Ability::KillMember, &[Kill]),
    (Ability::PauseMember, &[Pause, Resume]),
    (Ability::DropPackets, &[Cut, Heal]),
    (Ability::PowerOffNode, &[NodeOff, NodeOn]),
    (Ability::StopKubelet, &[KubeletDown, KubeletUp]),
    (Ability::StopApiServer, &[ApiKill, ApiStart]),
    (Ability::FreezeApiServer, &[ApiFreeze, ApiThaw]),
    (Ability::DamageVolumes, &[Wipe, Corrupt]),
];

const LOCAL_PROVISIONERS: [&str; 3] =
    ["rancher.io/local-path", "topolvm.io", "local.csi.openebs.io"];
const ZONAL_PROVISIONERS: [&str; 3] =
    ["ebs.csi.aws.com", "pd.csi.storage.gke.io", "disk.csi.azure.com"];

const CONTROL_PLANE_TAINT: &str = "node-role.kubernetes.io/control-plane";
const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
const DEFAULT_CLASS_ANNOTATIONS: [&str; 2] = [
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
];

pub(in crate::worlds) fn of_options(
    options: &KubeOptions,
    commands: &ConfiguredHostShellCommands,
) -> Vec<Ability> {
    let is_defined = |it: &HostFaultCommand| commands.check_command_is_defined(*it).is_ok();
    let of_commands = COMMANDS.iter().filter(|(_, needed)| needed.iter().all(is_defined));
    let of_operator = match options.operator {
        OperatorChoice::Deployed => None,
        OperatorChoice::InProcess => Some(Ability::InterceptOperator),
        OperatorChoice::Program(_) => Some(Ability::PauseOperator),
    };
    let of_namespace = options.namespace.is_none().then_some(Ability::OwnNamespace);
    let others = [of_operator, of_namespace, Some(Ability::RunBackupPods)].into_iter().flatten();
    of_commands.map(|(it, _)| *it).chain(others).collect()
}

/// Returns the abilities that depend on the cluster's Nodes, default StorageClass and add-ons.
pub(in crate::worlds) fn of_cluster(
    options: &KubeOptions,
) -> Result<Vec<Ability>, WorldSetupError> {
    block_on(async {
        let (kube, all) = (KubeConnection::open(options).await?.kube, ListParams::default());
        let nodes = list_nodes(&kube).await?;
        let classes = Api::<StorageClass>::all(kube.clone()).list(&all).await.map(|it| it.items);
        let classes = empty_if_denied(classes, "list the storage classes")?;
        let groups = kube.list_api_groups().await.map(|it| it.groups);
        let groups = empty_if_denied(groups, "list the API groups")?;
        let has_cert_manager = groups.iter().any(|it| it.name == "cert-manager.io");
        let mut abilities = of_topology(&nodes, &classes);
        abilities.extend(has_cert_manager.then_some(Ability::RunCertManager));
        abilities.extend(s3::address_in_kind_network(&nodes).map(|_| Ability::ServeS3));
        Ok(abilities)
    })
}

pub(super) async fn list_nodes(kube: &kube::Client) -> Result<Vec<Node>, WorldSetupError> {
    let nodes = Api::<Node>::all(kube.clone()).list(&ListParams::default()).await;
    empty_if_denied(nodes.map(|it| it.items), "list the nodes")
}

/// A user who may use only one namespace can still run the scenarios that need nothing of the cluster.
fn empty_if_denied<T>(
    listed: kube::Result<Vec<T>>,
    operation: &str,
) -> Result<Vec<T>, WorldSetupError> {
    match listed {
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(Vec::new()),
        listed => listed.map_err(|error| kube_setup_error(operation, &error)),
    }
}

fn of_topology(nodes: &[Node], classes: &[StorageClass]) -> Vec<Ability> {
    let is_default = |class: &&StorageClass| {
        let mut values =
            DEFAULT_CLASS_ANNOTATIONS.iter().filter_map(|it| class.annotations().get(*it));
        values.any(|it| it == "true")
    };
    // Of several default classes, Kubernetes uses the newest.
    let class = classes.iter().filter(is_default).max_by_key(|it| it.creation_timestamp());
    // A scenario may name any class, also one that its user may not list.
    let can_expand =
        classes.is_empty() || classes.iter().any(|it| it.allow_volume_expansion == Some(true));
    let provisioner = class.map_or("", |class| class.provisioner.as_str());
    let zones: BTreeSet<&String> =
        nodes.iter().filter_map(|it| it.labels().get(ZONE_LABEL)).collect();
    let is_local = LOCAL_PROVISIONERS.contains(&provisioner);
    let is_zonal = ZONAL_PROVISIONERS.contains(&provisioner) && zones.len() > 1;
    let workers = nodes.iter().filter(|it| !has_control_plane_taint(it)).count();
    let can_be_apart = is_zonal || (is_local && workers > 1);
    let all = [
        (Ability::ExpandVolumes, can_expand),
        (Ability::CombineVolumes, !can_be_apart),
        (Ability::NodeLocalVolumes, is_local),
        (Ability::ZonalVolumes, is_zonal),
        (Ability::TaintedControlPlane, nodes.iter().any(has_control_plane_taint)),
    ];
    all.into_iter().filter_map(|(ability, has)| has.then_some(ability)).collect()
}

/// Says how the user can get `ability`.
pub(in crate::worlds) fn remedy(ability: Ability) -> String {
    if let Some((_, commands)) = COMMANDS.iter().find(|(it, _)| *it == ability) {
        let names: Vec<String> = commands.iter().map(|it| format!("`{}`", it.name())).collect();
        return format!(
            "Pass --commands with a file that defines {}, such as kind-config/commands.yaml",
            names.join(" and ")
        );
    }
    let remedy = match ability {
        Ability::InterceptOperator => "Pass `--operator in-process`, or use `--world sim`",
        Ability::PauseOperator => "Pass --operator with the path of the operator binary",
        Ability::OwnNamespace => "Remove --namespace",
        Ability::ServeS3 => "Use Kind with Docker on this machine, or `--world sim`",
        Ability::RunCertManager => "Install cert-manager",
        Ability::ExpandVolumes | Ability::NodeLocalVolumes | Ability::ZonalVolumes => {
            "Use a cluster whose default StorageClass can, or `--world sim`"
        }
        Ability::CombineVolumes => {
            "Use a cluster with one worker or with network volumes in one zone, or `--world sim`"
        }
        Ability::TaintedControlPlane => "Use a cluster that has one, or `--world sim`",
        _ => "Use `--world sim`",
    };
    remedy.to_owned()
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
    fn a_kind_cluster_has_local_volumes_that_cannot_expand() {
        let node = |taints| {
            let node = json!({"metadata": {"name": "a"}, "spec": {"taints": taints}});
            serde_json::from_value::<Node>(node).expect("a node")
        };
        let class: StorageClass = serde_json::from_value(json!({
            "metadata": {"name": "standard", "annotations": {DEFAULT_CLASS_ANNOTATIONS[0]: "true"}},
            "provisioner": LOCAL_PROVISIONERS[0],
        }))
        .expect("a class");
        let tainted = node(json!([{"key": CONTROL_PLANE_TAINT, "effect": "NoSchedule"}]));
        let (worker, classes) = (node(json!([])), [class]);
        assert_eq!(
            of_topology(&[tainted, worker.clone()], &classes),
            [Ability::CombineVolumes, Ability::NodeLocalVolumes, Ability::TaintedControlPlane]
        );
        assert_eq!(of_topology(&[worker.clone(), worker], &classes), [Ability::NodeLocalVolumes]);
    }
}

//! The Kubernetes setup that a scenario declares: volume topology, extra nodes, add-ons and existing objects.

use std::{collections::BTreeMap, fmt};

use serde_json::{Value, json};
use simulator::kubernetes::{
    api::AdmissionAddOns,
    control_plane::{ClusterTopology, VolumeTopology},
};

use super::{ScenarioInfrastructure, UserAction, UserOwnedObject};

/// The Kubernetes setup that a scenario runs in. The default is a plain cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KubernetesSetup {
    pub places: ClusterTopology,
    /// Installed admission add-ons that modify or reject pods.
    pub installed: AdmissionAddOns,
    /// User-owned objects that exist before the cluster is created.
    pub own: Vec<UserOwnedObject>,
    pub environment: ScenarioInfrastructure,
    /// The header's other actions, such as `apply`. They run before the first step.
    pub preparations: Vec<UserAction>,
    /// The node on which a member starts, by ordinal. The scheduler places the other members.
    pub first_nodes: BTreeMap<u32, String>,
}

impl KubernetesSetup {
    /// Returns the objects of this kind that the header applies.
    pub(crate) fn applied(&self, kind: &str) -> impl Iterator<Item = &Value> {
        let objects = self.preparations.iter().map(|it| it.yaml_argument().value());
        objects.filter(move |it| it["kind"] == kind)
    }

    pub(crate) fn first_node_lines(&self) -> impl Iterator<Item = String> {
        let places = self.first_nodes.iter();
        places.map(|(ordinal, node)| format!("member {ordinal} starts on node \"{node}\""))
    }

    /// Returns the names of the worker nodes.
    pub(super) fn node_names(&self) -> Vec<String> {
        let applied = self.applied("Node").filter_map(|it| it["metadata"]["name"].as_str());
        match applied.map(str::to_owned).collect::<Vec<_>>() {
            names if names.is_empty() => {
                (1..=self.environment.nodes).map(|number| format!("node-{number}")).collect()
            }
            names => names,
        }
    }

    pub(crate) fn has_zones(&self) -> bool {
        let is_in_zone = |node: &Value| node["metadata"]["labels"][ZONE_LABEL].is_string();
        self.places.volumes == VolumeTopology::Zone || self.applied("Node").any(is_in_zone)
    }
}

pub(crate) const DEFAULT_CLASS_ANNOTATION: &str = "storageclass.kubernetes.io/is-default-class";
pub(crate) const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// Returns the scenario line that declares `topology`, or `None` for the default, which needs no line.
#[must_use]
pub(crate) fn volume_topology_sentence(topology: VolumeTopology) -> Option<&'static str> {
    match topology {
        VolumeTopology::Everywhere => None,
        VolumeTopology::Node => Some("volumes are node-local"),
        VolumeTopology::Zone => Some("volumes in zones"),
    }
}

pub(crate) const TAINTED_CONTROL_PLANE_SENTENCE: &str = "a tainted control plane node";

pub(crate) const SERVICE_MESH_SENTENCE: &str = "a service mesh injects a sidecar into each new pod";

pub(crate) const REJECT_OWNERLESS_PODS_SENTENCE: &str =
    "an admission policy rejects pods without an owner";

#[must_use]
pub(crate) fn scenario_lines_for_add_ons(installed: AdmissionAddOns) -> Vec<&'static str> {
    let all = [
        (installed.mesh, SERVICE_MESH_SENTENCE),
        (installed.owned_pods_only, REJECT_OWNERLESS_PODS_SENTENCE),
    ];
    all.into_iter().filter(|(is, _)| *is).map(|(_, it)| it).collect()
}

impl fmt::Display for KubernetesSetup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(words) = volume_topology_sentence(self.places.volumes) {
            writeln!(f, "{words}")?;
        }
        if self.places.control_plane {
            writeln!(f, "{TAINTED_CONTROL_PLANE_SENTENCE}")?;
        }
        for words in scenario_lines_for_add_ons(self.installed) {
            writeln!(f, "{words}")?;
        }
        for setting in self.environment.non_default_settings() {
            writeln!(f, "{setting}")?;
        }
        self.preparations.iter().try_for_each(|action| writeln!(f, "{action}"))?;
        self.first_node_lines().try_for_each(|line| writeln!(f, "{line}"))?;
        self.own.iter().try_for_each(|own| writeln!(f, "a {own} exists"))
    }
}

pub(crate) fn node_in_zone(name: &str, zone: Option<&str>) -> Value {
    let mut node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}});
    if let Some(zone) = zone {
        node["metadata"]["labels"] = json!({ZONE_LABEL: zone});
    }
    node
}

/// Returns a hand-made PersistentVolume on a disk of `node`.
pub(crate) fn local_volume(node: &str, disk: u32, class: &str) -> Value {
    let on_node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
    json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": format!("{node}-disk-{disk}")},
        "spec": {
            "capacity": {"storage": "8Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": class,
            "local": {"path": format!("/mnt/disk-{disk}")},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
        },
    })
}

//! Cluster topology: which nodes can attach a volume, and whether there is a control plane node.
//!
//! Each volume topology has its own provisioner and node affinity label. By default, every node can attach every
//! volume.

use serde_json::{Value, json};

use crate::controllers::object::Meta;

pub(crate) const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";
pub(crate) const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClusterTopology {
    /// The topology of the volumes that the default StorageClass provisions.
    pub volumes: VolumeTopology,
    /// Whether the cluster has an additional, tainted control plane node.
    pub control_plane: bool,
}

/// The set of nodes that can attach a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VolumeTopology {
    #[default]
    Everywhere,
    /// The volume is on a local disk, so only the node on which it was provisioned can attach it.
    Node,
    /// Only nodes in the volume's zone can attach it. Nodes are spread over three zones.
    Zone,
}

impl VolumeTopology {
    /// Each topology with its provisioner and its node affinity label.
    const PROVISIONERS: [(Self, &'static str, &'static str); 3] = [
        (Self::Everywhere, "simulated.kubernetes.io/volumes", ""),
        (Self::Node, "simulated.kubernetes.io/disks", HOSTNAME_LABEL),
        (Self::Zone, "simulated.kubernetes.io/zonal-volumes", ZONE_LABEL),
    ];

    #[must_use]
    pub fn provisioner(self) -> &'static str {
        let found = Self::PROVISIONERS.iter().find(|(topology, ..)| *topology == self);
        found.map_or("", |(_, provisioner, _)| provisioner)
    }
}

/// Returns the `spec.nodeAffinity` of a volume that `provisioner` creates for `node`, or `None` if every node can
/// attach it.
#[must_use]
pub(crate) fn volume_node_affinity(provisioner: &str, node: &Value) -> Option<Value> {
    let found = VolumeTopology::PROVISIONERS.iter().find(|(_, name, _)| *name == provisioner);
    let (.., key) = found.filter(|(.., key)| !key.is_empty())?;
    let domain = node.label(key)?;
    let requirement = json!({"key": key, "operator": "In", "values": [domain]});
    Some(json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [requirement]}]}}))
}

#[must_use]
pub(crate) fn is_local_to_node(volume: &Value, node: &str) -> bool {
    let terms = volume.items("/spec/nodeAffinity/required/nodeSelectorTerms");
    let mut expressions = terms.iter().flat_map(|term| term.items("/matchExpressions"));
    expressions.any(|it| it["key"] == HOSTNAME_LABEL && it["values"] == json!([node]))
}

//! What is particular about the Kubernetes that a scenario takes place in.
//!
//! Owns: where volumes are, which other nodes there are, what others have installed, and what a user has there already.
//! Always holds: a file that says nothing of it takes place in a plain cluster.
//! Deliberately does not know: how a world makes it so.

use std::fmt;

use simulator::kubernetes::{
    api::Installed,
    control_plane::{Places, Reach},
};

use super::{Environment, Own};

/// The surroundings of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Surroundings {
    pub places: Places,
    /// What has a say in which pods there are.
    pub installed: Installed,
    /// Objects of the user's own that are there before the cluster.
    pub own: Vec<Own>,
    /// The speed, size and configuration of the infrastructure.
    pub environment: Environment,
}

/// The words for where volumes are; none where every node reaches them.
#[must_use]
pub fn volumes(reach: Reach) -> Option<&'static str> {
    match reach {
        Reach::Everywhere => None,
        Reach::Node => Some("volumes on the nodes' own disks"),
        Reach::Zone => Some("volumes in zones"),
    }
}

/// The words for a node that is tainted for the control plane.
pub const CONTROL_PLANE: &str = "a control plane node that takes no pods";

/// The words for a mesh.
pub const MESH: &str = "a mesh adds a container to each new pod";

/// The words for a policy against bare pods.
pub const OWNED_PODS_ONLY: &str = "a policy refuses pods without an owner";

/// The words for what is installed, and how it is told.
#[must_use]
pub fn installed(installed: Installed) -> Vec<&'static str> {
    let all = [(installed.mesh, MESH), (installed.owned_pods_only, OWNED_PODS_ONLY)];
    all.into_iter().filter(|(is, _)| *is).map(|(_, it)| it).collect()
}

impl fmt::Display for Surroundings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(words) = volumes(self.places.volumes) {
            writeln!(f, "{words}")?;
        }
        if self.places.control_plane {
            writeln!(f, "{CONTROL_PLANE}")?;
        }
        for words in installed(self.installed) {
            writeln!(f, "{words}")?;
        }
        for setting in self.environment.settings() {
            writeln!(f, "{setting}")?;
        }
        self.own.iter().try_for_each(|own| writeln!(f, "a {own} exists"))
    }
}

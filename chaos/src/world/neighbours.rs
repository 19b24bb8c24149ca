//! Recognizes the operator's calls that concern *neighbours*: EtcdClusters of another tenant, which share the operator
//! with the scenario's cluster.

use simulator::world::{CallDestination, OutgoingCall};

use super::NAMESPACE;
use crate::observation::ForbiddenBehavior;

/// The namespace of the neighbours: another tenant's EtcdClusters, which share the operator with the tested cluster.
pub const NEIGHBOUR_NAMESPACE: &str = "noisy-neighbours";

/// The name prefix that marks an EtcdCluster or namespace as another tenant's, rather than the one under test.
pub const NEIGHBOUR_NAME_PREFIX: &str = "noisy-neighbour";

pub(super) fn is_in_other_tenant_namespace(call: &OutgoingCall) -> bool {
    path_namespace(call) == Some(NEIGHBOUR_NAMESPACE)
}

fn path_namespace(call: &OutgoingCall) -> Option<&str> {
    call.path.split_once("/namespaces/")?.1.split(['/', '?']).next()
}

/// Detects a write that the operator meant for another tenant's EtcdCluster, but sent to the cluster under test. Such a
/// write is recognized by [`NEIGHBOUR_NAME_PREFIX`] in its body.
pub(super) fn detect_cross_tenant_write(
    call: &OutgoingCall,
    body: &[u8],
) -> Option<ForbiddenBehavior> {
    // The other tenant runs no etcd members, so every etcd call goes to the cluster under test.
    let affects_scenario =
        call.to == CallDestination::Etcd || path_namespace(call) == Some(NAMESPACE);
    let is_for_neighbour = call.writes
        && affects_scenario
        && String::from_utf8_lossy(body).contains(NEIGHBOUR_NAME_PREFIX);
    is_for_neighbour.then(|| ForbiddenBehavior::WriteForNeighbour(call.name.clone()))
}

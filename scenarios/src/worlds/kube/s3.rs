//! Serves the simulated S3 bucket to the pods of a Kind cluster.
//!
//! Invariant: the server checks no credentials, so it listens only on this machine's address in Kind's own network.

use std::{
    io,
    net::{IpAddr, SocketAddr},
};

use chaos::world::BACKUP_BUCKET_NAME;
use k8s_openapi::api::core::v1::Node;
use simulator::{clock::Clock, net::RealListener, s3::S3};
use tokio::task::JoinSet;

use super::command_variables::local_source_address;

/// Returns the address at which pods reach this machine, if the nodes are containers on one of its bridges. That is not
/// so if Docker runs in a virtual machine.
pub(super) fn address_in_kind_network(nodes: &[Node]) -> Option<IpAddr> {
    let node = nodes.first()?;
    node.spec.as_ref()?.provider_id.as_ref().filter(|it| it.starts_with("kind://"))?;
    let mut addresses = node.status.as_ref()?.addresses.iter().flatten();
    let theirs = addresses.find(|it| it.type_ == "InternalIP")?.address.parse().ok()?;
    let own = local_source_address(theirs)?;
    // Docker gives its bridge an address in the containers' /16 network.
    matches!((own, theirs), (IpAddr::V4(own), IpAddr::V4(theirs)) if own.octets()[..2] == theirs.octets()[..2])
        .then_some(own)
}

/// Serves an empty bucket on a free port of `address`, until `tasks` is dropped.
pub(super) async fn serve(
    address: IpAddr,
    clock: Clock,
    tasks: &mut JoinSet<()>,
) -> io::Result<(S3, SocketAddr)> {
    let listener = RealListener::bind(SocketAddr::new(address, 0)).await?;
    let (s3, address) = (S3::new(BACKUP_BUCKET_NAME, clock), listener.address()?);
    tasks.spawn(s3.clone().serve(Box::new(listener)));
    Ok((s3, address))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_kind_cluster_gets_the_server() {
        let address = |provider: &str| {
            let addresses = json!([{"type": "InternalIP", "address": "127.0.0.2"}]);
            let node =
                json!({"spec": {"providerID": provider}, "status": {"addresses": addresses}});
            address_in_kind_network(&[serde_json::from_value(node).expect("a node")])
        };
        assert!(address("kind://docker/etcd/etcd-worker").is_some_and(|it| it.is_loopback()));
        assert_eq!(address("aws:///eu-west-1a/i-0"), None);
    }
}

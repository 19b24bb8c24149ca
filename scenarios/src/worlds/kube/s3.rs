//! Serves the simulated S3 bucket to the pods of a Kind cluster.
//!
//! Invariant: the server checks no credentials, so it listens only on this machine's address in Kind's own network.

use std::{
    fs, io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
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
    let routes = fs::read_to_string("/proc/net/route").ok()?;
    local_source_address(IpAddr::V4(theirs)).filter(|_| is_on_docker_bridge(&routes, theirs))
}

/// Whether the kernel's routing table sends packets for `address` straight to a bridge that Docker has created.
fn is_on_docker_bridge(routes: &str, address: Ipv4Addr) -> bool {
    let address = u32::from_ne_bytes(address.octets());
    routes.lines().filter(|it| it.starts_with("br-")).any(|route| {
        let field = |index| u32::from_str_radix(route.split_whitespace().nth(index)?, 16).ok();
        let (network, gateway, mask) = (field(1), field(2), field(7));
        gateway == Some(0) && mask.is_some_and(|mask| mask != 0 && network == Some(address & mask))
    })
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

#[cfg(all(test, target_endian = "little"))]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_on_a_docker_bridge_gets_the_server() {
        let node = Ipv4Addr::new(172, 18, 0, 2);
        let reaches =
            |route: &str| is_on_docker_bridge(&format!("{route} 0001 0 0 0 0000FFFF"), node);
        assert!(reaches("br-48e77470f995 000012AC 00000000"));
        assert!(!reaches("eth0 000012AC 00000000"), "a LAN with the same addresses");
        assert!(!reaches("br-48e77470f995 000013AC 00000000"), "another network");
    }
}

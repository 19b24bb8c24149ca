//! Well-known cluster addresses and pod IP allocation, following the defaults of kubeadm and Kind.
//!
//! Each node hands out its IPs in rotation, as the host-local CNI plugin does. A recreated pod therefore gets a
//! different IP.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
};

/// The default gateway of every pod. The rest of 10.244.255.0/24 is reserved for the API server, the operator and the
/// test's clients.
pub(super) const POD_GATEWAY_IP: Ipv4Addr = Ipv4Addr::new(10, 244, 255, 254);

/// Returns the IPs for components inside the harness process: the API server, the operator and clients.
pub(crate) fn ips_for_in_process_hosts() -> impl Iterator<Item = Ipv4Addr> {
    (10..250).map(|host| Ipv4Addr::new(10, 244, 255, host))
}

pub(super) const CLUSTER_DNS_IP: Ipv4Addr = Ipv4Addr::new(10, 96, 0, 10);

/// Allocates pod IPs from one `/24` of 10.244.0.0/16 per node.
#[derive(Debug, Default)]
pub(super) struct PodIpAllocator {
    nodes: BTreeMap<String, NodePodSubnet>,
}

#[derive(Debug)]
struct NodePodSubnet {
    third: u8,
    last: u8,
    taken: BTreeSet<u8>,
}

impl PodIpAllocator {
    /// Allocates a free IP on `node`. Returns `None` if the node's subnet is full or no subnets are left.
    pub(super) fn allocate(&mut self, node: &str) -> Option<Ipv4Addr> {
        if !self.nodes.contains_key(node) {
            // Subnet 255 is reserved for the gateway.
            let third = u8::try_from(self.nodes.len()).ok().filter(|third| *third < 255)?;
            let subnet = NodePodSubnet { third, last: 1, taken: BTreeSet::new() };
            self.nodes.insert(node.to_owned(), subnet);
        }
        let subnet = self.nodes.get_mut(node)?;
        let after = (subnet.last + 1..=254).chain(2..=subnet.last);
        let host = after.into_iter().find(|host| !subnet.taken.contains(host))?;
        subnet.taken.insert(host);
        subnet.last = host;
        Some(Ipv4Addr::new(10, 244, subnet.third, host))
    }

    pub(super) fn release(&mut self, address: Ipv4Addr) {
        let [_, _, third, host] = address.octets();
        for subnet in self.nodes.values_mut().filter(|subnet| subnet.third == third) {
            subnet.taken.remove(&host);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_have_subnets_of_their_own() {
        let mut addresses = PodIpAllocator::default();
        assert_eq!(addresses.allocate("a"), Some(Ipv4Addr::new(10, 244, 0, 2)));
        assert_eq!(addresses.allocate("b"), Some(Ipv4Addr::new(10, 244, 1, 2)));
        assert_eq!(addresses.allocate("a"), Some(Ipv4Addr::new(10, 244, 0, 3)));
    }

    #[test]
    fn released_address_is_reused_last() {
        let mut addresses = PodIpAllocator::default();
        let first = addresses.allocate("a").unwrap();
        addresses.release(first);
        let second = addresses.allocate("a").unwrap();
        assert_ne!(first, second);
        let rest: Vec<_> = std::iter::from_fn(|| addresses.allocate("a")).collect();
        assert_eq!(rest.len(), 252, "all remaining addresses are allocated");
        assert_eq!(rest.last(), Some(&first));
        assert_eq!(addresses.allocate("a"), None, "a full subnet allocates no address");
    }
}

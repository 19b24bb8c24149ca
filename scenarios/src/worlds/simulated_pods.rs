//! Injects faults into pods. A pod may run a simulated etcd member or a real etcd process.
//!
//! Invariants: Kubernetes and the operator are not told about a fault, and must detect it themselves. Injecting a fault
//! into a deleted pod has no effect.

use std::time::Duration;

use chaos::world::{ActiveFault, NAMESPACE, NetworkFault, PodAccess, SimPods, WorldResult};
use simulator::net::{HostId, Net};

use super::links::affected_links;
#[cfg(target_os = "linux")]
use super::process::ProcessFaultInjector;

/// The latency that a slow network adds: longer than etcd's heartbeat interval, shorter than its election timeout.
const SLOW_NETWORK_DELAY: Duration = Duration::from_millis(300);

pub(crate) enum PodBackend {
    Simulated(SimPods),
    /// Each pod runs a real etcd process.
    #[cfg(target_os = "linux")]
    Processes(ProcessFaultInjector, PodAccess),
}

impl PodBackend {
    pub(super) fn simulated_pods(&self) -> Option<&SimPods> {
        match self {
            Self::Simulated(pods) => Some(pods),
            #[cfg(target_os = "linux")]
            Self::Processes(..) => None,
        }
    }

    pub(super) fn access(&self) -> &PodAccess {
        match self {
            Self::Simulated(pods) => &pods.access,
            #[cfg(target_os = "linux")]
            Self::Processes(_, access) => access,
        }
    }

    pub(super) fn kill(&self, fault: &ActiveFault) -> WorldResult {
        match self {
            Self::Simulated(pods) => pods.runtime.kill_pod_process(NAMESPACE, &fault.victim.pod),
            #[cfg(target_os = "linux")]
            Self::Processes(faults, _) => {
                ignore_not_found(faults.kill(NAMESPACE, &fault.victim.pod))?
            }
        }
        Ok(())
    }

    pub(super) fn freeze(&self, fault: &ActiveFault) -> WorldResult {
        let pod = fault.victim.pod.clone();
        match self {
            Self::Simulated(pods) => {
                if let Some(host) = pods.runtime.pod_host_id(NAMESPACE, &pod) {
                    let net = pods.net.clone();
                    net.pause(host);
                    fault.add_undo(move || net.resume(host));
                }
                Ok(())
            }
            #[cfg(target_os = "linux")]
            Self::Processes(faults, _) => {
                let for_undo = faults.clone();
                fault.add_undo(move || drop(for_undo.resume(NAMESPACE, &pod)));
                ignore_not_found(faults.pause(NAMESPACE, &fault.victim.pod))
            }
        }
    }

    /// Drops or delays packets to or from the fault's target pod. By default, this affects its traffic with all other
    /// pods and with the hosts in `extra_peers`. A fault that names one peer affects only that peer.
    pub(super) fn inject_network_fault(
        &self,
        fault: &ActiveFault,
        effect: NetworkFault,
        extra_peers: &[HostId],
    ) -> WorldResult {
        match self {
            Self::Simulated(pods) => {
                inject_simulated_network_fault(pods, fault, effect, extra_peers)
            }
            #[cfg(target_os = "linux")]
            Self::Processes(faults, _) => drop_real_packets(faults, fault, effect, extra_peers),
        }
    }
}

#[cfg(target_os = "linux")]
fn drop_real_packets(
    faults: &ProcessFaultInjector,
    fault: &ActiveFault,
    effect: NetworkFault,
    extra_peers: &[HostId],
) -> WorldResult {
    if !matches!(effect, NetworkFault::Lost { .. }) {
        return Err(chaos::world::unsupported_error(""));
    }
    let (pods, net) = (faults.pod_addresses(NAMESPACE), fault.kubernetes()?.net());
    let address = |pod: &str| pods.iter().find(|(name, _)| name == pod).map(|(_, it)| *it);
    let Some(own) = address(&fault.victim.pod) else { return Ok(()) };
    let hosts = extra_peers.iter().filter_map(|host| match net.ip(*host) {
        std::net::IpAddr::V4(address) => Some(address),
        std::net::IpAddr::V6(_) => None,
    });
    let peers = (pods.iter().map(|(_, it)| *it).collect(), &hosts.collect::<Vec<_>>()[..]);
    let named_peer = fault.victim.peer.as_ref().map(|peer| address(&peer.pod));
    let (links, faults) = (affected_links(own, peers, named_peer, effect), faults.clone());
    let set_dropped = move |are_dropped| {
        let set = |(from, to): &(_, _)| faults.set_packets_dropped(*from, *to, are_dropped);
        ignore_not_found(links.iter().try_for_each(set))
    };
    let undo = set_dropped.clone();
    fault.add_async_undo(move || std::future::ready(undo(false)));
    set_dropped(true)
}

fn inject_simulated_network_fault(
    pods: &SimPods,
    fault: &ActiveFault,
    effect: NetworkFault,
    extra_peers: &[HostId],
) -> WorldResult {
    let Some(host) = pods.runtime.pod_host_id(NAMESPACE, &fault.victim.pod) else { return Ok(()) };
    let peers = (pods.runtime.pod_hosts_in_namespace(NAMESPACE), extra_peers);
    let named_peer =
        fault.victim.peer.as_ref().map(|peer| pods.runtime.pod_host_id(NAMESPACE, &peer.pod));
    let links = affected_links(host, peers, named_peer, effect);
    let net = pods.net.clone();
    for (from, to) in &links {
        match effect {
            NetworkFault::Lost { .. } => net.cut(*from, *to),
            NetworkFault::Late => net.set_extra_latency(*from, *to, SLOW_NETWORK_DELAY),
            NetworkFault::LateBy(delay) => net.set_extra_latency(*from, *to, delay),
            NetworkFault::Lossy(percent) => net.set_packet_loss(*from, *to, percent),
        }
    }
    fault.add_undo(move || {
        for (from, to) in &links {
            match effect {
                NetworkFault::Lost { .. } => net.heal(*from, *to),
                NetworkFault::Late | NetworkFault::LateBy(_) => {
                    net.set_extra_latency(*from, *to, Duration::ZERO)
                }
                NetworkFault::Lossy(_) => net.set_packet_loss(*from, *to, 0),
            }
        }
    });
    Ok(())
}

#[cfg(target_os = "linux")]
fn ignore_not_found<E: Into<std::io::Error>>(result: Result<(), E>) -> WorldResult {
    match result.map_err(Into::into) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(chaos::world::WorldOperationError::Host {
                doing: "a fault on a pod".to_owned(),
                why: error.to_string(),
            })
        }
        _ => Ok(()),
    }
}

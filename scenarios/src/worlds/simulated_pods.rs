//! Injects faults into pods. A pod may run a simulated etcd member or a real etcd process.
//!
//! Invariants: Kubernetes and the operator are not told about a fault, and must detect it themselves. Injecting a fault
//! into a deleted pod has no effect.

use std::time::Duration;

use chaos::world::{ActiveFault, NAMESPACE, NetworkFault, SimPods, WorldResult, unsupported_error};
use simulator::net::{HostId, Net};

#[cfg(target_os = "linux")]
use super::process::ProcessFaultInjector;

/// The latency that a slow network adds: longer than etcd's heartbeat interval, shorter than its election timeout.
const SLOW_NETWORK_DELAY: Duration = Duration::from_millis(300);

#[cfg_attr(target_os = "linux", expect(clippy::large_enum_variant, reason = "a run has only one"))]
pub enum PodBackend {
    Simulated(SimPods),
    /// Each pod runs a real etcd process.
    #[cfg(target_os = "linux")]
    Processes(ProcessFaultInjector),
}

impl PodBackend {
    pub(super) fn simulated_pods(&self) -> Option<&SimPods> {
        match self {
            Self::Simulated(pods) => Some(pods),
            #[cfg(target_os = "linux")]
            Self::Processes(_) => None,
        }
    }

    pub(super) fn kill(&self, fault: &ActiveFault) -> WorldResult {
        match self {
            Self::Simulated(pods) => pods.runtime.kill_pod_process(NAMESPACE, &fault.victim.pod),
            #[cfg(target_os = "linux")]
            Self::Processes(faults) => ignore_not_found(faults.kill(NAMESPACE, &fault.victim.pod))?,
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
            Self::Processes(faults) => {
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
        match (self, effect) {
            (Self::Simulated(pods), effect) => {
                inject_simulated_network_fault(pods, fault, effect, extra_peers)
            }
            #[cfg(target_os = "linux")]
            (Self::Processes(faults), NetworkFault::Lost { to: true, from: true })
                if fault.victim.peer.is_none() =>
            {
                let (for_undo, pod) = (faults.clone(), fault.victim.pod.clone());
                fault.add_async_undo(move || {
                    let plugged = ignore_not_found(for_undo.set_link_up(NAMESPACE, &pod, true));
                    std::future::ready(plugged)
                });
                ignore_not_found(faults.set_link_up(NAMESPACE, &fault.victim.pod, false))
            }
            #[cfg(target_os = "linux")]
            (Self::Processes(_), _) => Err(unsupported_error("")),
        }
    }
}

fn inject_simulated_network_fault(
    pods: &SimPods,
    fault: &ActiveFault,
    effect: NetworkFault,
    extra_peers: &[HostId],
) -> WorldResult {
    let Some(host) = pods.runtime.pod_host_id(NAMESPACE, &fault.victim.pod) else { return Ok(()) };
    let (to_it, from_it) = match effect {
        NetworkFault::Lost { to, from } => (to, from),
        NetworkFault::Late => (true, true),
    };
    let peers =
        pods.runtime.pod_hosts_in_namespace(NAMESPACE).into_iter().filter(|peer| *peer != host);
    let links = peers.chain(extra_peers.iter().copied());
    let only =
        fault.victim.peer.as_ref().map(|peer| pods.runtime.pod_host_id(NAMESPACE, &peer.pod));
    let links = links.filter(|peer| only.is_none_or(|only| only == Some(*peer)));
    let links = links.flat_map(|peer| [(to_it, peer, host), (from_it, host, peer)]);
    let links: Vec<(HostId, HostId)> =
        links.filter(|(is_affected, ..)| *is_affected).map(|(_, from, to)| (from, to)).collect();
    let net = pods.net.clone();
    for (from, to) in &links {
        match effect {
            NetworkFault::Lost { .. } => net.cut(*from, *to),
            NetworkFault::Late => net.set_extra_latency(*from, *to, SLOW_NETWORK_DELAY),
        }
    }
    fault.add_undo(move || {
        for (from, to) in &links {
            match effect {
                NetworkFault::Lost { .. } => net.heal(*from, *to),
                NetworkFault::Late => net.set_extra_latency(*from, *to, Duration::ZERO),
            }
        }
    });
    Ok(())
}

#[cfg(target_os = "linux")]
fn ignore_not_found<E: Into<std::io::Error>>(result: Result<(), E>) -> WorldResult {
    match result.map_err(Into::into) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(unsupported_error(&format!(": {error}")))
        }
        _ => Ok(()),
    }
}

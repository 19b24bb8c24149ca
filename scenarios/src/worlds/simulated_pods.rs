//! Injects faults into pods, whether they are simulated or real etcd processes.
//!
//! Invariants: Kubernetes and the operator are not notified and must detect a fault themselves. A fault on a deleted
//! pod has no effect.

use std::time::Duration;

use simulator::net::{HostId, Net};

#[cfg(target_os = "linux")]
use crate::process::Faults;
use crate::world::{Done, NAMESPACE, Packets, SimPods, Strike, WorldFailed, lacks};

/// The latency that a slow network adds: longer than etcd's heartbeat interval, shorter than its election timeout.
const SLOWER: Duration = Duration::from_millis(300);

/// The backend that runs a world's pods.
#[cfg_attr(target_os = "linux", expect(clippy::large_enum_variant, reason = "a run has only one"))]
pub enum Pods {
    Simulated(SimPods),
    /// Each pod runs a real etcd process.
    #[cfg(target_os = "linux")]
    Processes(Faults),
}

impl Pods {
    pub(super) fn simulated(&self) -> Option<&SimPods> {
        match self {
            Self::Simulated(pods) => Some(pods),
            #[cfg(target_os = "linux")]
            Self::Processes(_) => None,
        }
    }

    pub(super) fn kill(&self, it: &Strike) -> Done {
        match self {
            Self::Simulated(pods) => pods.runtime.kill_in(NAMESPACE, &it.victim.pod),
            #[cfg(target_os = "linux")]
            Self::Processes(faults) => unless_gone(faults.kill(NAMESPACE, &it.victim.pod))?,
        }
        Ok(())
    }

    pub(super) fn freeze(&self, it: &Strike) -> Done {
        let pod = it.victim.pod.clone();
        match self {
            Self::Simulated(pods) => {
                if let Some(host) = pods.runtime.host_of(NAMESPACE, &pod) {
                    let net = pods.net.clone();
                    net.pause(host);
                    it.ends_by(move || net.resume(host));
                }
                Ok(())
            }
            #[cfg(target_os = "linux")]
            Self::Processes(faults) => {
                let at_the_end = faults.clone();
                it.ends_by(move || drop(at_the_end.resume(NAMESPACE, &pod)));
                unless_gone(faults.pause(NAMESPACE, &it.victim.pod))
            }
        }
    }

    /// Drops or delays packets between the target member and both the other pods and the hosts in `others`.
    pub(super) fn disturb(&self, it: &Strike, packets: Packets, others: &[HostId]) -> Done {
        match (self, packets) {
            (Self::Simulated(pods), packets) => disturb(pods, it, packets, others),
            #[cfg(target_os = "linux")]
            (Self::Processes(faults), Packets::Lost { to: true, from: true })
                if it.victim.peer.is_none() =>
            {
                let (at_the_end, pod) = (faults.clone(), it.victim.pod.clone());
                it.ends_with(move || {
                    let plugged = unless_gone(at_the_end.plug(NAMESPACE, &pod, true));
                    std::future::ready(plugged)
                });
                unless_gone(faults.plug(NAMESPACE, &it.victim.pod, false))
            }
            #[cfg(target_os = "linux")]
            (Self::Processes(_), _) => Err(lacks("")),
        }
    }
}

fn disturb(pods: &SimPods, it: &Strike, packets: Packets, others: &[HostId]) -> Done {
    let Some(host) = pods.runtime.host_of(NAMESPACE, &it.victim.pod) else {
        return Ok(());
    };
    let (to_it, from_it) = match packets {
        Packets::Lost { to, from } => (to, from),
        Packets::Late => (true, true),
    };
    let peers = pods.runtime.hosts_in(NAMESPACE).into_iter().filter(|peer| *peer != host);
    let links = peers.chain(others.iter().copied());
    let only = it.victim.peer.as_ref().map(|peer| pods.runtime.host_of(NAMESPACE, &peer.pod));
    let links = links.filter(|peer| only.is_none_or(|only| only == Some(*peer)));
    let links = links.flat_map(|peer| [(to_it, peer, host), (from_it, host, peer)]);
    let links: Vec<(HostId, HostId)> =
        links.filter(|(wanted, ..)| *wanted).map(|(_, from, to)| (from, to)).collect();
    let net = pods.net.clone();
    for (from, to) in &links {
        match packets {
            Packets::Lost { .. } => net.cut(*from, *to),
            Packets::Late => net.slow(*from, *to, SLOWER),
        }
    }
    it.ends_by(move || {
        for (from, to) in &links {
            match packets {
                Packets::Lost { .. } => net.heal(*from, *to),
                Packets::Late => net.slow(*from, *to, Duration::ZERO),
            }
        }
    });
    Ok(())
}

#[cfg(target_os = "linux")]
fn unless_gone<E: Into<std::io::Error>>(done: Result<(), E>) -> Result<(), WorldFailed> {
    match done.map_err(Into::into) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(lacks(&format!(": {error}")))
        }
        _ => Ok(()),
    }
}

//! Injects faults into pods. A pod may run a simulated etcd member or a real etcd process.
//!
//! Invariants: Kubernetes and the operator are not told about a fault, and must detect it themselves. The network faults
//! cover a new pod before its first container starts.

use std::sync::Arc;

use chaos::world::{
    ActiveFault, FaultState, NAMESPACE, NetworkFault, PodAccess, SharedEffect, SimPods, WorldResult,
};
use parking_lot::Mutex;
use simulator::{
    net::{HostId, Net, SimNet},
    runtime::SimRuntime,
};

use super::links::{LinkChange, LinkFaults};
#[cfg(target_os = "linux")]
use super::process::{ProcessFaultInjector, ProcessLinkFaults};

pub(crate) enum PodBackend {
    Simulated(SimPods, Arc<SimLinkFaults>),
    /// Each pod runs a real etcd process.
    #[cfg(target_os = "linux")]
    Processes(Arc<ProcessLinkFaults>, ProcessFaultInjector, PodAccess),
}

impl PodBackend {
    pub(super) fn simulated(pods: SimPods) -> Self {
        let (runtime, net) = (pods.runtime.clone(), pods.net.clone());
        let links = Arc::new(SimLinkFaults { runtime, net, faults: Mutex::default() });
        let weak = Arc::downgrade(&links);
        pods.runtime.on_sandbox_created(move || weak.upgrade().iter().for_each(|it| it.update()));
        Self::Simulated(pods, links)
    }

    pub(super) fn simulated_pods(&self) -> Option<&SimPods> {
        match self {
            Self::Simulated(pods, _) => Some(pods),
            #[cfg(target_os = "linux")]
            Self::Processes(..) => None,
        }
    }

    pub(super) fn access(&self) -> &PodAccess {
        match self {
            Self::Simulated(pods, _) => &pods.access,
            #[cfg(target_os = "linux")]
            Self::Processes(.., access) => access,
        }
    }

    pub(super) fn kill(&self, fault: &ActiveFault) {
        let pod = &fault.victim.pod;
        if self.access().containers.running_container(pod).is_none() {
            return fault.set_state(FaultState::NoEffect);
        }
        match self {
            Self::Simulated(pods, _) => pods.runtime.kill_pod_process(NAMESPACE, pod),
            // The only error is that the pod has just been deleted, which kills its processes too.
            #[cfg(target_os = "linux")]
            Self::Processes(_, faults, _) => drop(faults.kill(NAMESPACE, pod)),
        }
    }

    pub(super) fn freeze(&self, fault: &ActiveFault) {
        let (pod, containers) = (fault.victim.pod.clone(), Arc::clone(&self.access().containers));
        let Some(paused) = containers.running_container(&pod) else {
            return fault.set_state(FaultState::NoEffect);
        };
        let effect = SharedEffect::MemberPaused(fault.victim.uid.clone());
        match self {
            Self::Simulated(pods, _) => {
                if let Some(host) = pods.runtime.pod_host_id(NAMESPACE, &pod) {
                    let net = pods.net.clone();
                    fault.hold(effect, move || net.resume(host));
                    pods.net.pause(host);
                }
            }
            #[cfg(target_os = "linux")]
            Self::Processes(_, faults, _) => {
                let (for_undo, name) = (faults.clone(), pod.clone());
                fault.hold(effect, move || drop(for_undo.resume(NAMESPACE, &name)));
                drop(faults.pause(NAMESPACE, &pod));
            }
        }
        fault.ends_early_if(move || containers.running_container(&pod) != Some(paused));
    }

    /// Drops or delays packets to or from the fault's target pod. By default, this affects its traffic with all other
    /// pods and with the hosts in `extra_peers`. A fault that names one peer affects only that peer.
    pub(super) fn inject_network_fault(
        &self,
        fault: &ActiveFault,
        effect: NetworkFault,
        extra_peers: Vec<HostId>,
    ) -> WorldResult {
        match self {
            Self::Simulated(_, links) => {
                links.inject(fault, effect, extra_peers);
                Ok(())
            }
            #[cfg(target_os = "linux")]
            Self::Processes(links, ..) => links.inject(fault, effect, &extra_peers),
        }
    }
}

/// Applies the active network faults to the simulated network.
pub(crate) struct SimLinkFaults {
    runtime: SimRuntime,
    net: SimNet,
    faults: Mutex<LinkFaults<HostId>>,
}

impl SimLinkFaults {
    fn inject(self: &Arc<Self>, fault: &ActiveFault, effect: NetworkFault, outsiders: Vec<HostId>) {
        let id = self.faults.lock().add(&fault.victim, effect, outsiders);
        let (for_undo, links) = (Arc::clone(self), Arc::clone(self));
        fault.add_undo(move || {
            for_undo.faults.lock().remove(id);
            for_undo.update();
        });
        fault.derive_state(move || links.faults.lock().state_of_fault(id));
        self.update();
    }

    fn update(&self) {
        let pods = self.runtime.pod_hosts_in_namespace(NAMESPACE);
        let changes = self.faults.lock().update(&pods);
        for LinkChange { from, to, old, new } in changes {
            if new.delay != old.delay {
                self.net.set_extra_latency(from, to, new.delay);
            }
            if new.loss_percent != old.loss_percent {
                self.net.set_packet_loss(from, to, new.loss_percent);
            }
            match (old.is_cut, new.is_cut) {
                (false, true) => self.net.cut(from, to),
                (true, false) => self.net.heal(from, to),
                _ => {}
            }
        }
    }
}

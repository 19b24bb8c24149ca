//! Derives the power state of each simulated node from the active node faults. The worst fault on a node wins.

use std::{collections::BTreeMap, sync::Arc};

use chaos::world::ActiveFault;
use parking_lot::Mutex;
use simulator::{
    kubernetes::{
        api::resource::PODS,
        kubelet::NodePowerState::{self, KubeletDown, Off, OldFiles, On},
    },
    world::World as Kubernetes,
};

#[derive(Clone)]
pub(super) struct NodeFaults {
    kubernetes: Kubernetes,
    /// The node and effect of each active fault, by ID.
    active: Arc<Mutex<BTreeMap<u64, (String, NodePowerState)>>>,
}

impl NodeFaults {
    pub(super) fn new(kubernetes: Kubernetes) -> Self {
        Self { kubernetes, active: Arc::default() }
    }

    pub(super) fn inject(&self, fault: &ActiveFault, power: NodePowerState) {
        let id = self.active.lock().last_key_value().map_or(0, |(id, _)| id + 1);
        let faults = self.clone();
        fault.add_undo(move || faults.set(id, None));
        self.set(id, Some((fault.victim.node.clone(), power)));
        // Stale files are a fault of the member. The other faults stay with the node.
        if power == OldFiles {
            let (faults, namespace, pod) =
                (self.clone(), fault.namespace.clone(), fault.victim.pod.clone());
            fault.set_upkeep(move || {
                faults.move_to_node_of_pod(id, &namespace, &pod);
                std::future::ready(Ok(()))
            });
        }
    }

    fn move_to_node_of_pod(&self, id: u64, namespace: &str, pod: &str) {
        let pod = self.kubernetes.with_api_server_state(|api| api.get(&PODS, namespace, pod));
        let Some(node) = pod.as_ref().and_then(|it| it["spec"]["nodeName"].as_str()) else {
            return;
        };
        let current = self.active.lock().get(&id).cloned();
        if let Some((_, power)) = current.filter(|(known, _)| known != node) {
            self.set(id, Some((node.to_owned(), power)));
        }
    }

    /// Adds, replaces or removes a fault, and updates the nodes that this concerns.
    fn set(&self, id: u64, fault: Option<(String, NodePowerState)>) {
        let mut active = self.active.lock();
        let old = active.remove(&id);
        active.extend(fault.clone().map(|it| (id, it)));
        for (node, _) in old.into_iter().chain(fault) {
            let is_active = |power: &_| active.values().any(|it| it.0 == node && it.1 == *power);
            let worst = [Off, KubeletDown, OldFiles].into_iter().find(is_active);
            self.kubernetes.set_node_power(&node, worst.unwrap_or(On));
        }
    }
}

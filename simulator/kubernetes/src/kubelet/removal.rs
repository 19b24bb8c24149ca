//! Simulates the permanent loss of a node. The node's kubelet disappears, and so do the processes, IP addresses and
//! `emptyDir` volumes of the node's pods. The API server is not notified.

use jiff::Timestamp;

use super::{Kubelets, NodePowerState, PodWorkerKey};
use crate::{
    api::ApiServer, controllers::client::ControlPlaneTraceEntry, runtime::ContainerRuntime,
};

impl Kubelets {
    /// Removes a node's kubelet and everything that ran on the node.
    pub(crate) fn remove_node(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        trace_entries: &mut Vec<ControlPlaneTraceEntry>,
        now: Timestamp,
        node: &str,
    ) {
        self.set_power(api, runtime, trace_entries, now, node, NodePowerState::Off);
        // Drain the runtime's events. Exits on this node are ignored, but those on others must be handled.
        for observation in runtime.observe() {
            self.handle_runtime_event(api, runtime, trace_entries, now, observation);
        }
        let Some(kubelet) = self.nodes.remove(node) else { return };
        for (pod_uid, worker) in kubelet.pods {
            if worker.has_sandbox() {
                runtime.remove_sandbox(&pod_uid);
            }
            self.syncs.cancel(&PodWorkerKey::new(node, &worker.pod));
        }
        self.running.retain(|_, location| location.node != node);
    }
}

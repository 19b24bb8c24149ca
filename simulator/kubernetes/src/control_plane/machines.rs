//! Simulates losing a machine for good and replacing it. The machine's Node, containers and local volumes are lost too.
//!
//! Invariants: a new machine never reuses the name or disks of an earlier machine.

use jiff::Timestamp;
use serde_json::Value;

use super::{
    ControlPlane,
    nodes::{self, NodeMachine},
    topology,
};
use crate::{
    api::{
        ApiServer, DeleteOptions,
        resource::{NODES, PERSISTENT_VOLUMES},
    },
    controllers::{client::ControlPlaneTraceEntry, object::Meta},
    runtime::ContainerRuntime,
};

/// The component that deletes a Node once its cloud instance no longer exists.
const CLOUD_CONTROLLER_MANAGER: &str = "cloud-controller-manager";

impl ControlPlane {
    /// Permanently removes a machine, its Node and the data on its local disks. Does nothing if the Node does not
    /// exist.
    pub fn remove_node(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        now: Timestamp,
        node: &str,
    ) {
        if api.get(&NODES, "", node).is_none() {
            return;
        }
        self.kubelets.remove_node(api, runtime, &mut self.notes, now, node);
        *self.silent.lock() = self.kubelets.last_heartbeats_of_down_nodes();
        for volume in api.list(&PERSISTENT_VOLUMES, None) {
            if topology::is_local_to_node(&volume, node) {
                runtime.delete_volume(volume.name());
            }
        }
        let deleted =
            api.delete(now, CLOUD_CONTROLLER_MANAGER, &NODES, "", node, &DeleteOptions::default());
        let what = match deleted {
            Ok(_) => "machine removed permanently".to_owned(),
            Err(error) => {
                format!("machine removed permanently, but deleting its Node object failed: {error}")
            }
        };
        self.notes.push(ControlPlaneTraceEntry { who: node.to_owned(), what });
    }

    /// Adds a worker node to replace the node named by `removed`. The new node has the same zone, labels and taints.
    pub fn replace_node(&mut self, api: &mut ApiServer, now: Timestamp, removed: &str) {
        let mut machine = self.next_worker();
        while self.machines.iter().any(|it| it.name == machine.name) {
            machine.name.push_str("-new");
        }
        if let Some(removed) = self.machines.iter().find(|it| it.name == removed) {
            (machine.zone, machine.template) = (removed.zone.clone(), removed.template.clone());
        }
        if let Some(Value::Object(labels)) = machine.template.pointer_mut("/metadata/labels") {
            labels.remove(topology::HOSTNAME_LABEL);
        }
        self.add_machine(api, now, machine);
    }

    /// Adds a worker with the name, labels, `spec` and `status.allocatable` of the Node `node`. Does nothing if a
    /// machine has had that name.
    pub fn add_node(&mut self, api: &mut ApiServer, now: Timestamp, node: &Value) {
        if self.machines.iter().all(|it| it.name != node.name()) {
            let (name, template) = (node.name().to_owned(), node.clone());
            self.add_machine(api, now, NodeMachine { name, template, ..self.next_worker() });
        }
    }

    fn next_worker(&self) -> NodeMachine {
        NodeMachine::new_worker(self.machines.iter().filter(|it| !it.control_plane).count() + 1)
    }

    pub(super) fn add_machine(
        &mut self,
        api: &mut ApiServer,
        now: Timestamp,
        machine: NodeMachine,
    ) {
        let workers = self.options.workers;
        nodes::register_node(api, &mut self.notes, now, &machine, workers);
        self.kubelets.add_node(&machine.name, &machine.ip);
        self.kubelets.set_clock_offset(&machine.name, workers.clock_offset(self.machines.len()));
        self.machines.push(machine);
    }
}

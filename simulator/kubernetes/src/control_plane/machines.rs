//! Simulates losing a machine for good and replacing it. The machine's Node, containers and local volumes are lost too.
//!
//! Invariants: a new machine never reuses the name or disks of an earlier machine.

use jiff::Timestamp;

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

    /// Adds a worker node to replace the node named by `removed`. The new node is in the same zone.
    pub fn replace_node(&mut self, api: &mut ApiServer, now: Timestamp, removed: &str) {
        let zone = self.machines.iter().find(|it| it.name == removed);
        let zone = zone.and_then(|it| it.zone.clone());
        let workers = self.machines.iter().filter(|it| !it.control_plane);
        let machine = NodeMachine { zone, ..NodeMachine::new_worker(workers.count() + 1) };
        self.add_machine(api, now, machine);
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

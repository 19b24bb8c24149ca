//! Machines that leave a cluster for good, and others that join it.
//!
//! Owns: what goes with a machine: its Node, what ran on it, and what was on its own disks.
//! Always holds: a machine that joins has a name that none had before, and none of their disks.

use jiff::Timestamp;

use super::{ControlPlane, nodes, places};
use crate::{
    api::{
        ApiServer, DeleteOptions,
        resource::{NODES, PERSISTENT_VOLUMES},
    },
    controllers::{cluster::Note, object::Meta},
    runtime::ContainerRuntime,
};

/// Who deletes the Node of a machine that its cloud does not know any more.
const CLOUD: &str = "cloud-controller-manager";

impl ControlPlane {
    /// Takes a machine away for good. Nothing happens when it is gone already.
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
        self.kubelets.remove(api, runtime, &mut self.notes, now, node);
        *self.silent.lock() = self.kubelets.silent();
        for volume in api.list(&PERSISTENT_VOLUMES, None) {
            if places::is_on_disk_of(&volume, node) {
                runtime.delete_volume(volume.name());
            }
        }
        let deleted = api.delete(now, CLOUD, &NODES, "", node, &DeleteOptions::default());
        let what = match deleted {
            Ok(_) => "gone for good".to_owned(),
            Err(error) => format!("gone for good; its Node stays: {error}"),
        };
        let who = node.to_owned();
        self.notes.push(Note { who, what });
    }

    /// Adds a machine in the zone of one that was there before.
    pub fn replace_node(&mut self, api: &mut ApiServer, now: Timestamp, gone: &str) {
        let zone = self.machines.iter().find(|it| it.name == gone);
        let zone = zone.and_then(|it| it.zone.clone());
        let workers = self.machines.iter().filter(|it| !it.control_plane);
        let machine = nodes::Machine { zone, ..nodes::Machine::worker(workers.count() + 1) };
        self.join(api, now, machine);
    }

    pub(super) fn join(&mut self, api: &mut ApiServer, now: Timestamp, machine: nodes::Machine) {
        let workers = self.options.workers;
        nodes::join(api, &mut self.notes, now, &machine, workers);
        self.kubelets.add(&machine.name, &machine.ip);
        self.kubelets.set_clock_offset(&machine.name, workers.clock_offset(self.machines.len()));
        self.machines.push(machine);
    }
}

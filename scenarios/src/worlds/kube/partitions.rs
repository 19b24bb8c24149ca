//! Applies the active partitions to a real cluster, with the user's `cut` and `heal` commands.
//!
//! `heal` removes every partition, so the remaining ones are cut again after it. A new pod is cut off at the first
//! observation after it has an address.

use std::{net::IpAddr, sync::Arc};

use chaos::world::{ActiveFault, NetworkFault, WorldResult};
use kube::ResourceExt;
use parking_lot::Mutex;

use super::{
    host_commands::{CommandEnv, ConfiguredHostShellCommands, HostFaultCommand},
    pod_dialer::PodDialer,
};
use crate::worlds::links::LinkFaults;

#[derive(Clone)]
pub(super) struct Partitions {
    pub(super) faults: Arc<Mutex<LinkFaults<IpAddr>>>,
    pub(super) commands: ConfiguredHostShellCommands,
    pub(super) dialer: Arc<PodDialer>,
    pub(super) env: CommandEnv,
}

impl Partitions {
    pub(super) async fn inject(
        self,
        fault: &ActiveFault,
        effect: NetworkFault,
        outsiders: Vec<IpAddr>,
    ) -> WorldResult {
        self.commands.check_command_is_defined(HostFaultCommand::Cut)?;
        self.commands.check_command_is_defined(HostFaultCommand::Heal)?;
        let id = self.faults.lock().add(&fault.victim, effect, outsiders);
        let (for_undo, for_upkeep, faults) = (self.clone(), self.clone(), Arc::clone(&self.faults));
        fault.add_async_undo(move || for_undo.clone().end(id));
        fault.set_upkeep(move || for_upkeep.clone().cut_new_links());
        fault.waits_until(move || faults.lock().has_impaired_a_link(id));
        self.cut_new_links().await
    }

    async fn end(self, id: u64) -> WorldResult {
        self.faults.lock().remove(id);
        self.cut_new_links().await
    }

    async fn cut_new_links(self) -> WorldResult {
        let pods = self.dialer.pods_with_ips();
        let addresses: Vec<_> = pods.iter().map(|(pod, ip)| (pod.name_any(), *ip)).collect();
        let mut changes = self.faults.lock().update(&addresses);
        // Another pod may get the address of a deleted one, so its links are healed too.
        if changes.iter().any(|it| it.old.is_cut && !it.new.is_cut) {
            self.commands.run(HostFaultCommand::Heal, &self.env).await?;
            self.faults.lock().forget_links();
            changes = self.faults.lock().update(&addresses);
        }
        let node_of = |address| {
            pods.iter().find(|(_, ip)| *ip == address)?.0.spec.as_ref()?.node_name.clone()
        };
        for link in changes.into_iter().filter(|it| it.new.is_cut) {
            let mut env = self.env.clone();
            env.extend([("FROM_IP", link.from.to_string()), ("TO_IP", link.to.to_string())]);
            env.extend(node_of(link.to).or_else(|| node_of(link.from)).map(|it| ("NODE", it)));
            self.commands.run(HostFaultCommand::Cut, &env).await?;
        }
        Ok(())
    }
}

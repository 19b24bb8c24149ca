//! Applies the active partitions to a real cluster, with the user's `cut`, `uncut` and `heal` commands.
//!
//! A new pod is cut off at the first observation after it has an address. Without `uncut`, only `heal` can end a cut. That
//! briefly opens every link, so the partitions that remain count as having ended early.

use std::{net::IpAddr, sync::Arc};

use chaos::world::{ActiveFault, NetworkFault, WorldResult};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use parking_lot::Mutex;

use super::host_commands::{CommandEnv, ConfiguredHostShellCommands, HostFaultCommand};
use crate::worlds::links::LinkFaults;

type PodsWithAddresses = Vec<(Arc<Pod>, IpAddr)>;

#[derive(Clone)]
pub(super) struct Partitions {
    pub(super) faults: Arc<Mutex<LinkFaults<IpAddr>>>,
    pub(super) commands: ConfiguredHostShellCommands,
    pub(super) pods: Arc<dyn Fn() -> PodsWithAddresses + Send + Sync>,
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
        fault.derive_state(move || faults.lock().state_of_fault(id));
        self.cut_new_links().await
    }

    async fn end(self, id: u64) -> WorldResult {
        self.faults.lock().remove(id);
        self.cut_new_links().await
    }

    /// Repeats every cut, because a node that was off has lost its packet filter rules.
    pub(super) async fn cut_again(self) -> WorldResult {
        let (pods, links) = ((self.pods)(), self.faults.lock().cut_links());
        let has_pod =
            |(from, to): &(IpAddr, IpAddr)| pods.iter().any(|it| [*from, *to].contains(&it.1));
        for link in links.into_iter().filter(has_pod) {
            self.run_for_link(HostFaultCommand::Cut, link, &pods).await?;
        }
        Ok(())
    }

    async fn cut_new_links(self) -> WorldResult {
        let pods = (self.pods)();
        let addresses: Vec<_> = pods.iter().map(|(pod, ip)| (pod.name_any(), *ip)).collect();
        let mut changes = self.faults.lock().update(&addresses);
        let can_uncut = self.commands.check_command_is_defined(HostFaultCommand::Uncut).is_ok();
        let is_last = self.faults.lock().cut_links().is_empty();
        // Another pod may get the address of a deleted one, so its links are healed too.
        if changes.iter().any(|it| !it.new.is_cut) && (is_last || !can_uncut) {
            self.commands.run(HostFaultCommand::Heal, &self.env).await?;
            self.faults.lock().record_that_all_links_opened(&changes, &addresses);
            changes = self.faults.lock().update(&addresses);
        }
        for link in changes {
            let command =
                if link.new.is_cut { HostFaultCommand::Cut } else { HostFaultCommand::Uncut };
            self.run_for_link(command, (link.from, link.to), &pods).await?;
        }
        Ok(())
    }

    async fn run_for_link(
        &self,
        command: HostFaultCommand,
        (from, to): (IpAddr, IpAddr),
        pods: &[(Arc<Pod>, IpAddr)],
    ) -> WorldResult {
        let node_of = |address| {
            pods.iter().find(|(_, ip)| *ip == address)?.0.spec.as_ref()?.node_name.clone()
        };
        let mut env = self.env.clone();
        env.extend([("FROM_IP", from.to_string()), ("TO_IP", to.to_string())]);
        env.extend(node_of(to).or_else(|| node_of(from)).map(|it| ("NODE", it)));
        self.commands.run(command, &env).await
    }
}

#[cfg(test)]
mod tests {
    use chaos::{targeting::FaultVictim, world::FaultState};
    use serde_json::json;

    use super::*;

    /// Cuts the traffic to the pods `a` and `b`, ends the second fault, and then repeats the cuts. Returns the commands
    /// that ran for the last two steps, and the state of the first fault.
    async fn end_an_overlapping_partition(commands: &[&str]) -> (String, FaultState) {
        let log = tempfile::NamedTempFile::new().expect("a file");
        let line = |it| format!("{it}: echo {it} $FROM_IP $TO_IP >>{}\n", log.path().display());
        let pod = |name, last| {
            let pod = serde_json::from_value(json!({"metadata": {"name": name}})).expect("a pod");
            (Arc::new(pod), IpAddr::from([10, 0, 0, last]))
        };
        let partitions = Partitions {
            faults: Arc::default(),
            commands: serde_saphyr::from_str(&commands.iter().map(line).collect::<String>())
                .expect("commands"),
            pods: Arc::new(move || vec![pod("a", 1), pod("b", 2)]),
            env: CommandEnv::new(),
        };
        let [long, short] = ["a", "b"].map(|pod| {
            let victim = FaultVictim { pod: pod.to_owned(), ..FaultVictim::default() };
            let effect = NetworkFault::Lost { to: true, from: false };
            partitions.faults.lock().add(&victim, effect, Vec::new())
        });
        partitions.clone().cut_new_links().await.expect("cut");
        std::fs::write(log.path(), "").expect("emptied");
        partitions.clone().end(short).await.expect("ended");
        partitions.clone().cut_again().await.expect("cut again");
        let state = partitions.faults.lock().state_of_fault(long);
        (std::fs::read_to_string(log.path()).expect("the log"), state)
    }

    #[tokio::test]
    async fn a_partition_outlasts_an_overlapping_one_and_a_node_restart() {
        let (ran, state) = end_an_overlapping_partition(&["cut", "uncut", "heal"]).await;
        assert_eq!(ran, "uncut 10.0.0.1 10.0.0.2\ncut 10.0.0.2 10.0.0.1\n");
        assert_eq!(state, FaultState::InEffect);
    }

    #[tokio::test]
    async fn without_uncut_a_partition_that_opened_has_ended_early() {
        let (ran, state) = end_an_overlapping_partition(&["cut", "heal"]).await;
        assert!(ran.starts_with("heal\ncut 10.0.0.2 10.0.0.1\n"), "{ran}");
        assert_eq!(state, FaultState::EndedEarly);
    }
}

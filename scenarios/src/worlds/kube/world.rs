//! The [`World`] implementation for a real Kubernetes cluster. Most faults run commands that the host provides.
//!
//! Invariants: a fault starts only if the command that undoes it is available. Operator calls are counted only if the
//! operator runs in this process.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use chaos::Violation;
use etcd_client::Client;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{Api, api::DeleteParams};
use operator::tls::TlsClient;
use parking_lot::Mutex;
use simulator::{clock::Clock, kubernetes::kubelet::Power, net::BoxFuture};
use tokio::task::JoinSet;

use super::told::{about, this_machine};
use crate::{
    adapter::Adapter,
    kubectl::{chain, failed},
    kubernetes::{
        commands::{Commands, Offer, Told},
        operator::Operator,
        reach::Reach,
        sampler::Sampler,
    },
    world::{Calls, Done, OperatorWire, Packets, Strike, World, WorldFailed, lacks},
};

/// How long requests to the API server may keep failing before an observation fails.
const PATIENCE: Duration = Duration::from_secs(120);

/// A real Kubernetes cluster, with this machine as the user's.
pub(super) struct KubeWorld {
    pub(super) kube: kube::Client,
    pub(super) namespace: String,
    pub(super) commands: Commands,
    pub(super) reach: Arc<Reach>,
    pub(super) operator: Arc<Operator>,
    /// Intercepts the operator's calls, if it runs in this process.
    pub(super) wire: Arc<OperatorWire>,
    pub(super) adapter: Option<Arc<Adapter>>,
    pub(super) sampler: Sampler,
    pub(super) clock: Clock,
    /// The user's background tasks, which are aborted when the run ends.
    pub(super) tasks: Mutex<JoinSet<()>>,
    /// Whether a signal has asked the run to stop.
    pub(super) interrupted: Arc<AtomicBool>,
}

impl KubeWorld {
    /// Runs the `begin` command, after registering `end` as its undo step.
    async fn lasting(&self, it: &Strike, (begin, end): (Offer, Offer), told: Told) -> Done {
        self.commands.need(begin)?;
        self.will_run(it, end, told.clone())?;
        self.commands.run(begin, &told).await
    }

    fn will_run(&self, it: &Strike, end: Offer, told: Told) -> Done {
        self.commands.need(end)?;
        let commands = Arc::new(self.commands.clone());
        it.ends_with(move || {
            let (commands, told) = (Arc::clone(&commands), told.clone());
            async move { commands.run(end, &told).await }
        });
        Ok(())
    }

    /// Returns the command variables, including those of the fault's target pod.
    async fn told_of(&self, it: &Strike) -> Result<Told, WorldFailed> {
        let pods: Api<Pod> = Api::namespaced(self.kube.clone(), &self.namespace);
        let pod = pods.get(&it.victim.pod).await;
        let pod = pod.map_err(|error| failed(&format!("read pod {}", it.victim.pod), error))?;
        let mut told = self.told();
        told.extend(about(&pod));
        Ok(told)
    }

    /// Returns the variables that every host command receives.
    fn told(&self) -> Told {
        let mut told =
            vec![("NAMESPACE", self.namespace.clone()), ("NODES", self.reach.nodes().join(" "))];
        told.extend(self.reach.control_plane().map(|node| ("CONTROL_PLANE", node)));
        told
    }

    /// Returns the addresses that a partitioned member cannot reach: the other pods in the namespace, the operator and
    /// this machine.
    fn others(&self, own: IpAddr) -> Vec<IpAddr> {
        let addresses = self.reach.addresses();
        let mut others: Vec<IpAddr> = addresses.iter().map(|(_, address)| *address).collect();
        others.extend(self.operator.addresses());
        others.extend(this_machine(own));
        others.retain(|other| *other != own);
        others.sort_unstable();
        others.dedup();
        others
    }
}

#[async_trait]
impl World for KubeWorld {
    fn name(&self) -> &'static str {
        "kube"
    }

    fn adapter(&self) -> Option<&Adapter> {
        self.adapter.as_deref()
    }

    fn clock(&self) -> Clock {
        self.clock
    }

    fn kube(&self) -> kube::Client {
        self.kube.clone()
    }

    fn dial(
        &self,
        host: &str,
        port: u16,
        tls: Option<&TlsClient>,
    ) -> BoxFuture<Result<Client, String>> {
        let (reach, host, tls) = (Arc::clone(&self.reach), host.to_owned(), tls.cloned());
        Box::pin(async move {
            let dialled = reach.dial(&host, port, tls.as_ref()).await;
            dialled.map_err(|error| chain(&error))
        })
    }

    fn spawn(&self, task: BoxFuture<()>) {
        self.tasks.lock().spawn(task);
    }

    fn patience(&self) -> Duration {
        PATIENCE
    }

    fn calls(&self) -> Option<Calls> {
        self.operator.calls()
    }

    fn crashed(&self) -> Option<String> {
        if self.interrupted.load(Ordering::Relaxed) {
            return Some("the run was interrupted".to_owned());
        }
        self.operator.crashed()
    }

    fn lacks_its_operator(&self) -> bool {
        self.operator.is_dead()
    }

    fn noticed(&self) -> Vec<Violation> {
        self.sampler.found().violations
    }

    fn wire(&self) -> Result<&Arc<OperatorWire>, WorldFailed> {
        let is_seen = self.operator.is_in_process();
        is_seen
            .then_some(&self.wire)
            .ok_or_else(|| lacks(" (supported with --operator in-process)"))
    }

    async fn kill_operator(&self) -> Done {
        self.operator.kill_once().await
    }

    async fn stop_operator(&self, it: &Strike) -> Done {
        let operator = Arc::clone(&self.operator);
        it.ends_with(move || {
            let operator = Arc::clone(&operator);
            async move { operator.start().await }
        });
        self.operator.stop().await
    }

    async fn pause_operator(&self, it: &Strike) -> Done {
        let operator = Arc::clone(&self.operator);
        it.ends_with(move || {
            let operator = Arc::clone(&operator);
            async move { operator.pause(false).await }
        });
        self.operator.pause(true).await
    }

    async fn stop_api_server(&self, it: &Strike) -> Done {
        self.lasting(it, (Offer::ApiKill, Offer::ApiStart), self.told()).await
    }

    async fn freeze_api_server(&self, it: &Strike) -> Done {
        self.lasting(it, (Offer::ApiFreeze, Offer::ApiThaw), self.told()).await
    }

    async fn kill(&self, it: &Strike) -> Done {
        self.commands.need(Offer::Kill)?;
        self.commands.run(Offer::Kill, &self.told_of(it).await?).await
    }

    async fn freeze(&self, it: &Strike) -> Done {
        self.lasting(it, (Offer::Pause, Offer::Resume), self.told_of(it).await?).await
    }

    /// Partitions the member. Its own node still reaches it, so probes keep passing, as when an overlay network fails.
    async fn disturb(&self, it: &Strike, packets: Packets) -> Done {
        let Packets::Lost { to, from } = packets else {
            return Err(lacks(""));
        };
        self.commands.need(Offer::Cut)?;
        let addresses = self.reach.addresses();
        let own = addresses.iter().find(|(uid, _)| *uid == it.victim.uid);
        let own = own.map(|(_, address)| *address).ok_or_else(|| {
            WorldFailed::Etcd(format!(
                "cannot partition pod {}: it has no IP address",
                it.victim.pod
            ))
        })?;
        self.will_run(it, Offer::Heal, self.told())?;
        for other in self.others(own) {
            let is_at_it = |uid: &str| addresses.iter().any(|it| it.0 == uid && it.1 == other);
            if it.victim.peer.as_ref().is_some_and(|peer| !is_at_it(&peer.uid)) {
                continue;
            }
            for (_, from, to) in
                [(to, other, own), (from, own, other)].into_iter().filter(|(wanted, ..)| *wanted)
            {
                let mut told = self.told();
                told.extend([("FROM_IP", from.to_string()), ("TO_IP", to.to_string())]);
                self.commands.run(Offer::Cut, &told).await?;
            }
        }
        Ok(())
    }

    async fn power(&self, it: &Strike, power: Power) -> Done {
        let offers = match power {
            Power::Off => (Offer::NodeOff, Offer::NodeOn),
            Power::KubeletDown => (Offer::KubeletDown, Offer::KubeletUp),
            Power::OldFiles | Power::On => return Err(lacks("")),
        };
        self.lasting(it, offers, self.told_of(it).await?).await
    }

    /// Powers off a node and deletes its Node object. The machine is powered on again at the end of the run, and its
    /// kubelet re-registers it.
    async fn remove_node(&self, it: &Strike) -> Done {
        self.power(it, Power::Off).await?;
        let nodes: Api<Node> = Api::all(self.kube.clone());
        let deleted = nodes.delete(&it.victim.node, &DeleteParams::default()).await;
        let doing = format!("delete node {}", it.victim.node);
        deleted.map(drop).map_err(|error| failed(&doing, error))
    }
}

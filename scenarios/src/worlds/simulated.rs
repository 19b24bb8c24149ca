//! Implements [`World`] on the simulated Kubernetes, for the `sim`, `serve` and `process` worlds. It works in both
//! virtual and real time.
//!
//! Invariants: the user and the operator run on separate hosts, and only the operator's calls are counted. A killed
//! operator restarts automatically. Ending a fault restores the previous state.

use std::{io::ErrorKind, sync::Arc, time::Duration};

use async_trait::async_trait;
use chaos::{Violation, destructive_call::DestructiveCall, fault::Damage};
use etcd_client::Client;
use operator::tls::TlsClient;
use parking_lot::Mutex;
use simulator::{
    clock::Clock,
    determinism::Seed,
    etcd::Glance,
    kubernetes::kubelet::Power,
    net::{BoxFuture, Death, HostId},
    world::{Counter, Wire, World as Kubernetes},
};
use tokio::{task::JoinSet, time::sleep};

use super::simulated_pods::Pods;
use crate::{
    adapter::Adapter,
    overheard,
    planted::Planted,
    run::{Ran, Request, Tell},
    runner,
    scenario::{Action, Instruction, Scenario},
    user::User,
    witness::Witness,
    world::{
        Calls, CannotBegin, Done, NAMESPACE, OperatorWire, Packets, Program, SimPods, Strike,
        UnderTest, World, WorldFailed,
    },
};

/// The delay between attempts to bind the API server's port after its process was killed.
const PORT_IS_FREED: Duration = Duration::from_millis(1);

/// The result of installing an operator's CRDs and starting it behind a call interceptor.
pub(super) type Started = Result<Arc<dyn UnderTest>, CannotBegin>;

/// Starts the operator and the simulated user, then runs the scenario. The caller sets `trace_hash`, which is only
/// meaningful in a deterministic world.
///
/// # Errors
///
/// Fails if the operator or the user cannot start.
pub async fn run(
    world: &Kubernetes,
    pods: Pods,
    start: impl AsyncFnOnce(Arc<dyn Wire>) -> Started,
    request: &Request,
    tell: Tell<'_>,
) -> Result<Ran, CannotBegin> {
    // Dropping the `JoinSet` aborts its tasks at the end of the run.
    let mut tasks = JoinSet::new();
    if let Some(pods) = pods.simulated().filter(|_| rolls_back_a_volume(&request.scenario)) {
        tasks.spawn(pods.take_volume_snapshots());
    }
    let simulated = Simulated::move_in(world.clone(), pods, start, request).await?;
    let user = User::new(Arc::new(simulated), NAMESPACE).await;
    let user = user.map_err(|failed| CannotBegin(failed.to_string()))?;
    let outcome = runner::run_as(&user, request, tell).await;
    let trace = if request.keep_trace { trace(world) } else { Vec::new() };
    Ok(Ran { outcome, trace_hash: None, trace, effort: None })
}

fn rolls_back_a_volume(scenario: &Scenario) -> bool {
    scenario.steps.iter().flat_map(|step| &step.instructions).any(|instruction| {
        matches!(instruction, Instruction::Do(Action::Strike(strike))
            if strike.fault.row().damage == Some(Damage::Rollback))
    })
}

fn trace(world: &Kubernetes) -> Vec<String> {
    let lines = world.trace().since(0);
    let texts = lines.iter().map(|line| {
        format!("{} {:>12.6} {} {}", line.ordinal, line.at.as_secs_f64(), line.who, line.what)
    });
    texts.collect()
}

/// A simulated Kubernetes with a running operator and a host for the simulated user.
struct Simulated {
    kubernetes: Kubernetes,
    seed: Seed,
    host: HostId,
    kube: kube::Client,
    /// Counts the user's calls, to keep them out of the operator's count. Never read.
    counter: Counter,
    operator: Arc<dyn UnderTest>,
    adapter: Option<Arc<Adapter>>,
    wire: Arc<OperatorWire>,
    pods: Pods,
    witness: Arc<Witness>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// Whether the API server is paused.
    api_frozen: bool,
    /// The active node faults, as pairs of node name and power state.
    nodes: Vec<(String, Power)>,
}

impl Simulated {
    /// Starts the operator and creates a host and a Kubernetes client for the user.
    async fn move_in(
        kubernetes: Kubernetes,
        pods: Pods,
        start: impl AsyncFnOnce(Arc<dyn Wire>) -> Started,
        request: &Request,
    ) -> Result<Self, CannotBegin> {
        let cannot = |doing: &str, why: &dyn std::fmt::Display| {
            CannotBegin(format!("failed to {doing}: {why}"))
        };
        kubernetes.with_api(|api| api.set_installed(request.scenario.surroundings.installed));
        let wire = Arc::new(OperatorWire::default());
        let under: Arc<dyn Wire> = match request.planted {
            Some(plant) => Arc::new(Planted::on(wire.clone(), plant)),
            None => wire.clone(),
        };
        let inside = pods.simulated().map(|pods| pods.runtime.clone());
        let witness = Arc::new(
            Witness::on(under, kubernetes.clone(), inside).through(request.adapter.clone()),
        );
        let operator = start(witness.clone()).await?;
        let host = kubernetes
            .net()
            .add_host("user")
            .map_err(|error| cannot("create the user's host", &error))?;
        let counter = Counter::default();
        let kube = kubernetes
            .private_kube_client(host, "user", &counter)
            .await
            .map_err(|error| cannot("create the user's Kubernetes client", &error))?;
        let (state, adapter) = (Arc::default(), request.adapter.clone());
        let seed = Seed(request.seed);
        Ok(Self {
            kubernetes,
            seed,
            host,
            kube,
            counter,
            operator,
            adapter,
            wire,
            pods,
            witness,
            state,
        })
    }
}

#[async_trait]
impl World for Simulated {
    fn name(&self) -> &'static str {
        match (self.pods.simulated(), self.program()) {
            (Some(_), None) => "sim",
            (Some(_), Some(_)) => "serve",
            (None, _) => "process",
        }
    }

    fn clock(&self) -> Clock {
        *self.kubernetes.clock()
    }

    fn seed(&self) -> Seed {
        self.seed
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
        let (kubernetes, from) = (self.kubernetes.clone(), self.host);
        let (counter, host, tls) = (self.counter.clone(), host.to_owned(), tls.cloned());
        Box::pin(async move {
            let dialled = kubernetes.dial_etcd_over(from, &host, port, &counter, tls.as_ref());
            dialled.await.map_err(|error| error.to_string())
        })
    }

    fn spawn(&self, task: BoxFuture<()>) {
        self.kubernetes.net().spawn(self.host, task);
    }

    fn kubernetes(&self) -> Option<&Kubernetes> {
        Some(&self.kubernetes)
    }

    fn pods(&self) -> Option<&SimPods> {
        self.pods.simulated()
    }

    fn glances(&self, pods: &[&str]) -> Option<Vec<Option<Glance>>> {
        let inside = self.pods.simulated()?;
        let see = |uid: &&str| {
            let (host, glance) = inside.runtime.glance(uid)?;
            inside.net.answers(self.host, host).then_some(glance)
        };
        Some(pods.iter().map(see).collect())
    }

    fn calls(&self) -> Option<Calls> {
        Some(self.operator.counter().into())
    }

    fn crashed(&self) -> Option<String> {
        self.operator.crashed()
    }

    fn adapter(&self) -> Option<&Adapter> {
        self.adapter.as_deref()
    }

    fn program(&self) -> Option<&dyn Program> {
        self.operator.program()
    }

    fn lacks_its_operator(&self) -> bool {
        self.operator.is_dead()
    }

    fn destructive_calls(&self) -> Vec<DestructiveCall> {
        self.witness.take()
    }

    fn noticed(&self) -> Vec<Violation> {
        let bugs = overheard::heard().into_iter().map(|evidence| Violation {
            invariant: overheard::LOGS_NO_ERROR,
            at: self.kubernetes.clock().elapsed(),
            evidence,
        });
        bugs.collect()
    }

    fn wire(&self) -> Result<&Arc<OperatorWire>, WorldFailed> {
        Ok(&self.wire)
    }

    async fn kill_operator(&self) -> Done {
        self.operator.kill();
        Ok(())
    }

    async fn stop_operator(&self, it: &Strike) -> Done {
        let operator = Arc::clone(&self.operator);
        operator.keep_away(true);
        it.ends_by(move || operator.keep_away(false));
        self.kill_operator().await
    }

    async fn pause_operator(&self, it: &Strike) -> Done {
        let operator = Arc::clone(&self.operator);
        operator.pause(true);
        it.ends_by(move || operator.pause(false));
        Ok(())
    }

    async fn stop_api_server(&self, it: &Strike) -> Done {
        let (kubernetes, state) = (self.kubernetes.clone(), Arc::clone(&self.state));
        kubernetes.net().kill(kubernetes.api_host(), Death::Process);
        it.ends_with(move || start_api_server(kubernetes.clone(), Arc::clone(&state)));
        Ok(())
    }

    async fn freeze_api_server(&self, it: &Strike) -> Done {
        let (kubernetes, state) = (self.kubernetes.clone(), Arc::clone(&self.state));
        state.lock().api_frozen = true;
        kubernetes.net().pause(kubernetes.api_host());
        kubernetes.set_control_plane_frozen(true);
        it.ends_by(move || {
            state.lock().api_frozen = false;
            kubernetes.net().resume(kubernetes.api_host());
            kubernetes.set_control_plane_frozen(false);
        });
        Ok(())
    }

    async fn kill(&self, it: &Strike) -> Done {
        self.pods.kill(it)
    }

    async fn freeze(&self, it: &Strike) -> Done {
        self.pods.freeze(it)
    }

    async fn disturb(&self, it: &Strike, packets: Packets) -> Done {
        let mut hosts = self.operator.hosts();
        hosts.push(self.host);
        self.pods.disturb(it, packets, &hosts)
    }

    async fn power(&self, it: &Strike, power: Power) -> Done {
        let (kubernetes, state) = (self.kubernetes.clone(), Arc::clone(&self.state));
        let one = (it.victim.node.clone(), power);
        state.lock().nodes.push(one.clone());
        kubernetes.set_power(&one.0, worst(&state, &one.0));
        it.ends_by(move || {
            let mut nodes = state.lock();
            if let Some(over) = nodes.nodes.iter().position(|it| *it == one) {
                nodes.nodes.swap_remove(over);
            }
            drop(nodes);
            kubernetes.set_power(&one.0, worst(&state, &one.0));
        });
        Ok(())
    }

    async fn remove_node(&self, it: &Strike) -> Done {
        self.kubernetes.remove_node(&it.victim.node);
        Ok(())
    }
}

/// Returns the most severe power state among the active faults on `node`.
fn worst(state: &Mutex<State>, node: &str) -> Power {
    let state = state.lock();
    let lasts = |power: &Power| state.nodes.iter().any(|it| it.0 == node && it.1 == *power);
    let worst = [Power::Off, Power::KubeletDown, Power::OldFiles].into_iter().find(lasts);
    worst.unwrap_or(Power::On)
}

async fn start_api_server(kubernetes: Kubernetes, state: Arc<Mutex<State>>) -> Done {
    let (net, host) = (kubernetes.net(), kubernetes.api_host());
    // A paused host cannot bind a port.
    net.resume(host);
    // The killed process may not have released the port yet.
    let mut started = kubernetes.start_api_server().await;
    for _ in 0..100 {
        if !matches!(&started, Err(error) if error.kind() == ErrorKind::AddrInUse) {
            break;
        }
        sleep(PORT_IS_FREED).await;
        started = kubernetes.start_api_server().await;
    }
    started.map_err(|error| WorldFailed::Host {
        doing: "the API server again".to_owned(),
        why: error.to_string(),
    })?;
    if state.lock().api_frozen {
        net.pause(host);
    }
    Ok(())
}

//! Runs a scenario's actions and faults on simulated Kubernetes, by implementing [`World`].
//!
//! This code must work both in virtual time (`--world sim` and `--world serve`) and in real time (`--world process`).
//!
//! Invariants:
//! - The operator and the test's clients run on separate simulated hosts.
//! - API call counts include only the operator's calls.
//! - A killed operator restarts automatically.
//! - Ending a fault undoes its changes, except those that another active fault needs.

use std::{collections::BTreeMap, io::ErrorKind, sync::Arc, time::Duration};

use async_trait::async_trait;
use chaos::{
    Violation,
    adapter::Adapter,
    destructive_call::DestructiveCall,
    mutants::PlantedBugInterceptor,
    recorder::CallRecorder,
    targeting::FaultDamageKind,
    world::{
        ActiveFault, ApiAndEtcdCallCounts, ExternalOperatorProcess, NAMESPACE, NetworkFault,
        OperatorInterceptor, OperatorUnderTest, PodAccess, SharedEffect, SharedEffects, SimPods,
        World, WorldOperationError, WorldResult, WorldSetupError,
    },
};
use etcd_client::Client;
use operator::tls::TlsClient;
use parking_lot::Mutex;
use simulator::{
    clock::Clock,
    determinism::Seed,
    etcd::StatusSnapshot,
    kubernetes::kubelet::NodePowerState,
    net::{BoxFuture, HostId, HostKillMode},
    world::{CallCounter, OutgoingCallInterceptor, World as Kubernetes},
};
use tokio::{task::JoinSet, time::sleep};

use super::{
    node_power::NodeFaults, simulated_pods::PodBackend, trace::DetailedTrace, world_setup_error,
};
use crate::{
    client::User,
    report::{
        log_capture,
        run::{EventSink, RunOutcomeWithTrace, RunRequest},
    },
    runner,
};

/// The delay between attempts to bind the API server's port after its process was killed.
const PORT_BIND_RETRY_DELAY: Duration = Duration::from_millis(1);

pub(super) type OperatorStartResult = Result<Arc<dyn OperatorUnderTest>, WorldSetupError>;

/// Starts the operator and the test's clients, then runs the scenario.
///
/// The result has no `trace_hash`. For a deterministic run, the caller fills it in.
///
/// # Errors
///
/// Fails if the operator or the clients cannot start.
pub(crate) async fn run(
    world: &Kubernetes,
    pods: PodBackend,
    start_operator: impl AsyncFnOnce(Arc<dyn OutgoingCallInterceptor>) -> OperatorStartResult,
    request: &RunRequest,
    events: EventSink<'_>,
) -> Result<RunOutcomeWithTrace, WorldSetupError> {
    // Dropping the `JoinSet` aborts its tasks at the end of the run.
    let mut tasks = JoinSet::new();
    let has_rollback = request.scenario.has_fault_with_damage(FaultDamageKind::Rollback);
    if has_rollback {
        tasks.spawn(pods.access().take_volume_snapshots());
    }
    if let Some(time) = request.scenario.surroundings.environment.snapshot_transfer {
        pods.access().store.set_snapshot_transfer_duration(time.duration());
    }
    if let Some(placing) = super::first_nodes::place_members(world, &request.scenario) {
        tasks.spawn(placing);
    }
    let (trace, _log) = request.keep_trace.then(|| DetailedTrace::start(world)).unzip();
    let start_operator = async |interceptor: Arc<dyn OutgoingCallInterceptor>| {
        let traced = trace.as_ref().map(|it| it.intercept(Arc::clone(&interceptor)));
        start_operator(traced.unwrap_or(interceptor)).await
    };
    let simulated = SimulatedWorld::start(world.clone(), pods, start_operator, request).await?;
    let recorder = Arc::clone(&simulated.recorder);
    let user = User::new(Arc::new(simulated), NAMESPACE).await;
    let user = user.map_err(|failed| WorldSetupError(failed.to_string()))?;
    let mut emit = |event| {
        trace.iter().for_each(|it| it.record_event(&event));
        events(event);
    };
    let mut outcome = runner::run_requested_scenario(&user, request, &mut emit).await;
    outcome.etcd_errors = recorder.etcd_errors();
    let trace = trace.as_ref().map(DetailedTrace::to_lines).unwrap_or_default();
    Ok(RunOutcomeWithTrace { outcome, trace_hash: None, trace, effort: None })
}

/// The environment of one scenario run: simulated Kubernetes, the operator under test, and the test's own API client.
struct SimulatedWorld {
    kubernetes: Kubernetes,
    seed: Seed,
    host: HostId,
    kube: kube::Client,
    /// Receives the counts of the test's own calls, which keeps those calls out of the operator's counter. Nothing
    /// reads these counts.
    counter: CallCounter,
    operator: Arc<dyn OperatorUnderTest>,
    adapter: Option<Arc<Adapter>>,
    interceptor: Arc<OperatorInterceptor>,
    pods: PodBackend,
    recorder: Arc<CallRecorder>,
    nodes: NodeFaults,
    /// How often faults have killed the operator on each host.
    operator_kills: Arc<Mutex<BTreeMap<HostId, u64>>>,
}

impl SimulatedWorld {
    async fn start(
        kubernetes: Kubernetes,
        pods: PodBackend,
        start_operator: impl AsyncFnOnce(Arc<dyn OutgoingCallInterceptor>) -> OperatorStartResult,
        request: &RunRequest,
    ) -> Result<Self, WorldSetupError> {
        let setup = &request.scenario.surroundings;
        super::environment::configure_kubernetes(&kubernetes, setup);
        let interceptor = Arc::new(OperatorInterceptor::default());
        let inner: Arc<dyn OutgoingCallInterceptor> = match request.planted {
            Some(bug) => Arc::new(PlantedBugInterceptor::new(interceptor.clone(), bug)),
            None => interceptor.clone(),
        };
        let recorder = CallRecorder::new(inner, kubernetes.clone(), None)
            .with_containers(Arc::clone(&pods.access().containers));
        let recorder = Arc::new(recorder.with_operator_adapter(request.adapter.clone()));
        let operator = start_operator(recorder.clone()).await?;
        let host = kubernetes.net().add_host("user");
        let host = host.map_err(|error| {
            world_setup_error("create the simulated host for the test clients", error)
        })?;
        let counter = CallCounter::default();
        let kube = kubernetes.start_extra_api_server_and_connect(host, "user", &counter).await;
        let kube =
            kube.map_err(|error| world_setup_error("create the test's Kubernetes client", error))?;
        super::environment::replace_default_objects(&kubernetes, setup).await;
        if let Some(add_node) = super::environment::delay_late_node(&kubernetes, &setup.environment)
        {
            tokio::spawn(add_node);
        }
        Ok(Self {
            nodes: NodeFaults::new(kubernetes.clone()),
            kubernetes,
            seed: Seed(request.seed),
            host,
            kube,
            counter,
            operator,
            adapter: request.adapter.clone(),
            interceptor,
            pods,
            recorder,
            operator_kills: Arc::default(),
        })
    }

    fn count_operator_kill(&self, host: HostId) {
        *self.operator_kills.lock().entry(host).or_default() += 1;
    }
}

#[async_trait]
impl World for SimulatedWorld {
    fn name(&self) -> &'static str {
        match (self.pods.simulated_pods(), self.program()) {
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
            let dialled = kubernetes.dial_etcd_with_tls(from, &host, port, &counter, tls.as_ref());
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
        self.pods.simulated_pods()
    }

    fn pod_access(&self) -> Option<&PodAccess> {
        Some(self.pods.access())
    }

    /// Saved reports hold trace hashes, which `scenarios replay` compares. So a reworded fault keeps its text.
    fn fault_syntax_in_trace(&self, syntax: &'static str) -> &'static str {
        crate::scenario::aliases::original_pattern(syntax)
    }

    fn direct_member_statuses(&self, pods: &[&str]) -> Option<Vec<Option<StatusSnapshot>>> {
        let simulated = self.pods.simulated_pods()?;
        let see = |uid: &&str| {
            let (host, status) = simulated.runtime.member_status(uid)?;
            simulated.net.is_reachable(self.host, host).then_some(status)
        };
        Some(pods.iter().map(see).collect())
    }

    fn calls(&self) -> Option<ApiAndEtcdCallCounts> {
        let calls = ApiAndEtcdCallCounts::from(self.operator.counter());
        Some(self.interceptor.without_calls_for_other_tenant(&calls))
    }

    fn operator_crash_reason(&self) -> Option<String> {
        self.operator.crashed()
    }

    fn adapter(&self) -> Option<&Adapter> {
        self.adapter.as_deref()
    }

    fn program(&self) -> Option<&dyn ExternalOperatorProcess> {
        self.operator.program()
    }

    fn is_operator_down(&self) -> bool {
        self.operator.is_dead()
    }

    fn destructive_calls(&self) -> Vec<DestructiveCall> {
        self.recorder.take_recorded_calls()
    }

    fn latest_operator_changes(&self) -> Vec<(Duration, String)> {
        self.recorder.latest_changes()
    }

    fn take_operator_write_order(&self) -> Vec<String> {
        self.recorder.take_write_order()
    }

    fn detected_violations(&self) -> Vec<Violation> {
        let bugs = log_capture::captured_errors().into_iter().map(|evidence| Violation {
            invariant: log_capture::NO_ERROR_LOGGED_INVARIANT,
            at: self.kubernetes.clock().elapsed(),
            evidence,
        });
        bugs.collect()
    }

    fn operator_interceptor(&self) -> Result<&Arc<OperatorInterceptor>, WorldOperationError> {
        Ok(&self.interceptor)
    }

    async fn kill_operator(&self) -> WorldResult {
        self.count_operator_kill(self.operator.host());
        self.operator.kill();
        Ok(())
    }

    async fn stop_operator(&self, it: &ActiveFault) -> WorldResult {
        let operator = Arc::clone(&self.operator);
        operator.replica_hosts().into_iter().for_each(|host| self.count_operator_kill(host));
        operator.keep_away(true);
        it.hold(SharedEffect::OperatorStopped, move || operator.keep_away(false));
        self.kill_operator().await
    }

    async fn pause_operator(&self, it: &ActiveFault) -> WorldResult {
        let operator = Arc::clone(&self.operator);
        let (kills, host) = (Arc::clone(&self.operator_kills), operator.host());
        let kills_before = kills.lock().get(&host).copied();
        it.ends_early_if(move || kills.lock().get(&host).copied() != kills_before);
        operator.pause(true);
        it.hold(SharedEffect::OperatorPaused, move || operator.pause(false));
        Ok(())
    }

    async fn stop_api_server(&self, it: &ActiveFault) -> WorldResult {
        let (kubernetes, effects) = (self.kubernetes.clone(), it.effects.clone());
        kubernetes.net().kill(kubernetes.api_server_host(), HostKillMode::Process);
        it.hold_with_async_undo(SharedEffect::ApiServerStopped, move || {
            start_api_server(kubernetes.clone(), effects.clone())
        });
        Ok(())
    }

    async fn freeze_api_server(&self, it: &ActiveFault) -> WorldResult {
        let kubernetes = self.kubernetes.clone();
        kubernetes.net().pause(kubernetes.api_server_host());
        kubernetes.set_control_plane_frozen(true);
        it.hold(SharedEffect::ApiServerFrozen, move || {
            kubernetes.net().resume(kubernetes.api_server_host());
            kubernetes.set_control_plane_frozen(false);
        });
        Ok(())
    }

    async fn kill(&self, it: &ActiveFault) -> WorldResult {
        self.pods.kill(it);
        Ok(())
    }

    async fn freeze(&self, it: &ActiveFault) -> WorldResult {
        self.pods.freeze(it);
        Ok(())
    }

    async fn impair_network(&self, it: &ActiveFault, packets: NetworkFault) -> WorldResult {
        let mut hosts = self.operator.replica_hosts();
        hosts.push(self.host);
        self.pods.inject_network_fault(it, packets, hosts)
    }

    async fn power(&self, it: &ActiveFault, power: NodePowerState) -> WorldResult {
        self.nodes.inject(it, power);
        Ok(())
    }

    async fn remove_node(&self, it: &ActiveFault) -> WorldResult {
        self.kubernetes.remove_node(&it.victim.node);
        Ok(())
    }
}

async fn start_api_server(kubernetes: Kubernetes, effects: SharedEffects) -> WorldResult {
    let (net, host) = (kubernetes.net(), kubernetes.api_server_host());
    // A paused host cannot bind a port.
    net.resume(host);
    // The killed process may not have released the port yet.
    let mut started = kubernetes.start_api_server().await;
    for _ in 0..100 {
        if !matches!(&started, Err(error) if error.kind() == ErrorKind::AddrInUse) {
            break;
        }
        sleep(PORT_BIND_RETRY_DELAY).await;
        started = kubernetes.start_api_server().await;
    }
    started.map_err(|error| WorldOperationError::Host {
        doing: "the API server after a fault killed it".to_owned(),
        why: error.to_string(),
    })?;
    if effects.is_held(&SharedEffect::ApiServerFrozen) {
        net.pause(host);
    }
    Ok(())
}

//! Runs a scenario on a real Kubernetes cluster, from setup to teardown.
//!
//! Invariants: faults are undone and created objects are removed whether the run passes, fails, panics or is
//! interrupted.

use std::{
    panic::{AssertUnwindSafe, resume_unwind},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use chaos::world::{Ability, OperatorInterceptor, WorldSetupError};
use futures::FutureExt;
use jiff::Timestamp;
use parking_lot::Mutex;
use simulator::clock::Clock;
use tokio::{
    runtime::Builder,
    signal::unix::{Signal, SignalKind, signal},
    task::JoinSet,
    time::sleep,
};

use super::{
    KubeOptions,
    abilities::list_nodes,
    connection::KubeConnection,
    host_commands::ConfiguredHostShellCommands,
    namespace::ScenarioNamespace,
    operator::RunningOperator,
    pod_dialer::{PodAccessMode, PodDialer},
    s3,
    sampler::ClusterStatusSampler,
    world::{KubeFaults, KubeWorld},
};
use crate::{
    checks::invariants::ready_count_is_accurate::READY_COUNT_GRACE_PERIOD,
    client::{NAME_FRAGMENTS_OF_EXTRA_PVCS, User},
    report::{
        TimelineEntry, TimelineEntrySource, Verdict,
        run::{EventSink, RunEvent, RunOutcomeWithTrace, RunRequest},
    },
    runner,
    stop_signal::{StopSignal, received_stop_signal, record_stop_signal},
    worlds::{overload::CpuWaitMeter, world_setup_error},
};

/// How long a run may continue after SIGINT or SIGTERM. Without a limit, a frozen API server could block it forever.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Runs a scenario on a real Kubernetes cluster.
///
/// # Errors
///
/// Fails if no usable cluster is available.
pub(crate) fn run(
    options: &KubeOptions,
    commands: &ConfiguredHostShellCommands,
    request: &RunRequest,
    events: EventSink<'_>,
) -> Result<RunOutcomeWithTrace, WorldSetupError> {
    let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime =
        runtime.map_err(|error| world_setup_error("set up the test environment", error))?;
    let result = runtime.block_on(run_with_cleanup(options, commands, request, events));
    // Do not wait for watches that are stuck on an unresponsive API server.
    runtime.shutdown_background();
    result
}

async fn run_with_cleanup(
    options: &KubeOptions,
    commands: &ConfiguredHostShellCommands,
    request: &RunRequest,
    events: EventSink<'_>,
) -> Result<RunOutcomeWithTrace, WorldSetupError> {
    let scenario = &request.scenario;
    // Listen before creating anything, so that a signal during setup is not lost.
    let mut signals = SignalListener::listen()?;
    let connection = KubeConnection::open(options).await?;
    let (given, adapter) = (options.namespace.as_deref(), request.adapter.as_deref());
    let namespace = ScenarioNamespace::use_existing_or_create_temp(&connection.kube, given).await?;
    namespace.check_cluster_name_is_free(&scenario.cluster.name, adapter).await?;
    let set_up = tokio::select! {
        set_up = set_up_world(options, commands, &connection, &namespace, request) => set_up,
        () = signals.next() => Err(WorldSetupError("the run was interrupted".to_owned())),
    };
    let (mut outcome, unhealed) = match set_up {
        Ok((world, user)) => {
            let parts = (&*world, &user);
            let running =
                AssertUnwindSafe(run_scenario(&connection, &namespace, parts, events, request));
            let mut outcome = tokio::select! {
                outcome = running.catch_unwind() => outcome,
                () = wait_for_interrupt(&mut signals, &world.interrupted) => Ok(Ok(RunOutcomeWithTrace::from_crash("the run was interrupted".to_owned(), Duration::ZERO))),
            };
            if let Ok(Ok(RunOutcomeWithTrace { outcome, .. })) = &mut outcome {
                outcome.interrupted =
                    outcome.verdict == Verdict::Crash && world.interrupted.load(Ordering::Relaxed);
            }
            (outcome, user.heal_all_faults().await)
        }
        Err(error) => (Ok(Err(error)), Vec::new()),
    };
    for why in unhealed {
        eprintln!("{why}");
        // The next run would blame the operator for this fault.
        if let Ok(Ok(ran)) = &mut outcome
            && ran.outcome.verdict == Verdict::Pass
        {
            (ran.outcome.verdict, ran.outcome.reason) = (Verdict::Crash, Some(why));
        }
    }
    let passed = matches!(&outcome, Ok(Ok(result)) if result.outcome.verdict == Verdict::Pass);
    if options.keep && !passed {
        eprintln!("kept namespace {} for inspection", namespace.name);
    } else {
        let cleaned = tokio::select! {
            cleaned = namespace.delete_run_objects_with_timeout(&scenario.cluster.name, &NAME_FRAGMENTS_OF_EXTRA_PVCS, adapter) => cleaned,
            () = signals.second() => {
                let advice = namespace.manual_cleanup_advice(&scenario.cluster.name, adapter);
                Err(format!("cleanup was interrupted. {advice}"))
            }
        };
        if let Err(why) = cleaned {
            eprintln!("{why}");
        }
    }
    outcome.unwrap_or_else(|panic| resume_unwind(panic))
}

async fn set_up_world(
    options: &KubeOptions,
    commands: &ConfiguredHostShellCommands,
    connection: &KubeConnection,
    namespace: &ScenarioNamespace,
    RunRequest { scenario, adapter, .. }: &RunRequest,
) -> Result<(Arc<KubeWorld>, User), WorldSetupError> {
    #[expect(clippy::disallowed_methods, reason = "a real-time world starts at the current time")]
    let clock = Clock::starting_at(Timestamp::now());
    let (kube, namespace) = (connection.kube.clone(), namespace.name.as_str());
    let dialer = Arc::new(PodDialer::start(connection, namespace, options.reach));
    let interceptor = Arc::new(OperatorInterceptor::default());
    let (choice, calls) = (&options.operator, interceptor.clone());
    let foreign = adapter.as_deref();
    let operator =
        RunningOperator::find_or_start(choice, connection, namespace, &dialer, calls, foreign)
            .await?;
    let cluster = &scenario.cluster.name;
    let sampler =
        ClusterStatusSampler::start(kube.clone(), namespace, cluster, clock, adapter.clone());
    let (mut tasks, mut relocated_s3) = (JoinSet::new(), None);
    if scenario.needs().contains_key(&Ability::ServeS3)
        && let Some(address) = s3::address_in_kind_network(&list_nodes(&kube).await?)
    {
        let served = s3::serve(address, clock, &mut tasks).await;
        relocated_s3 = Some(served.map_err(|it| world_setup_error("serve the S3 bucket", it))?);
    }
    let world = Arc::new(KubeWorld {
        faults: KubeFaults::default(),
        relocated_s3,
        has_own_namespace: options.namespace.is_none(),
        sampler,
        adapter: adapter.clone(),
        kube,
        namespace: namespace.to_owned(),
        commands: commands.clone(),
        dialer,
        operator: Arc::new(operator),
        interceptor,
        clock,
        tasks: Mutex::new(tasks),
        interrupted: Arc::default(),
    });
    let user = User::new(world.clone(), namespace).await;
    let user = user.map_err(|failed| WorldSetupError(failed.to_string()))?;
    world.sampler.allow_for_faults(&user.faults);
    Ok((world, user.with_image(options.image.clone())))
}

async fn run_scenario(
    connection: &KubeConnection,
    namespace: &ScenarioNamespace,
    (world, user): (&KubeWorld, &User),
    events: EventSink<'_>,
    request: &RunRequest,
) -> Result<RunOutcomeWithTrace, WorldSetupError> {
    let log = |events: EventSink<'_>, what: String| {
        let at = world.clock.elapsed();
        events(RunEvent::Happened(TimelineEntry { at, what, kind: TimelineEntrySource::Other }));
    };
    let (server, operator) = (&connection.config.cluster_url, world.operator.describe());
    log(events, format!("using namespace {} on {server} to test {operator}", namespace.name));
    let meters = [CpuWaitMeter::of_this_thread(), CpuWaitMeter::of_host()];
    let mut outcome = runner::run_requested_scenario(user, request, events).await;
    for meter in meters {
        meter.discount_timing_failure(&mut outcome);
    }
    log(events, describe_status_polling(world));
    log(events, describe_pod_access(world));
    Ok(RunOutcomeWithTrace { outcome, trace_hash: None, trace: Vec::new(), effort: None })
}

/// Returns a timeline message about how often the EtcdCluster status was polled, and how accurate it was.
fn describe_status_polling(world: &KubeWorld) -> String {
    let found = world.sampler.results();
    format!(
        "checked status.readyReplicas (successful reads: {}, failed reads: {}). The status \
         reported more ready replicas than running pods for at most {} ms at a time (limit: {} \
         ms)",
        found.samples,
        found.unanswered,
        found.max_overcount.as_millis(),
        READY_COUNT_GRACE_PERIOD.as_millis(),
    )
}

/// Returns a timeline message that says whether connections to pods used port forwarding.
fn describe_pod_access(world: &KubeWorld) -> String {
    let mode = match world.dialer.access_mode() {
        Some(PodAccessMode::Direct) => "pods were reached directly by IP address",
        Some(PodAccessMode::Forward) => "pods were reached through kubectl port-forward",
        None => "no pod was reached",
    };
    format!("during this test, {mode}")
}

/// Waits for SIGINT or SIGTERM and sets `interrupted`. Then returns after `SHUTDOWN_GRACE_PERIOD`, or on a second
/// signal.
async fn wait_for_interrupt(signals: &mut SignalListener, interrupted: &AtomicBool) {
    signals.next().await;
    interrupted.store(true, Ordering::Relaxed);
    tokio::select! {
        () = sleep(SHUTDOWN_GRACE_PERIOD) => {}
        () = signals.next() => {}
    }
}

struct SignalListener {
    interrupt: Signal,
    terminate: Signal,
}

impl SignalListener {
    fn listen() -> Result<Self, WorldSetupError> {
        let listen = |kind| {
            signal(kind).map_err(|error| world_setup_error("install signal handlers", error))
        };
        Ok(Self {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
        })
    }

    /// Waits until the process has received a further signal after its first.
    async fn second(&mut self) {
        if received_stop_signal().is_none() {
            self.next().await;
        }
        self.next().await;
    }

    async fn next(&mut self) {
        record_stop_signal(tokio::select! {
            _ = self.interrupt.recv() => StopSignal::Interrupt,
            _ = self.terminate.recv() => StopSignal::Terminate,
        });
    }
}

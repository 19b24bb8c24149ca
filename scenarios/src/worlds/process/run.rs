//! The `process` world: a simulated Kubernetes that runs in real time, with real etcd processes in its pods.
//!
//! Invariants: the API server, the operator and the user each have their own IP address that pods can reach. The
//! operator's code runs unmodified.

use std::{io, sync::Arc};

use chaos::world::WorldSetupError;
use jiff::Timestamp;
use simulator::{
    clock::Clock,
    determinism::Seed,
    net::LoopbackNet,
    trace::Trace,
    world::{Platform, RuntimeContext, World, WorldOptions},
};

use super::{
    EtcdBinary, NamespaceSandbox, ProcessFaultInjector, ProcessRuntime, ips_for_in_process_hosts,
};
use crate::{
    report::run::{EventSink, RunOutcomeWithTrace, RunRequest},
    scenario::kubernetes_setup::SERVICE_MESH_SENTENCE,
    worlds::{
        environment::{reject_unsupported_settings, world_options},
        in_process_operator, simulated,
        simulated_pods::PodBackend,
        third_party::ThirdPartyOperator,
        world_setup_error,
    },
};

/// Runs a scenario in real time on real etcd processes.
pub fn run(
    sandbox: &NamespaceSandbox,
    etcd_binary: &EtcdBinary,
    third_party: Option<&ThirdPartyOperator>,
    request: &RunRequest,
    events: EventSink<'_>,
) -> Result<RunOutcomeWithTrace, WorldSetupError> {
    let surroundings = &request.scenario.surroundings;
    reject_unsupported_settings("process", &surroundings.environment, third_party.is_none())?;
    if surroundings.installed.mesh {
        let what = format!(
            "--world process does not support the scenario line `{SERVICE_MESH_SENTENCE}`. Remove \
             that line, or use --world sim"
        );
        return Err(WorldSetupError(what));
    }
    let failed = |error: io::Error| world_setup_error("set up the test environment", error);
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    runtime.block_on(async {
        let options = world_options(surroundings, Seed(request.seed));
        let (world, faults) = start_world(sandbox, etcd_binary, options).await.map_err(failed)?;
        let pods = PodBackend::Processes(faults);
        let start = async |interceptor| match third_party {
            Some(third_party) => third_party.start(&world, interceptor).await,
            None => in_process_operator::start_in_process_operator(&world, request, interceptor),
        };
        simulated::run(&world, pods, start, request, events).await
    })
}

const MAX_TRACE_LINES: usize = 1_000_000;

/// Starts a simulated Kubernetes cluster whose pods run `etcd_binary`. `sandbox` can hold only one cluster at a time.
async fn start_world(
    sandbox: &NamespaceSandbox,
    etcd_binary: &EtcdBinary,
    options: WorldOptions,
) -> io::Result<(World, ProcessFaultInjector)> {
    #[expect(clippy::disallowed_methods, reason = "a real-time world starts at the current time")]
    let clock = Clock::starting_at(Timestamp::now());
    let trace = Trace::new(clock, MAX_TRACE_LINES);
    let net = Arc::new(LoopbackNet::with_addresses(ips_for_in_process_hosts(), trace.clone()));
    let platform = Platform { net, clock, trace: trace.clone() };
    let mut faults = None;
    let runtime = |context: RuntimeContext| {
        sandbox.set_resolver(context.resolver);
        let programs = vec![etcd_binary.clone()];
        let runtime = ProcessRuntime::new(sandbox, programs, clock, trace, context.wake);
        faults = Some(runtime.fault_injector());
        runtime
    };
    let world = World::start(options, platform, runtime).await?;
    let faults = faults.ok_or_else(|| {
        io::Error::other(
            "the simulated Kubernetes cluster did not create a container runtime. This is a bug \
             in the simulator",
        )
    })?;
    Ok((world, faults))
}

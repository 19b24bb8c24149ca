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
    EtcdBinary, NamespaceSandbox, ProcessFaultInjector, ProcessRuntime, harness_addresses,
};
use crate::{
    report::run::{EventSink, RunRequest, RunResult},
    scenario::kubernetes_setup::MESH_SENTENCE,
    worlds::{
        environment::{check_real_time_support, world_options},
        in_process_operator, simulated,
        simulated_pods::PodBackend,
        third_party::ThirdPartyOperator,
    },
};

/// Runs a scenario in real time on real etcd processes.
///
/// # Errors
///
/// Fails if the world cannot start.
pub fn run(
    enclosure: &NamespaceSandbox,
    program: &EtcdBinary,
    foreign: Option<&ThirdPartyOperator>,
    request: &RunRequest,
    tell: EventSink<'_>,
) -> Result<RunResult, WorldSetupError> {
    let surroundings = &request.scenario.surroundings;
    check_real_time_support("process", &surroundings.environment, foreign.is_none())?;
    if surroundings.installed.mesh {
        let what = format!("the world `process` cannot do this: {MESH_SENTENCE}");
        return Err(WorldSetupError(what));
    }
    let cannot = |error: io::Error| WorldSetupError(format!("failed to start the world: {error}"));
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(cannot)?;
    runtime.block_on(async {
        let options = world_options(surroundings, Seed(request.seed));
        let started = ProcessWorld::start(enclosure, program, options).await;
        let started = started.map_err(cannot)?;
        let pods = PodBackend::Processes(started.faults);
        let start = async |wire| match foreign {
            Some(foreign) => foreign.start(&started.world, wire).await,
            None => in_process_operator::start(&started.world, request, wire),
        };
        simulated::run(&started.world, pods, start, request, tell).await
    })
}

/// The maximum number of trace lines kept in memory.
const MAX_TRACE_LINES: usize = 1_000_000;

/// A running simulated Kubernetes whose pods are real etcd processes.
struct ProcessWorld {
    world: World,
    /// Handle for injecting faults into the etcd processes.
    faults: ProcessFaultInjector,
}

impl ProcessWorld {
    /// Starts a world in `enclosure`, which can hold only one at a time. `program` is the binary that etcd containers
    /// run.
    async fn start(
        enclosure: &NamespaceSandbox,
        program: &EtcdBinary,
        options: WorldOptions,
    ) -> io::Result<Self> {
        #[expect(
            clippy::disallowed_methods,
            reason = "a real-time world starts at the wall-clock time"
        )]
        let clock = Clock::starting_at(Timestamp::now());
        let trace = Trace::new(clock, MAX_TRACE_LINES);
        let platform = Platform {
            net: Arc::new(LoopbackNet::with_addresses(harness_addresses(), trace.clone())),
            clock,
            trace: trace.clone(),
        };
        let mut faults = None;
        let runtime = |context: RuntimeContext| {
            enclosure.answer_with(context.resolver);
            let programs = vec![program.clone()];
            let runtime = ProcessRuntime::new(enclosure, programs, clock, trace, context.wake);
            faults = Some(runtime.faults());
            runtime
        };
        let world = World::start(options, platform, runtime).await?;
        let faults = faults
            .ok_or_else(|| io::Error::other("the world did not create a container runtime"))?;
        Ok(Self { world, faults })
    }
}

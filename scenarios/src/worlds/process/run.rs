//! The `process` world: a simulated Kubernetes that runs in real time, with real etcd processes in its pods.
//!
//! Invariants: the API server, the operator and the user each have their own IP address that pods can reach. The
//! operator's code runs unmodified.

use std::{io, sync::Arc};

use chaos::world::{BackupStoreFaults, PodAccess, WorldSetupError};
use jiff::Timestamp;
use simulator::{
    clock::Clock,
    determinism::Seed,
    net::LoopbackNet,
    trace::Trace,
    world::{Platform, RuntimeContext, World, WorldOptions},
};

use super::{
    EtcdBinary, NamespaceSandbox, ProcessFaultInjector, ProcessRuntime, dns::EndpointResolver,
    ips_for_in_process_hosts,
};
use crate::{
    report::run::{EventSink, RunOutcomeWithTrace, RunRequest},
    worlds::{
        environment::world_options, in_process_operator, overload, simulated,
        simulated_pods::PodBackend, third_party::ThirdPartyOperator, world_setup_error,
    },
};

/// Runs a scenario in real time on real etcd processes, in a sandbox of its own.
pub(crate) fn run(
    sandbox: &NamespaceSandbox,
    etcd_binaries: &[EtcdBinary],
    third_party: Option<&ThirdPartyOperator>,
    request: &RunRequest,
    events: EventSink<'_>,
) -> Result<RunOutcomeWithTrace, WorldSetupError> {
    let failed = |error: io::Error| world_setup_error("set up the test environment", error);
    let ran = sandbox.run_nested(|sandbox| {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        runtime.block_on(async {
            let options = world_options(&request.scenario.surroundings, Seed(request.seed));
            let (world, faults, store) =
                start_world(sandbox, etcd_binaries, options).await.map_err(failed)?;
            let _pods = RemovePodsOnDrop(faults.clone());
            let access = PodAccess::new(world.clone(), Arc::new(faults.clone()), store);
            access.start_s3().await.map_err(failed)?;
            let start = async |interceptor| match third_party {
                Some(third_party) => third_party.start(&world, interceptor).await,
                None => {
                    in_process_operator::start_in_process_operator(&world, request, interceptor)
                }
            };
            let pods =
                PodBackend::Processes(super::ProcessLinkFaults::new(&faults), faults, access);
            let meter = overload::CpuWaitMeter::of_this_thread();
            let mut ran = simulated::run(&world, pods, start, request, events).await?;
            meter.discount_timing_failure(&mut ran.outcome);
            Ok(ran)
        })
    });
    ran.map_err(|error| WorldSetupError(error.to_string())).flatten()
}

/// Ends the pods with the run, even if it panics or something still holds the cluster.
struct RemovePodsOnDrop(ProcessFaultInjector);

impl Drop for RemovePodsOnDrop {
    fn drop(&mut self) {
        self.0.pods.lock().remove_all();
    }
}

const MAX_TRACE_LINES: usize = 1_000_000;

/// Starts a simulated Kubernetes cluster whose pods run `etcd_binaries`. `sandbox` can hold only one cluster at a time.
async fn start_world(
    sandbox: &NamespaceSandbox,
    etcd_binaries: &[EtcdBinary],
    options: WorldOptions,
) -> io::Result<(World, ProcessFaultInjector, BackupStoreFaults)> {
    #[expect(clippy::disallowed_methods, reason = "a real-time world starts at the current time")]
    let clock = Clock::starting_at(Timestamp::now());
    let trace = Trace::new(clock, MAX_TRACE_LINES);
    let net = Arc::new(LoopbackNet::with_addresses(ips_for_in_process_hosts(), trace.clone()));
    let platform = Platform { net, clock, trace: trace.clone() };
    let mut faults = None;
    let runtime = |context: RuntimeContext| {
        sandbox.set_resolver(Arc::new(EndpointResolver(context.names)));
        let programs = etcd_binaries.to_vec();
        let runtime = ProcessRuntime::new(sandbox, programs, clock, trace, context.wake);
        faults = Some((runtime.fault_injector(), runtime.store_faults()));
        runtime
    };
    let world = World::start(options, platform, runtime).await?;
    let (faults, store) = faults.ok_or_else(|| {
        io::Error::other(
            "the simulated Kubernetes cluster did not create a container runtime. This is a bug \
             in the simulator",
        )
    })?;
    Ok((world, faults, store))
}

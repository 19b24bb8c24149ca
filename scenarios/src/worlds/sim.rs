//! The `sim` run mode: runs each scenario in its own simulation of Kubernetes and etcd, in simulated time.
//!
//! Invariants: with the same build, the same scenario and seed always produce the same sequence of events.

use std::{pin::pin, time::Duration};

use chaos::{
    mutants::PlantedBugMechanism,
    world::{SimPods, WorldSetupError},
};
use jiff::Timestamp;
use simulator::{
    determinism::{Simulation, SimulationOptions, simulate_with},
    kubernetes::api::ApiServer,
    world::SimWorld,
};
use tokio::time::sleep;

use super::{
    environment::{simulated_latency_range, world_options},
    in_process_operator, simulated,
    simulated_pods::PodBackend,
    world_setup_error,
};
use crate::report::{
    SimulationCost,
    run::{EventSink, RunOutcomeWithTrace, RunRequest},
};

/// Runs a scenario in virtual time.
///
/// # Errors
///
/// Fails if the simulator cannot guarantee a deterministic run, or if a simulated component cannot start.
pub fn run(
    request: &RunRequest,
    events: EventSink<'_>,
) -> Result<RunOutcomeWithTrace, WorldSetupError> {
    simulate(request, async |simulation, world| {
        let result = run_in_world(simulation, world, request, events).await?;
        let (polls, packets) =
            (simulation.net.total_task_poll_count(), simulation.net.packet_count());
        let effort = Some(SimulationCost { polls, packets });
        Ok(RunOutcomeWithTrace { trace_hash: Some(simulation.trace.hash()), effort, ..result })
    })
}

/// The Kubernetes API of a run that has stopped.
pub(crate) struct StoppedRun {
    /// The objects, events and container logs.
    pub(crate) api: ApiServer,
    /// The time since the start. It is earlier than requested if the run has ended by itself.
    pub(crate) elapsed: Duration,
    pub(crate) now: Timestamp,
}

/// Like [`run`], but stops at the simulated time `until`.
pub(crate) fn run_until(
    request: &RunRequest,
    until: Duration,
) -> Result<StoppedRun, WorldSetupError> {
    simulate(request, async |simulation, world| {
        let (clock, mut ignore) = (simulation.clock, drop);
        // Dropping the run would stop its operator and clients, so it outlives the snapshot.
        let mut running = pin!(run_in_world(simulation, world, request, &mut ignore));
        tokio::select! {
            biased;
            ended = &mut running => drop(ended?),
            () = sleep(until.saturating_sub(clock.elapsed())) => {}
        }
        let api = world.world.snapshot_with_logs();
        Ok(StoppedRun { api, elapsed: clock.elapsed(), now: clock.now() })
    })
}

/// Starts the simulated cluster for `request`, and runs `body` in its simulation.
fn simulate<T: Send>(
    request: &RunRequest,
    body: impl AsyncFnOnce(&Simulation, &SimWorld) -> Result<T, WorldSetupError> + Send,
) -> Result<T, WorldSetupError> {
    let surroundings = &request.scenario.surroundings;
    let mut options = SimulationOptions::new(request.seed);
    options.net.latency = simulated_latency_range(&surroundings.environment);
    if request.keep_trace {
        options.keep_lines = usize::MAX;
    }
    let result = simulate_with(options, async |simulation: Simulation| {
        let options = world_options(surroundings, simulation.seed.derive("world"));
        let world = SimWorld::start(&simulation, options, Vec::new()).await;
        let world = world.map_err(|error| world_setup_error("start the simulation", error))?;
        body(&simulation, &world).await
    });
    result.map_err(|error| WorldSetupError(format!("failed to {error}"))).flatten()
}

async fn run_in_world(
    simulation: &Simulation,
    world: &SimWorld,
    request: &RunRequest,
    events: EventSink<'_>,
) -> Result<RunOutcomeWithTrace, WorldSetupError> {
    if let Some(PlantedBugMechanism::Agents(interceptor)) = request.planted.map(|bug| bug.how) {
        world.set_agent_interceptor(interceptor());
    }
    let pods = SimPods::new(world, simulation.net.clone());
    pods.start_s3().await.map_err(|error| world_setup_error("start the S3 server", error))?;
    let pods = PodBackend::simulated(pods);
    let start = async |interceptor| {
        in_process_operator::start_in_process_operator(&world.world, request, interceptor)
    };
    simulated::run(&world.world, pods, start, request, events).await
}

//! The `sim` world: simulated Kubernetes and etcd in virtual time, with one simulation per run.
//!
//! Invariants: the same scenario, seed and build produce the same trace.

use chaos::{
    mutants::BugMechanism,
    world::{SimPods, WorldSetupError},
};
use simulator::{
    determinism::{Simulation, SimulationOptions, simulate_with},
    world::SimWorld,
};

use super::{
    environment::{latency, world_options},
    failed_to, in_process_operator, simulated,
    simulated_pods::PodBackend,
};
use crate::report::{
    SimulationCost,
    run::{EventSink, RunRequest, RunResult},
};

/// Runs a scenario in virtual time.
///
/// # Errors
///
/// Fails if the run would not be deterministic or the world cannot start.
pub fn run(request: &RunRequest, events: EventSink<'_>) -> Result<RunResult, WorldSetupError> {
    let surroundings = &request.scenario.surroundings;
    let mut options = SimulationOptions::new(request.seed);
    options.net.latency = latency(&surroundings.environment);
    let body = async |simulation: Simulation| {
        let options = world_options(surroundings, simulation.seed.derive("world"));
        let world = SimWorld::start(&simulation, options, Vec::new()).await;
        let world = world.map_err(|error| failed_to("start the world", error))?;
        if let Some(BugMechanism::Agents(interceptor)) = request.planted.map(|bug| bug.how) {
            world.set_agent_interceptor(interceptor());
        }
        let pods = SimPods::new(&world, simulation.net.clone());
        pods.start_s3().await.map_err(|error| failed_to("start the S3 server", error))?;
        if let Some(time) = surroundings.environment.snapshot_transfer {
            pods.store.set_snapshot_time(time.duration());
        }
        let pods = PodBackend::Simulated(pods);
        let start =
            async |interceptor| in_process_operator::start(&world.world, request, interceptor);
        let result = simulated::run(&world.world, pods, start, request, events).await?;
        let (polls, packets) = (simulation.net.poll_count(), simulation.net.packets());
        let effort = Some(SimulationCost { polls, packets });
        Ok(RunResult { trace_hash: Some(simulation.trace.hash()), effort, ..result })
    };
    simulate_with(options, body)
        .map_err(|error| WorldSetupError(format!("failed to {error}")))
        .flatten()
}

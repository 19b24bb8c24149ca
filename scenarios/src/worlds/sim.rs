//! The `sim` run mode: runs each scenario in its own simulation of Kubernetes and etcd, in simulated time.
//!
//! Invariants: with the same build, the same scenario and seed always produce the same sequence of events.

use chaos::{
    mutants::PlantedBugMechanism,
    world::{SimPods, WorldSetupError},
};
use simulator::{
    determinism::{Simulation, SimulationOptions, simulate_with},
    world::SimWorld,
};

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
    let surroundings = &request.scenario.surroundings;
    let mut options = SimulationOptions::new(request.seed);
    options.net.latency = simulated_latency_range(&surroundings.environment);
    let body = async |simulation: Simulation| {
        let options = world_options(surroundings, simulation.seed.derive("world"));
        let world = SimWorld::start(&simulation, options, Vec::new()).await;
        let world = world.map_err(|error| world_setup_error("start the simulation", error))?;
        if let Some(PlantedBugMechanism::Agents(interceptor)) = request.planted.map(|bug| bug.how) {
            world.set_agent_interceptor(interceptor());
        }
        let pods = SimPods::new(&world, simulation.net.clone());
        pods.start_s3().await.map_err(|error| world_setup_error("start the S3 server", error))?;
        let pods = PodBackend::simulated(pods);
        let start = async |interceptor| {
            in_process_operator::start_in_process_operator(&world.world, request, interceptor)
        };
        let result = simulated::run(&world.world, pods, start, request, events).await?;
        let (polls, packets) =
            (simulation.net.total_task_poll_count(), simulation.net.packet_count());
        let effort = Some(SimulationCost { polls, packets });
        Ok(RunOutcomeWithTrace { trace_hash: Some(simulation.trace.hash()), effort, ..result })
    };
    let result = simulate_with(options, body);
    result.map_err(|error| WorldSetupError(format!("failed to {error}"))).flatten()
}

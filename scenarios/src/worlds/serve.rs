//! The `serve` run mode: simulated Kubernetes and etcd run in real time, and the operator runs as a separate process.
//!
//! Runs are not deterministic: the seed fixes the simulator's random choices, but not the operator's timing.

use std::io;

use chaos::{
    adapter::NonEtcdImageBehavior,
    world::{SimPods, WorldSetupError},
};
use simulator::{
    determinism::Simulation, net::run_in_real_time, runtime::UnsimulatedImageBehavior,
    world::SimWorld,
};

use super::{
    environment::world_options, process::NamespaceSandbox, simulated, simulated_pods::PodBackend,
    third_party::ThirdPartyOperator, world_setup_error,
};
use crate::report::run::{EventSink, RunOutcomeWithTrace, RunRequest};

pub(super) fn run_scenario_in_serve_world(
    sandbox: &NamespaceSandbox,
    operator: &ThirdPartyOperator,
    request: &RunRequest,
    events: EventSink<'_>,
) -> Result<RunOutcomeWithTrace, WorldSetupError> {
    let surroundings = &request.scenario.surroundings;
    let failed = |error: io::Error| world_setup_error("set up the test environment", error);
    let body = async |simulation: Simulation| {
        let options = world_options(surroundings, simulation.seed.derive("world"));
        let sim = SimWorld::start(&simulation, options, Vec::new()).await.map_err(failed)?;
        for (image, behavior) in &operator.adapter.images {
            let busybox =
                operator.busybox.as_ref().filter(|_| *behavior == NonEtcdImageBehavior::Busybox);
            let scripts =
                busybox.map(|it| UnsimulatedImageBehavior::Prepares(it.image(sandbox, &sim.world)));
            let substitute = scripts.unwrap_or(UnsimulatedImageBehavior::Idles);
            sim.pods.register_image_substitute(image, substitute);
        }
        let pods = PodBackend::simulated(SimPods::new(&sim, simulation.net.clone()));
        let start = async |interceptor| operator.start(&sim.world, interceptor).await;
        simulated::run(&sim.world, pods, start, request, events).await
    };
    run_in_real_time(request.seed, body).map_err(failed).flatten()
}

//! The `serve` run mode: Kubernetes and etcd are simulated, and the operator is a separate process on their clock.
//!
//! Runs are not deterministic: the seed fixes the simulator's random choices, but not the operator's timing.

use std::{io, time::Duration};

use chaos::{
    adapter::NonEtcdImageBehavior,
    world::{SimPods, WorldSetupError},
};
use jiff::Timestamp;
use simulator::{
    determinism::Simulation,
    net::{OpenSimulation, run_in_real_time},
    runtime::UnsimulatedImageBehavior,
    world::SimWorld,
};
use simulator_process::SteppedClock;
use tokio::runtime::Builder;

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
    let mut body = async |simulation: Simulation| {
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
    if operator.needs_real_time() {
        return run_in_real_time(request.seed, body).map_err(failed).flatten();
    }
    let mut builder = Builder::new_current_thread();
    let open = OpenSimulation::new(request.seed, &mut builder);
    let in_virtual_time = SteppedClock::block_on(&mut builder, Duration::ZERO, async |clock| {
        let now =
            Timestamp::try_from(clock.start_time()).map_err(|it| failed(io::Error::other(it)))?;
        body(open.start_in_virtual_time(now)).await
    });
    in_virtual_time.map_err(failed).flatten()
}

//! The `serve` world: simulated Kubernetes and etcd in real time, for an operator that runs as a separate process.
//!
//! Runs are not deterministic: the seed fixes the simulator's random choices, but not the operator's timing.

use std::io;

use simulator::{determinism::Simulation, net::in_real_time, runtime::StandIn, world::SimWorld};

use super::{
    environment::{check_real_time, world_options},
    foreign::Foreign,
    simulated,
    simulated_pods::Pods,
};
use crate::{
    adapter::Image,
    process::Enclosure,
    run::{Ran, Request, Tell},
    world::{CannotBegin, SimPods},
};

pub(super) fn run(
    enclosure: &Enclosure,
    foreign: &Foreign,
    request: &Request,
    tell: Tell<'_>,
) -> Result<Ran, CannotBegin> {
    let surroundings = &request.scenario.surroundings;
    check_real_time("serve", &surroundings.environment, false)?;
    let cannot = |error: io::Error| CannotBegin(format!("failed to start the world: {error}"));
    let body = async |simulation: Simulation| {
        let options = world_options(surroundings, simulation.seed.derive("world"));
        let sim = SimWorld::start(&simulation, options, Vec::new()).await.map_err(cannot)?;
        for (image, does) in &foreign.adapter.images {
            let busybox = foreign.busybox.as_ref().filter(|_| *does == Image::Busybox);
            let scripts = busybox.map(|it| StandIn::Prepares(it.image(enclosure, &sim.world)));
            sim.pods.stand_in(image, scripts.unwrap_or(StandIn::Idles));
        }
        let pods = Pods::Simulated(SimPods::of(&sim, simulation.net.clone()));
        let start = async |wire| foreign.start(&sim.world, wire).await;
        simulated::run(&sim.world, pods, start, request, tell).await
    };
    in_real_time(request.seed, body).map_err(cannot).flatten()
}

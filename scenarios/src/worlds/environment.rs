//! Converts a scenario's Kubernetes setup to simulator options.

use jiff::SignedDuration;
use simulator::{
    determinism::Seed,
    kubernetes::{control_plane::WorkerNodeOptions, controllers::timings::Timings},
    net::Latency,
    world::WorldOptions,
};

use crate::scenario::{KubernetesSetup, ScenarioInfrastructure, Span};

pub(super) fn world_options(setup: &KubernetesSetup, seed: Seed) -> WorldOptions {
    let environment = &setup.environment;
    let signed = |span: Option<Span>| {
        span.and_then(|span| SignedDuration::try_from(span.duration()).ok()).unwrap_or_default()
    };
    let slowdown = i32::try_from(environment.kubernetes_slowdown).unwrap_or(i32::MAX);
    let timings = Timings {
        dns_cache: signed(environment.dns_cache),
        dns_negative_cache: signed(environment.dns_cache),
        ..Timings::default().slowed_by(slowdown)
    };
    let workers = WorkerNodeOptions {
        tainted: environment.tainted,
        clock_skew: signed(environment.clock_skew),
    };
    let nodes = environment.nodes as usize;
    WorldOptions { seed, nodes, timings, places: setup.places, workers }
}

pub(super) fn simulated_latency_range(environment: &ScenarioInfrastructure) -> Latency {
    let max = environment.latency.map(Span::duration);
    max.map_or_else(Latency::default, |max| Latency { min: max / 5, max })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::parse;

    #[test]
    fn scenario_settings_become_simulator_options() {
        let text = "cluster demo: size 1, version 3.6.16\nthere are 6 worker nodes\n\
            worker nodes have the taint dedicated=etcd:NoSchedule\nnode clocks are off by up to 5s\n\
            Kubernetes is 10 times slower\nDNS answers are cached for 30s\npackets take up to 10ms\n\
            step \"a\"\ncreate the cluster";
        let surroundings = parse(text).expect("a scenario").surroundings;
        let WorldOptions { nodes, timings, workers, .. } = world_options(&surroundings, Seed(1));
        let seconds = SignedDuration::from_secs;
        assert_eq!(nodes, 6);
        assert_eq!(workers, WorkerNodeOptions { tainted: true, clock_skew: seconds(5) });
        assert_eq!((timings.mount.least, timings.dns_cache), (seconds(3), seconds(30)));
        assert_eq!(simulated_latency_range(&surroundings.environment).max.as_millis(), 10);
    }

    #[test]
    fn default_setup_keeps_simulator_defaults() {
        let options = world_options(&KubernetesSetup::default(), Seed(1));
        assert_eq!(format!("{options:?}"), format!("{:?}", WorldOptions::new(Seed(1))));
    }
}

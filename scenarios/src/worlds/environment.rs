//! Converts a scenario's Kubernetes setup to simulator options.

use std::num::NonZeroU64;

use jiff::SignedDuration;
use operator::cluster::identity::METRICS_PORT;
use simulator::{
    determinism::Seed,
    kubernetes::{
        api::{AdmissionPolicy, DeleteOptions, resource::STORAGE_CLASSES},
        control_plane::WorkerNodeOptions,
        controllers::timings::Timings,
        object::Meta,
    },
    net::Latency,
    world::{World, WorldOptions},
};

use crate::scenario::{
    KubernetesSetup, ScenarioInfrastructure, Span, kubernetes_setup::DEFAULT_CLASS_ANNOTATION,
};

const BUILT_IN_CLASS: &str = "standard";

pub(super) fn world_options(setup: &KubernetesSetup, seed: Seed) -> WorldOptions {
    let environment = &setup.environment;
    let signed = |span: Option<Span>| {
        span.and_then(|span| SignedDuration::try_from(span.duration()).ok()).unwrap_or_default()
    };
    let slowdown = i32::try_from(environment.kubernetes_slowdown).unwrap_or(i32::MAX);
    let timings = Timings {
        dns_cache: signed(environment.dns_cache),
        dns_negative_cache: signed(environment.dns_cache),
        attach: signed(environment.volume_attachment),
        ..Timings::default().slowed_by(slowdown)
    };
    let workers = WorkerNodeOptions {
        tainted: environment.tainted,
        clock_skew: signed(environment.clock_skew),
    };
    let has_own_nodes = setup.applied("Node").next().is_some();
    let nodes = if has_own_nodes { 0 } else { environment.nodes as usize };
    let disk_speed = environment.disk_speed.and_then(|it| NonZeroU64::new(u64::from(it) << 20));
    WorldOptions { seed, nodes, timings, places: setup.places, workers, disk_speed }
}

/// Applies the settings that are not options of the simulator.
pub(super) fn configure_kubernetes(kubernetes: &World, setup: &KubernetesSetup) {
    let environment = &setup.environment;
    kubernetes.with_api_server_state(|api| {
        api.set_admission_add_ons(setup.installed);
        if environment.requires_probes {
            api.enforce_admission_policy(AdmissionPolicy::RequiredProbes);
        }
        if environment.requires_unique_selectors {
            api.enforce_admission_policy(AdmissionPolicy::UniqueServiceSelectors);
        }
    });
    if environment.denies_metrics {
        kubernetes.deny_operator_requests_to_port(Some(METRICS_PORT));
    }
}

/// Adds the Nodes of the scenario's header, and makes way for its StorageClasses.
pub(super) async fn replace_default_objects(kubernetes: &World, setup: &KubernetesSetup) {
    setup.applied("Node").for_each(|node| kubernetes.add_node(node));
    let has_same_name = setup.applied("StorageClass").any(|it| it.name() == BUILT_IN_CLASS);
    let has_default = setup
        .applied("StorageClass")
        .any(|it| it.annotation(DEFAULT_CLASS_ANNOTATION) == Some("true"));
    if !has_same_name && !has_default {
        return;
    }
    // The control plane creates the class in its first step.
    let mut changed = kubernetes.with_api_server_state(|api| api.subscribe_to_resource_version());
    let find =
        || kubernetes.with_api_server_state(|api| api.get(&STORAGE_CLASSES, "", BUILT_IN_CLASS));
    while find().is_none() && changed.changed().await.is_ok() {}
    let Some(class) = find() else { return };
    let (now, options) = (kubernetes.clock().now(), DeleteOptions::default());
    kubernetes.with_api_server_state(|api| {
        if has_same_name {
            // Most fields of a class are immutable.
            drop(api.delete(now, "kubectl", &STORAGE_CLASSES, "", BUILT_IN_CLASS, &options));
        } else {
            // Steps may still name the class.
            let mut class = (*class).clone();
            class["metadata"]["annotations"][DEFAULT_CLASS_ANNOTATION] = "false".into();
            drop(api.update(now, "kubectl", &STORAGE_CLASSES, "", class));
        }
    });
}

/// Removes a worker node if one joins late, and returns the task that adds it.
pub(super) fn delay_late_node(
    kubernetes: &World,
    environment: &ScenarioInfrastructure,
) -> Option<impl Future<Output = ()> + use<>> {
    let (delay, kubernetes) = (environment.late_node?.duration(), kubernetes.clone());
    let node = format!("node-{}", environment.nodes);
    kubernetes.remove_node(&node);
    Some(async move {
        tokio::time::sleep(delay).await;
        kubernetes.replace_node(&node);
    })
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

//! The operator under the roles in `kind-config/operator`, with and without one of their verbs.

use std::time::Duration;

use serde_json::{Value, json};
use simulator::{
    determinism::simulate,
    kubernetes::object::Meta,
    world::{SimWorld, WorldOptions, operator_options},
};

struct Outcome {
    is_ready: bool,
    denials: Vec<String>,
    trace: Vec<String>,
}

fn shipped_manifest() -> Vec<Value> {
    let text = include_str!("../../kind-config/operator/operator.yaml");
    serde_saphyr::from_multiple(text).expect("the manifest is valid YAML")
}

fn manifest_without(verb: &str, resource: &str) -> Vec<Value> {
    let mut manifest = shipped_manifest();
    let rules = manifest.iter_mut().filter_map(|it| it.get_mut("rules")?.as_array_mut()).flatten();
    for rule in rules.filter(|rule| rule["resources"] == json!([resource])) {
        rule["verbs"].as_array_mut().expect("a list of verbs").retain(|it| it != verb);
    }
    assert_ne!(manifest, shipped_manifest(), "the roles do not grant {verb} on {resource}");
    manifest
}

/// Creates an EtcdCluster, and runs the operator for 30 s under the roles in `manifest`, or as the administrator.
fn create_cluster(manifest: Option<Vec<Value>>) -> Outcome {
    let run = simulate(1, async move |simulation| {
        let sim =
            SimWorld::start(&simulation, WorldOptions::new(simulation.seed), Vec::new()).await;
        let world = sim.expect("a world").world;
        world.install_crds().expect("valid CRDs");
        if let Some(manifest) = &manifest {
            world.enforce_operator_roles(manifest, "default").expect("a ServiceAccount");
        }
        let _operator = world.start_operator(operator_options()).expect("a free address");
        tokio::time::sleep(Duration::from_secs(5)).await;
        let clusters = world.with_api_server_state(|api| {
            let r = api.resource_of_kind("etcd.etcd.io/v1alpha1", "EtcdCluster").expect("the CRD");
            let cluster = json!({
                "metadata": {"namespace": "default", "name": "demo"},
                "spec": {"size": 1, "version": "3.6.16"},
            });
            api.create(world.clock().now(), "test", &r, cluster).expect("a valid cluster");
            r
        });
        tokio::time::sleep(Duration::from_secs(25)).await;
        let lines = world.trace().lines_since(0);
        let trace = lines.iter().map(|it| format!("{:?} {} {}", it.at, it.who, it.what)).collect();
        world.with_api_server_state(|api| Outcome {
            is_ready: api.list(&clusters, None).iter().any(|it| it.condition_is_true("Ready")),
            denials: api.rbac_denials().iter().cloned().collect(),
            trace,
        })
    });
    run.expect("the simulation runs")
}

#[test]
fn the_shipped_roles_suffice_and_do_not_change_the_trace() {
    let outcome = create_cluster(Some(shipped_manifest()));
    assert_eq!(outcome.denials, [""; 0]);
    assert!(outcome.is_ready);
    assert!(outcome.trace.len() > 50);
    assert_eq!(outcome.trace, create_cluster(None).trace);
}

#[test]
fn a_verb_removed_from_the_role_is_caught() {
    // The operator creates its StatefulSet with a server-side apply, which needs `create` as well as `patch`.
    for (verb, resource) in [("create", "statefulsets"), ("patch", "etcdclusters/status")] {
        let outcome = create_cluster(Some(manifest_without(verb, resource)));
        let expected = format!("cannot {verb} resource {resource:?}");
        assert!(!outcome.is_ready, "ready without {verb} on {resource}");
        assert!(outcome.denials.iter().any(|it| it.contains(&expected)), "{:?}", outcome.denials);
    }
}

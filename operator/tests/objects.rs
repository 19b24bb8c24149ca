//! Properties of the rendered objects that users' clusters depend on.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::{
    EtcdCluster,
    resources::{member_config, services, stateful_set},
    validate::{Desired, validate},
};
use serde_json::{Value, json};

fn wanted(version: &str) -> Desired {
    let cluster: EtcdCluster = serde_json::from_value(json!({
        "apiVersion": "etcd.etcd.io/v1alpha1",
        "kind": "EtcdCluster",
        "metadata": {"name": "demo", "namespace": "default", "uid": "u-1"},
        "spec": {"version": version},
    }))
    .expect("a resource");
    validate(&cluster, "cluster.local").expect("a valid resource")
}

fn probe(version: &str, kind: &str) -> Value {
    let set = stateful_set::stateful_set(&wanted(version), 3, &Quantity("1Gi".to_owned()));
    set["spec"]["template"]["spec"]["containers"][0][kind]["httpGet"]["path"].clone()
}

#[test]
fn liveness_does_not_ask_for_quorum() {
    assert_eq!(probe("3.5.21", "livenessProbe"), "/livez");
    let old = probe("3.5.10", "livenessProbe");
    let old = old.as_str().expect("a path");
    assert!(old.contains("serializable=true"), "{old}");
}

#[test]
fn a_learner_is_never_ready() {
    // etcd's /readyz fails on learners (`non_learner`).
    assert_eq!(probe("3.5.21", "readinessProbe"), "/readyz");
    assert_eq!(probe("3.6.16", "readinessProbe"), "/readyz");
}

#[test]
fn names_are_published_before_members_are_ready() {
    let desired = wanted("3.5.21");
    assert_eq!(services::peer_service(&desired)["spec"]["publishNotReadyAddresses"], true);
    assert_eq!(services::client_service(&desired)["spec"]["publishNotReadyAddresses"], Value::Null);
}

#[test]
fn pods_of_a_cluster_are_not_those_of_an_earlier_one_of_its_name() {
    let desired = wanted("3.5.21");
    for service in [services::peer_service(&desired), services::client_service(&desired)] {
        assert_eq!(service["spec"]["selector"]["etcd.etcd.io/cluster-uid"], "u-1");
    }
}

#[test]
fn the_statefulset_states_that_it_keeps_every_volume() {
    let set = stateful_set::stateful_set(&wanted("3.5.21"), 3, &Quantity("1Gi".to_owned()));
    assert_eq!(
        set["spec"]["persistentVolumeClaimRetentionPolicy"],
        json!({"whenDeleted": "Retain", "whenScaled": "Retain"})
    );
}

#[test]
fn a_claim_that_goes_with_its_cluster_says_so_from_birth() {
    let mut desired = wanted("3.5.21");
    let owners = |desired: &Desired| {
        let size = Quantity("1Gi".to_owned());
        let claim = stateful_set::claim_with_owner_reference(desired, "data".to_owned(), &size);
        claim["metadata"]["ownerReferences"].clone()
    };
    assert_eq!(owners(&desired), json!([]));
    desired.retention = operator::api::RetentionPolicy::Delete;
    assert_eq!(owners(&desired)[0]["uid"], "u-1");
}

#[test]
fn members_are_found_by_the_names_that_etcds_tools_ask_dns_for() {
    let names = |tls: Value| {
        let mut cluster = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": "demo", "namespace": "default", "uid": "u-1"},
        });
        cluster["spec"] = json!({"tls": tls});
        let cluster: EtcdCluster = serde_json::from_value(cluster).expect("a resource");
        let desired = validate(&cluster, "cluster.local").expect("a valid resource");
        let ports = services::peer_service(&desired)["spec"]["ports"].take();
        let ports = ports.as_array().expect("ports").clone();
        let mut numbers: Vec<_> = ports.iter().map(|port| port["port"].to_string()).collect();
        numbers.sort();
        numbers.dedup();
        assert_eq!(numbers.len(), ports.len(), "Kubernetes refuses one number twice");
        let name = |port: &Value| port["name"].as_str().unwrap_or_default().to_owned();
        ports.iter().map(name).collect::<Vec<_>>()
    };
    assert_eq!(names(Value::Null), ["client", "peer", "etcd-client"]);
    assert_eq!(names(json!({})), ["client", "peer", "etcd-client-ssl"]);
    let both = names(json!({"mode": "Preferred"}));
    assert_eq!(both, ["client", "peer", "etcd-client", "etcd-client-ssl"]);
}

#[test]
fn members_call_themselves_for_json_clients_with_a_certificate_of_nobody() {
    let mut desired = wanted("3.6.17");
    let cluster = json!({
        "metadata": {"name": "demo", "namespace": "default", "uid": "u-1"}, "spec": {"tls": {}},
    });
    let cluster: EtcdCluster = serde_json::from_value(cluster).expect("a resource");
    desired.tls = validate(&cluster, "cluster.local").expect("a valid resource").tls;
    let files = member_config::config_files_for_existing_cluster(
        &desired,
        &[(0, 7)].into(),
        &BTreeSet::from([0]),
    );
    let file = files.values().next().expect("a file");
    assert!(file.contains("client-cert-file: /etc/etcd-tls/gateway.crt"), "{file}");
}

#[test]
fn members_compare_what_they_have_where_that_is_sound() {
    let file = |version: &str| {
        let mut desired = wanted(version);
        desired.options.compact_hash_check = Some(true);
        let files = member_config::config_files_for_existing_cluster(
            &desired,
            &[(0, 7)].into(),
            &BTreeSet::from([0]),
        );
        files.into_values().next().expect("a file")
    };
    for (version, line) in [
        ("3.5.9", "experimental-compact-hash-check-enabled: false"),
        ("3.5.10", "experimental-compact-hash-check-enabled: true"),
        ("3.6.17", "feature-gates: CompactHashCheck=true"),
    ] {
        assert!(file(version).lines().any(|it| it == line), "{version}: {}", file(version));
    }
}

#[test]
fn a_claim_says_whose_data_it_has() {
    let claim = stateful_set::patch_to_set_pvc_owner_and_member(
        &wanted("3.6.17"),
        "data-demo-0",
        Some("8e9e05c52164694d"),
    );
    let said = &claim["metadata"]["annotations"]["etcd.etcd.io/member"];
    assert_eq!(said, "8e9e05c52164694d");
}

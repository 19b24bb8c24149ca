//! Tests cluster bootstrap: seed pods create the data directories, and members never do.

use std::time::Duration;

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod},
};
use kube::{
    ResourceExt,
    api::{DeleteParams, PostParams},
};
use serde_json::{Value, json};
use simulator::determinism::simulate;
use tokio::time::sleep;

use crate::one_cluster::Stage;

const MISSING_IMAGE: &str = "registry.example.org/missing:1";

async fn pod_names(stage: &Stage) -> Vec<String> {
    stage.all::<Pod>().await.iter().map(ResourceExt::name_any).collect()
}

async fn wait_for_degraded_message(stage: &Stage, words: &str) {
    let is_told = async || {
        let (status, _, message) = stage.condition("Degraded").await;
        status == "True" && message.contains(words)
    };
    stage.until(words, is_told).await;
}

/// A spec with required anti-affinity. The simulated cluster has three nodes.
fn one_member_per_node_spec(size: u32) -> Value {
    let term = json!({
        "topologyKey": "kubernetes.io/hostname",
        "labelSelector": {"matchLabels": {"app.kubernetes.io/instance": "demo"}},
    });
    let affinity =
        json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
    json!({"size": size, "version": "3.5.21", "podTemplate": {"affinity": affinity}})
}

#[test]
fn cluster_id_is_recorded_first_and_no_member_config_bootstraps() {
    for size in [1, 3] {
        simulate(1, async |simulation| {
            let stage = Stage::set(&simulation).await;
            stage.create(size).await;
            while stage.status().await["phase"] != "Running" {
                let has_members = !stage.all::<StatefulSet>().await.is_empty();
                let status = stage.status().await;
                assert!(!has_members || status["clusterID"].is_string(), "{status}");
                assert!(!status.to_string().contains("QuorumLost"), "{status}");
                let files = json!(stage.all::<ConfigMap>().await).to_string();
                assert!(!files.contains("initial-cluster-state: new"), "{files}");
                sleep(Duration::from_millis(10)).await;
            }
            let members: Vec<String> = (0..size).map(|it| format!("demo-{it}")).collect();
            stage.until("only members", async || pod_names(&stage).await == members).await;
        })
        .expect("the simulation ends");
    }
}

#[test]
fn an_image_without_etcdutl_bootstraps() {
    simulate(2, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let image = "registry.k8s.io/etcd:v3.5.21";
        stage.create_with(json!({"size": 3, "version": "3.5.21", "image": image})).await;
        stage.until_settled(3).await;
        stage.put(0, "key", "value").await;
        assert_eq!(stage.get(2, "key").await.as_deref(), Some("value"));
    })
    .expect("the simulation ends");
}

#[test]
fn a_wrong_image_is_reported_and_can_be_corrected_together_with_the_size() {
    simulate(3, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create_with(json!({"size": 3, "version": "3.5.21", "image": MISSING_IMAGE})).await;
        wait_for_degraded_message(&stage, "demo-0-seed: ").await;
        assert!(stage.status().await["clusterID"].is_null());
        stage.edit(json!({"size": 1, "image": null})).await;
        stage.until_settled(1).await;
        stage.until("one pod", async || pod_names(&stage).await == ["demo-0"]).await;
    })
    .expect("the simulation ends");
}

#[test]
fn a_pvc_that_is_deleted_during_seeding_is_seeded_again() {
    simulate(4, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create_with(json!({"size": 1, "version": "3.5.21", "image": MISSING_IMAGE})).await;
        wait_for_degraded_message(&stage, "demo-0-seed: ").await;
        let claims = stage.objects::<PersistentVolumeClaim>();
        let name = stage.claim_of(0).await;
        let old = claims.get(&name).await.expect("a PVC").uid();
        claims.delete(&name, &DeleteParams::default()).await.expect("it is deleted");
        stage.edit(json!({"image": null})).await;
        stage.until_settled(1).await;
        assert_ne!(claims.get(&name).await.expect("a PVC").uid(), old);
    })
    .expect("the simulation ends");
}

#[test]
fn scaling_to_zero_during_seeding_deletes_the_seed_pods() {
    simulate(5, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create_with(json!({"size": 3, "version": "3.5.21", "image": MISSING_IMAGE})).await;
        stage.until("three seeds", async || pod_names(&stage).await.len() == 3).await;
        stage.scale(0).await;
        stage.until("no pods", async || pod_names(&stage).await.is_empty()).await;
        stage.edit(json!({"size": 3, "image": null})).await;
        stage.until_settled(3).await;
    })
    .expect("the simulation ends");
}

#[test]
fn required_anti_affinity_holds_and_a_majority_starts_without_the_rest() {
    for seed in 6..10 {
        simulate(seed, async |simulation| {
            let stage = Stage::set(&simulation).await;
            stage.create_with(one_member_per_node_spec(5)).await;
            stage.until("three members", async || stage.status().await["readyReplicas"] == 3).await;
            stage.put(0, "key", "value").await;
            let is_told = async || stage.status().await.to_string().contains("Unschedulable");
            stage.until("the fourth member is reported as unschedulable", is_told).await;
        })
        .expect("the simulation ends");
    }
}

#[test]
fn lowering_the_size_unblocks_a_bootstrap_that_has_no_majority() {
    simulate(7, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create_with(one_member_per_node_spec(7)).await;
        wait_for_degraded_message(&stage, "3 of 7 volumes are initialized").await;
        stage.scale(3).await;
        stage.until_settled(3).await;
        stage.put(0, "key", "value").await;
        assert_eq!(stage.get(2, "key").await.as_deref(), Some("value"));
        let claims = async || stage.all::<PersistentVolumeClaim>().await.len();
        stage.until("three PVCs", async || claims().await == 3).await;
    })
    .expect("the simulation ends");
}

#[test]
fn a_foreign_pod_with_the_name_of_a_seed_is_reported() {
    simulate(8, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let pod = json!({
            "metadata": {"name": "demo-0-seed"},
            "spec": {"containers": [{"name": "other", "image": MISSING_IMAGE}]},
        });
        let (pods, pod) = (stage.objects::<Pod>(), serde_json::from_value(pod).expect("a pod"));
        pods.create(&PostParams::default(), &pod).await.expect("it is created");
        stage.create(1).await;
        wait_for_degraded_message(&stage, "a Pod named demo-0-seed").await;
        pods.delete("demo-0-seed", &DeleteParams::default()).await.expect("it is deleted");
        stage.until_settled(1).await;
    })
    .expect("the simulation ends");
}

/// The operator's manifest, without the permission to patch pods.
fn manifest_without_pod_patches() -> Vec<Value> {
    let text = include_str!("../../../kind-config/operator/operator.yaml");
    let mut manifest: Vec<Value> = serde_saphyr::from_multiple(text).expect("valid YAML");
    let rules = manifest.iter_mut().filter_map(|it| it.get_mut("rules")?.as_array_mut());
    for rule in rules.flatten().filter(|it| it["resources"] == json!(["pods"])) {
        rule["verbs"].as_array_mut().expect("a list").retain(|it| it != "patch");
    }
    manifest
}

#[test]
fn a_rejected_annotation_is_not_repeated_and_does_not_hide_why_a_seed_pod_is_stuck() {
    simulate(9, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let manifest = manifest_without_pod_patches();
        stage.sim.world.enforce_operator_roles(&manifest, "default").expect("a ServiceAccount");
        let pod = json!({
            "volumes": [{"name": "extra", "secret": {"secretName": "missing"}}],
            "containers": [{"name": "etcd", "volumeMounts": [{"name": "extra", "mountPath": "/x"}]}],
        });
        stage.create_with(json!({"size": 1, "podTemplate": {"spec": pod}})).await;
        let patches = || {
            let calls = stage.operator.call_counter().counts().kubernetes;
            calls.get("PATCH pods").copied().unwrap_or_default()
        };
        stage.until("the operator tries to annotate the pod", async || patches() > 0).await;
        // Nothing should happen in this minute, so there is no condition to wait for.
        sleep(Duration::from_secs(60)).await;
        assert_eq!(patches(), 1);
        let status = stage.status().await.to_string();
        assert!(status.contains("0 of 1 volumes are initialized"), "{status}");
        assert!(!status.contains("KubernetesRefuses"), "{status}");
    })
    .expect("the simulation ends");
}

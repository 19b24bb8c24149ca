//! Tests that spec typos, fields pruned by an older CRD and clusters of another operator cause no damage.

use std::time::Duration;

use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{Pod, Service},
        events::v1::Event,
    },
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use operator::api::{BackupPhase, EtcdBackup};
use serde_json::{Value, json};
use simulator::determinism::simulate;
use tokio::time::sleep;

use crate::{
    backups::{create_cluster_with_backup_volume, volume_store},
    one_cluster::{IMAGE_VERSION, Stage},
};

async fn pod_uids(stage: &Stage) -> Vec<Option<String>> {
    let pods = stage.all::<Pod>().await;
    pods.iter().map(ResourceExt::uid).collect()
}

/// Applies `spec` with a forced server-side apply, like a GitOps tool. Panics on rejection, because such tools then
/// delete the object.
async fn force_apply(stage: &Stage, spec: &Value) {
    let manifest = Patch::Apply(json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
        "metadata": {"name": "demo"}, "spec": spec,
    }));
    let params = PatchParams::apply("gitops").force();
    let applied = stage.clusters().patch("demo", &params, &manifest).await;
    applied.unwrap_or_else(|error| panic!("{spec} is refused: {error}"));
}

#[test]
fn typo_is_reported_and_the_last_valid_spec_is_reconciled() {
    let run = simulate(71, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(3).await;
        stage.until_settled(3).await;
        let before = pod_uids(&stage).await;
        let suites = |list| json!({"flags": {"cipher-suites": list}});
        for (wrong, place) in [
            (json!({"size": 11}), "spec.size"),
            (json!({"version": "latest"}), "version"),
            (json!({"version": 3.6}), "version"),
            (json!({"storage": {"retentionPolicy": "Keep"}}), "spec.storage.retentionPolicy"),
            (json!({"options": {"quotaBackendBytes": "much"}}), "spec.options.quotaBackendBytes"),
            (json!({"tls": {"secretRef": {"name": "a"}, "issuerRef": {"name": "b"}}}), "spec.tls"),
            (json!({"backup": {"store": {}}}), "spec.backup.store"),
            (json!({"tls": {}, "options": suites("TLS_AES_128_GCM_SHA256")}), "HTTP/2"),
            (
                json!({"tls": {}, "options": suites("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256")}),
                "ECDSA",
            ),
        ] {
            force_apply(&stage, &wrong).await;
            let told = async || {
                let (_, reason, message) = stage.condition("Ready").await;
                reason == "InvalidSpec" && message.contains(place)
            };
            stage.until(place, told).await;
            assert_eq!(pod_uids(&stage).await, before, "{wrong}");
        }
        stage.delete_pod_and_volume(1).await;
        let away = async || stage.status().await["readyReplicas"] == 2;
        stage.until("away", away).await;
        stage.until_members(3).await;
        force_apply(&stage, &json!({"size": 1, "version": IMAGE_VERSION})).await;
        stage.until_settled(1).await;
    });
    run.expect("a simulation");
}

#[test]
fn typo_in_the_backup_spec_loses_no_backups() {
    let run = simulate(75, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let keep = json!({"last": 100, "daily": 0, "weekly": 0});
        let options = json!({"schedule": "*/10 * * * *", "store": volume_store(), "keep": keep});
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": options})).await;
        let wrong = json!({"store": {"volume": {"claimName": "nowhere"}}, "keep": {"last": 5000}});
        stage.edit(json!({"backup": wrong})).await;
        sleep(Duration::from_secs(2 * 3600)).await;
        let made = stage.all::<EtcdBackup>().await;
        let there = made.iter().filter_map(|it| it.status.as_ref());
        let there = there
            .filter(|it| it.phase == BackupPhase::Completed && json!(it.store) == volume_store());
        assert!(there.count() > 10, "made, and not deleted: {made:?}");
    });
    run.expect("a simulation");
}

#[test]
fn unambiguous_misspellings_are_accepted() {
    let run = simulate(72, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let spec = json!({
            "size": 1, "version": format!("v{IMAGE_VERSION}\n"), "storage": {"Size": "2 GiB"},
            "options": {"quotaBackendBytes": "512Mi", "heartbeatIntervalMs": "200ms"},
            "resources": {"limits": {"cpu": 0.5}}, "tls": false,
        });
        force_apply(&stage, &spec).await;
        stage.until_settled(1).await;
        let status = stage.status().await;
        assert_eq!(
            (&status["version"], &status["volumeSize"]),
            (&json!(IMAGE_VERSION), &json!("2Gi"))
        );
    });
    run.expect("a simulation");
}

/// Returns the EtcdCluster CRD: the current one or, if `is_old`, one without TLS and backup fields.
fn cluster_crd(is_old: bool) -> CustomResourceDefinition {
    let mut crd = json!(operator::cluster_crd());
    if is_old {
        let schema = "/spec/versions/0/schema/openAPIV3Schema/properties";
        let mut drop = |part: &str, fields: &[&str]| {
            let known = crd.pointer_mut(&format!("{schema}/{part}/properties")).expect("fields");
            let known = known.as_object_mut().expect("fields");
            fields.iter().for_each(|field| std::mem::drop(known.remove(*field)));
        };
        drop("spec", &["tls", "backup", "networkPolicy", "defragmentation"]);
        let newer = ["tls", "backup", "retentionPolicy", "keptVolumes", "lostAtIndex"];
        drop("status", &newer);
        // The old CRD pruned unknown fields.
        let spec = crd.pointer_mut(&format!("{schema}/spec"));
        let spec = spec.and_then(serde_json::Value::as_object_mut);
        std::mem::drop(spec.and_then(|it| it.remove("x-kubernetes-preserve-unknown-fields")));
    }
    serde_json::from_value(crd).expect("a definition")
}

async fn replace_crd(stage: &Stage, is_old: bool) {
    let definitions: Api<CustomResourceDefinition> = Api::all(stage.user.clone());
    let name = "etcdclusters.etcd.etcd.io";
    let mut next = cluster_crd(is_old);
    let live = definitions.get(name).await.expect("it is there");
    next.metadata.resource_version = live.resource_version();
    let replaced = definitions.replace(name, &PostParams::default(), &next).await;
    replaced.expect("to replace the definition");
    sleep(Duration::from_secs(5)).await;
}

#[test]
fn temporary_crd_downgrade_does_not_disable_tls() {
    let run = simulate(73, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let backup =
            json!({"store": {"volume": {"claimName": "backups"}}, "schedule": "0 3 * * *"});
        let spec =
            json!({"size": 3, "version": IMAGE_VERSION, "tls": {}, "backup": backup.clone()});
        stage.create_with(spec).await;
        let calm = async || stage.condition("Progressing").await.1 == "UpToDate";
        stage.until("settled", calm).await;
        let before = pod_uids(&stage).await;
        replace_crd(&stage, true).await;
        stage.annotate("somebody", "was here").await;
        sleep(Duration::from_secs(30)).await;
        replace_crd(&stage, false).await;
        sleep(Duration::from_secs(90)).await;
        let spec = stage.clusters().get("demo").await.expect("it is there").data["spec"].clone();
        assert_eq!((&spec["tls"], &spec["backup"]), (&Value::Null, &Value::Null), "dropped");
        assert_eq!(pod_uids(&stage).await, before, "members were restarted without TLS");
        assert!(stage.status().await["tls"].is_object());
        assert!(stage.condition("Ready").await.2.contains("spec.tls"));
        // TLS is only turned off when the user disables it explicitly.
        stage.edit(json!({"tls": {"mode": "Disabled"}, "backup": backup})).await;
        let plain = async || {
            let endpoints = stage.status().await["endpoints"].to_string();
            endpoints.contains("http://") && !endpoints.contains("https://")
        };
        stage.until("without TLS", plain).await;
    });
    run.expect("a simulation");
}

#[test]
fn a_cluster_of_another_operator_is_left_alone() {
    let run = simulate(74, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.operator.stop();
        stage.create(3).await;
        let cluster = stage.clusters().get("demo").await.expect("it is there");
        let labels = json!({
            "app.kubernetes.io/name": "etcd", "app.kubernetes.io/instance": "demo",
            "app.kubernetes.io/managed-by": "etcd-operator", "etcd.etcd.io/cluster": "demo",
        });
        let set: StatefulSet = serde_json::from_value(json!({
            "metadata": {"name": "demo", "labels": labels, "ownerReferences": [{
                "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "name": "demo",
                "uid": cluster.uid(), "controller": true,
            }]},
            "spec": {
                "replicas": 0, "serviceName": "demo-peer", "selector": {"matchLabels": labels},
                "template": {
                    "metadata": {"labels": labels},
                    "spec": {"containers": [{"name": "etcd", "image": "etcd"}]},
                },
            },
        }))
        .expect("a StatefulSet");
        let made = stage.objects().create(&PostParams::default(), &set).await;
        made.expect("to create it");
        let written = stage.clusters().get("demo").await.expect("it is there");
        let operator = stage.sim.world.start_operator(simulator::world::operator_options());
        let _operator = operator.expect("to start");
        sleep(Duration::from_secs(30)).await;
        let now = stage.clusters().get("demo").await.expect("it is there");
        assert_eq!(now.resource_version(), written.resource_version(), "something was written");
        let services = stage.all::<Service>().await;
        assert!(!services.iter().any(|it| it.name_any().starts_with("demo")));
        let events = stage.all::<Event>().await;
        let told =
            events.iter().filter(|it| it.reason.as_deref() == Some("ManagedByOtherOperator"));
        assert!(told.count() > 0, "{events:?}");
    });
    run.expect("a simulation");
}

#[test]
fn a_new_cluster_with_an_invalid_spec_has_an_observed_generation() {
    let run = simulate(71, async |simulation| {
        let stage = Stage::set(&simulation).await;
        force_apply(&stage, &json!({"size": 3, "version": "latest"})).await;
        stage.until("rejected", async || stage.condition("Ready").await.1 == "InvalidSpec").await;
        let status = stage.status().await;
        assert_eq!(status["observedGeneration"], 1, "{status}");
        let conditions = status["conditions"].as_array().expect("conditions");
        assert!(conditions.iter().all(|it| it["observedGeneration"] == 1), "{status}");
    });
    run.expect("a simulation");
}

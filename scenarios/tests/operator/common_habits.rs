//! Tests labels on all objects, and `kubectl rollout restart`.

use std::{collections::BTreeSet, time::Duration};

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
};
use kube::{
    ResourceExt,
    api::{ObjectMeta, Patch, PatchParams},
};
use serde_json::json;
use simulator::determinism::simulate;
use tokio::time::sleep;

use crate::one_cluster::Stage;

/// Returns the metadata of the cluster's objects, except for its PVCs.
async fn owned_objects(stage: &Stage) -> Vec<ObjectMeta> {
    let mut all = Vec::new();
    all.extend(stage.all::<StatefulSet>().await.into_iter().map(|it| it.metadata));
    all.extend(stage.all::<Service>().await.into_iter().map(|it| it.metadata));
    all.extend(stage.all::<Secret>().await.into_iter().map(|it| it.metadata));
    all.extend(stage.all::<ConfigMap>().await.into_iter().map(|it| it.metadata));
    all.extend(stage.all::<PodDisruptionBudget>().await.into_iter().map(|it| it.metadata));
    all.extend(stage.all::<NetworkPolicy>().await.into_iter().map(|it| it.metadata));
    all.extend(stage.all::<Pod>().await.into_iter().map(|it| it.metadata));
    all.retain(|it| it.owner_references.is_some());
    all
}

fn names_with(objects: &[ObjectMeta], key: &str) -> Vec<String> {
    let has_key = |it: &&ObjectMeta| {
        [&it.labels, &it.annotations].into_iter().flatten().any(|it| it.contains_key(key))
    };
    objects.iter().filter(has_key).filter_map(|it| it.name.clone()).collect()
}

#[test]
fn common_metadata_reaches_every_object_and_can_be_changed() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let common = json!({"labels": {"cost": "1"}, "annotations": {"contact": "shop"}});
        let tls = json!({"clientSecretMetadata": {"annotations": {"copy": "yes"}}});
        let spec = json!({"size": 3, "commonMetadata": common, "tls": tls, "networkPolicy": {}});
        stage.create_with(spec).await;
        let is_ready = async || {
            stage.condition("Ready").await.0 == "True" && stage.all::<Pod>().await.len() == 3
        };
        stage.until("ready, without seed pods", is_ready).await;
        let mut objects = owned_objects(&stage).await;
        objects
            .extend(stage.all::<PersistentVolumeClaim>().await.into_iter().map(|it| it.metadata));
        assert!(objects.len() >= 16, "{}", objects.len());
        assert_eq!(names_with(&objects, "cost").len(), objects.len());
        assert_eq!(names_with(&objects, "contact").len(), objects.len());
        assert_eq!(names_with(&objects, "copy"), ["demo-client-tls"]);

        let common = json!({"labels": {"cost": null, "team": "a"}, "annotations": null});
        stage.edit(json!({"commonMetadata": common, "tls": {"clientSecretMetadata": null}})).await;
        let is_changed = async || {
            let objects = owned_objects(&stage).await;
            ["cost", "contact", "copy"].iter().all(|key| names_with(&objects, key).is_empty())
                && names_with(&objects, "team").len() == objects.len()
        };
        stage.until("the metadata has changed", is_changed).await;
    })
    .expect("a simulation");
}

#[test]
fn rollout_restart_replaces_each_pod_once() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create_with(json!({"size": 3, "maintenance": {}})).await;
        stage.until_settled(3).await;
        let uids = async || -> BTreeSet<_> {
            let pods = stage.all::<Pod>().await.into_iter();
            pods.filter(|it| !it.name_any().ends_with("-seed")).filter_map(|it| it.uid()).collect()
        };
        let before = uids().await;
        let annotations = json!({"kubectl.kubernetes.io/restartedAt": "2030-01-01T00:00:00Z"});
        let patch =
            Patch::Merge(json!({"spec": {"template": {"metadata": {"annotations": annotations}}}}));
        let sets = stage.objects::<StatefulSet>();
        sets.patch("demo", &PatchParams::default(), &patch).await.expect("a StatefulSet");
        stage.until("all pods are new", async || uids().await.is_disjoint(&before)).await;
        stage.until_settled(3).await;
        let after = uids().await;
        sleep(Duration::from_secs(60)).await;
        assert_eq!(uids().await, after);
    })
    .expect("a simulation");
}

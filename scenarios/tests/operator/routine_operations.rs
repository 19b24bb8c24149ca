//! Tests routine user edits and mistakes, and reverting them, in a simulated world.

use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};
use kube::{
    ResourceExt,
    api::{DeleteParams, Patch, PatchParams},
};
use operator::{
    api::PAUSED_ANNOTATION, resources::stateful_set::PVC_REPLACEMENT_ALLOWED_ANNOTATION,
};
use serde_json::json;
use simulator::determinism::simulate;
use tokio::time::sleep;

use crate::one_cluster::{IMAGE_VERSION, Stage};

/// Deletes a member's PVC, which stays in `Terminating` while its pod runs.
async fn delete_claim(stage: &Stage, ordinal: u32) {
    let claim = stage.claim_of(ordinal).await;
    let claims = stage.objects::<PersistentVolumeClaim>();
    let deleted = claims.delete(&claim, &DeleteParams::default()).await;
    deleted.expect("it was there");
}

async fn pod_uids(stage: &Stage) -> Vec<Option<String>> {
    let pods = stage.all::<Pod>().await;
    pods.iter().map(ResourceExt::uid).collect()
}

#[test]
fn changed_retention_policy_takes_effect_immediately() {
    let run = simulate(61, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let spec = json!({"size": 1, "storage": {"retentionPolicy": "Delete"}});
        stage.create_with(spec).await;
        stage.until_settled(1).await;
        let policy = async |wanted: &str| {
            let edit = json!({"storage": {"retentionPolicy": wanted}});
            stage.edit(edit).await;
            let in_force = async || stage.status().await["retentionPolicy"] == wanted;
            stage.until(wanted, in_force).await;
        };
        policy("Retain").await;
        policy("Delete").await;
        policy("Retain").await;
        let (clusters, params) = (stage.clusters(), DeleteParams::default());
        let deleted = clusters.delete("demo", &params).await;
        deleted.expect("it was there");
        stage.until("stopped", async || stage.all::<Pod>().await.is_empty()).await;
        sleep(Duration::from_secs(30)).await;
        let kept = stage.all::<PersistentVolumeClaim>().await;
        assert_eq!(kept.len(), 1, "the data is gone");
    });
    run.expect("a simulation");
}

#[test]
fn image_version_mismatch_does_not_hide_an_outage() {
    let run = simulate(62, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let image = format!("gcr.io/etcd-development/etcd:v{IMAGE_VERSION}");
        let spec = json!({"size": 3, "version": IMAGE_VERSION, "image": image});
        stage.create_with(spec).await;
        stage.until_settled(3).await;
        let before = pod_uids(&stage).await;
        // The user changes `spec.version` but forgets the image tag.
        stage.edit(json!({"version": "3.5.26"})).await;
        let refused = async || stage.condition("Ready").await.1 == "InvalidSpec";
        stage.until("refused", refused).await;
        assert!(stage.condition("Ready").await.2.contains("the tag"));
        assert_eq!(pod_uids(&stage).await, before, "no member may be restarted");
        stage.delete_pod_and_volume(1).await;
        let degraded = async || stage.status().await["readyReplicas"] == 2;
        stage.until("told", degraded).await;
        stage.until_members(3).await;
        stage.edit(json!({"version": IMAGE_VERSION})).await;
        stage.until_settled(3).await;
    });
    run.expect("a simulation");
}

#[test]
fn a_smaller_volume_that_an_earlier_release_rejected_changes_nothing() {
    let run = simulate(63, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let spec = json!({"size": 1, "storage": {"size": "8Gi"}});
        stage.create_with(spec).await;
        stage.until_settled(1).await;
        let before = pod_uids(&stage).await;
        // The pause keeps this operator from seeing the PVC, as an earlier release left it, match the spec.
        stage.annotate(PAUSED_ANNOTATION, "true").await;
        stage.until("paused", async || stage.condition("Progressing").await.1 == "Paused").await;
        let patch = Patch::Merge(
            json!({"metadata": {"annotations": {PVC_REPLACEMENT_ALLOWED_ANNOTATION: null}}}),
        );
        let (claims, claim) = (stage.objects::<PersistentVolumeClaim>(), stage.claim_of(0).await);
        claims.patch(&claim, &PatchParams::default(), &patch).await.expect("a PVC");
        stage.edit(json!({"storage": {"size": "1Gi"}})).await;
        stage.patch(json!({"metadata": {"annotations": {PAUSED_ANNOTATION: null}}})).await;
        let refused = async || stage.condition("Ready").await.1 == "VolumeShrinkRefused";
        stage.until("refused", refused).await;
        sleep(Duration::from_secs(30)).await;
        assert_eq!(pod_uids(&stage).await, before, "the quota has changed");
    });
    run.expect("a simulation");
}

#[test]
fn scaling_to_zero_keeps_data_when_pvcs_are_terminating() {
    for size in [1, 3] {
        let run = simulate(64, async |simulation| {
            let stage = Stage::set(&simulation).await;
            stage.create(size).await;
            stage.until_settled(size as usize).await;
            stage.put(0, "precious", "data").await;
            for ordinal in 0..size {
                delete_claim(&stage, ordinal).await;
            }
            stage.scale(0).await;
            let stopped = async || stage.status().await["phase"] == "Stopped";
            stage.until("stopped", stopped).await;
            stage.scale(1).await;
            stage.until_settled(1).await;
            let pod = stage.all::<Pod>().await.remove(0).name_any();
            let ordinal = pod.trim_start_matches("demo-").parse().expect("a number");
            let kept = stage.get(ordinal, "precious").await;
            assert_eq!(kept.as_deref(), Some("data"));
        });
        run.expect("a simulation");
    }
}

#[test]
fn a_cluster_shrinks_although_a_claim_was_deleted_before() {
    let run = simulate(65, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(3).await;
        stage.until_settled(3).await;
        stage.put(0, "precious", "data").await;
        delete_claim(&stage, 0).await;
        // Scale down before the replacement member has started.
        let joins = async || stage.all::<Pod>().await.len() == 4;
        stage.until("replaced", joins).await;
        stage.scale(1).await;
        stage.until_members(1).await;
    });
    run.expect("a simulation");
}

#[test]
fn modified_service_selector_is_reverted() {
    let run = simulate(66, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(1).await;
        stage.until_settled(1).await;
        let (services, params) = (stage.objects::<Service>(), PatchParams::default());
        let selector = async || {
            let service = services.get("demo-client").await.expect("a Service");
            service.spec.and_then(|spec| spec.selector)
        };
        let before = selector().await;
        let pin = json!({"spec": {"selector": {"statefulset.kubernetes.io/pod-name": "demo-0"}}});
        let pin = Patch::Merge(pin);
        let pinned = services.patch("demo-client", &params, &pin).await;
        pinned.expect("an answer");
        assert_ne!(selector().await, before);
        stage.until("restored", async || selector().await == before).await;
    });
    run.expect("a simulation");
}

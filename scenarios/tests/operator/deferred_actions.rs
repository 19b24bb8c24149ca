//! Tests that an action which cannot proceed does not hold up unrelated work.

use k8s_openapi::api::{
    core::v1::{Node, PersistentVolumeClaim, Pod},
    storage::v1::StorageClass,
};
use kube::{
    Api, ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};
use simulator::determinism::simulate;

use crate::one_cluster::Stage;

/// Creates a one-member cluster whose restart waits because its node is cordoned.
async fn defer_restart_on_cordoned_node(stage: &Stage) {
    defer_restart_on_node_with(stage, json!({"unschedulable": true})).await;
}

async fn defer_restart_on_node_with(stage: &Stage, node_spec: Value) {
    stage.create(1).await;
    stage.until_settled(1).await;
    let pod = stage.objects::<Pod>().get("demo-0").await.expect("a pod");
    let node = pod.spec.and_then(|it| it.node_name).expect("a node");
    let nodes: Api<Node> = Api::all(stage.user.clone());
    let change = Patch::Merge(json!({"spec": node_spec}));
    nodes.patch(&node, &PatchParams::default(), &change).await.expect("patched");
    stage.edit(json!({"resources": {"limits": {"memory": "768Mi"}}})).await;
    let is_deferred = async || stage.condition("Progressing").await.1 == "NodeUnschedulable";
    stage.until("the restart is deferred", is_deferred).await;
}

#[test]
fn a_restart_waits_for_a_node_under_disk_pressure() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let taint = json!({"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"});
        defer_restart_on_node_with(&stage, json!({"taints": [taint]})).await;
        assert_eq!(stage.condition("Available").await.0, "True");
    })
    .expect("the simulation finishes");
}

#[test]
fn volumes_are_expanded_while_a_restart_waits_for_a_cordoned_node() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        defer_restart_on_cordoned_node(&stage).await;

        stage.edit(json!({"storage": {"size": "100Gi"}})).await;
        let is_expanded = async || {
            let claims = stage.all::<PersistentVolumeClaim>().await;
            json!(claims[0].spec)["resources"]["requests"]["storage"] == "100Gi"
        };
        stage.until("the PVC is expanded", is_expanded).await;
        assert_eq!(stage.condition("Progressing").await.1, "NodeUnschedulable");
    })
    .expect("the simulation finishes");
}

#[test]
fn a_rejected_expansion_is_reported_while_a_restart_waits_for_a_cordoned_node() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        defer_restart_on_cordoned_node(&stage).await;
        let classes: Api<StorageClass> = Api::all(stage.user.clone());
        let listed = classes.list(&ListParams::default()).await.expect("the StorageClasses");
        let forbid = Patch::Merge(json!({"allowVolumeExpansion": false}));
        for class in &listed.items {
            classes
                .patch(&class.name_any(), &PatchParams::default(), &forbid)
                .await
                .expect("patched");
        }

        stage.edit(json!({"storage": {"size": "100Gi"}})).await;
        let is_reported = async || {
            let (_, reason, message) = stage.condition("Progressing").await;
            reason == "NodeUnschedulable" && message.contains("rejected the volume expansion")
        };
        stage.until("both problems are reported", is_reported).await;
        assert_eq!(stage.condition("Degraded").await.1, "VolumeExpansionRefused");
    })
    .expect("the simulation finishes");
}

//! Tests that an action which cannot proceed does not hold up unrelated work.

use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::json;
use simulator::determinism::simulate;

use crate::one_cluster::Stage;

#[test]
fn volumes_are_expanded_while_a_restart_waits_for_a_cordoned_node() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(1).await;
        stage.until_settled(1).await;
        let pod = stage.objects::<Pod>().get("demo-0").await.expect("a pod");
        let node = pod.spec.and_then(|it| it.node_name).expect("a node");
        let nodes: Api<Node> = Api::all(stage.user.clone());
        let cordon = Patch::Merge(json!({"spec": {"unschedulable": true}}));
        nodes.patch(&node, &PatchParams::default(), &cordon).await.expect("cordoned");
        stage.edit(json!({"resources": {"limits": {"memory": "768Mi"}}})).await;
        let is_deferred = async || stage.condition("Progressing").await.1 == "NodeUnschedulable";
        stage.until("the restart is deferred", is_deferred).await;

        stage.edit(json!({"storage": {"size": "100Gi"}})).await;
        let is_expanded = async || {
            let claims = stage.all::<PersistentVolumeClaim>().await;
            json!(claims[0].spec)["resources"]["requests"]["storage"] == "100Gi"
        };
        stage.until("the PVC is expanded", is_expanded).await;
        assert!(is_deferred().await);
    })
    .expect("the simulation finishes");
}

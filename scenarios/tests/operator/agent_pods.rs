//! Tests where backup, archiver and restore pods are scheduled, and what follows if they are lost or fit nowhere.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{Api, ResourceExt, api::DeleteParams};
use serde_json::{Value, json};
use simulator::{determinism::simulate, kubernetes::kubelet::NodePowerState};
use tokio::time::{Instant, sleep};

use crate::{
    backups::{
        backup_status, create_cluster_with_backup_volume, request_backup, volume_store,
        wait_for_backup,
    },
    one_cluster::Stage,
};

async fn find_pod(stage: &Stage, name: &str) -> Option<Pod> {
    stage.objects::<Pod>().get_opt(name).await.expect("an answer")
}

/// Powers off every node but that of the only member, and waits for the taints.
async fn power_off_empty_nodes(stage: &Stage) {
    let used = find_pod(stage, "demo-0").await.and_then(|it| it.spec?.node_name);
    let nodes = Api::<Node>::all(stage.clusters().into_client());
    let list = async || nodes.list(&Default::default()).await.expect("an answer").items;
    for node in list().await.iter().filter(|it| it.metadata.name != used) {
        stage.sim.world.set_node_power(&node.name_any(), NodePowerState::Off);
    }
    let is_tainted = |it: &Node| it.spec.as_ref().is_some_and(|it| it.taints.is_some());
    let is_noticed =
        async || list().await.iter().all(|it| it.metadata.name == used || is_tainted(it));
    stage.until("tainted", is_noticed).await;
}

#[test]
fn a_backup_avoids_dead_nodes_whatever_the_members_tolerate() {
    let unreachable = json!({"key": "node.kubernetes.io/unreachable", "operator": "Exists"});
    for toleration in [json!({"operator": "Exists"}), unreachable] {
        simulate(1, async |simulation| {
            let stage = Stage::set(&simulation).await;
            // The large request makes the scheduler prefer the empty nodes.
            let spec = json!({
                "podTemplate": {"tolerations": [toleration]},
                "resources": {"requests": {"memory": "9Gi"}},
            });
            create_cluster_with_backup_volume(&stage, 1, spec).await;
            power_off_empty_nodes(&stage).await;
            request_backup(&stage, "b").await;
            assert_eq!(wait_for_backup(&stage, "b").await.attempts, 1, "{toleration}");
        })
        .unwrap();
    }
}

#[test]
fn each_lost_backup_pod_doubles_the_delay_of_the_next() {
    simulate(2, async |simulation| {
        let stage = Stage::set(&simulation).await;
        // The pods stay Pending, so that none completes before it is deleted.
        let backup = json!({"store": volume_store(), "resources": {"requests": {"memory": "9Ti"}}});
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": backup})).await;
        request_backup(&stage, "b").await;
        stage.until("begun", async || find_pod(&stage, "b-1-backup").await.is_some()).await;
        for (attempt, seconds) in [(1, 10), (2, 20), (3, 40)] {
            let [pod, next] = [attempt, attempt + 1].map(|it| format!("b-{it}-backup"));
            let deleted = Instant::now();
            stage.objects::<Pod>().delete(&pod, &DeleteParams::default()).await.unwrap();
            stage.until("retried", async || find_pod(&stage, &next).await.is_some()).await;
            assert!(deleted.elapsed() >= Duration::from_secs(seconds), "{attempt}");
            // The operator records the attempt just after it creates the pod.
            let is_recorded = async || backup_status(&stage, "b").await.attempts > attempt;
            stage.until("recorded", is_recorded).await;
        }
    })
    .unwrap();
}

#[test]
fn an_unschedulable_backup_pod_has_a_next_step() {
    simulate(3, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let backup = json!({"store": volume_store(), "resources": {"requests": {"memory": "9Ti"}}});
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": backup})).await;
        request_backup(&stage, "b").await;
        sleep(Duration::from_mins(5)).await;
        let action = async || stage.status().await["nextSteps"][0]["actions"][0].clone();
        assert_eq!(action().await, json!({"provide": {"need": "Node", "subject": "b-1-backup"}}));
        stage.edit(json!({"backup": {"resources": null}})).await;
        wait_for_backup(&stage, "b").await;
        stage.until("withdrawn", async || action().await == Value::Null).await;
    })
    .unwrap();
}

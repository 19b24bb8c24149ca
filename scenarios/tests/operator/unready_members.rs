//! Tests the status of a cluster that has quorum although every member fails its readiness probe.

use std::time::Duration;

use etcd_client::{AlarmAction, AlarmType};
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;
use simulator::determinism::simulate;
use tokio::time::sleep;

use crate::one_cluster::{IMAGE_VERSION, Stage};

#[test]
fn a_corrupt_alarm_is_not_reported_as_a_quorum_loss() {
    simulate(20, async |simulation| {
        let stage = Stage::set(&simulation).await;
        // With the hash check on, the readiness probe ignores the alarm.
        let options = json!({"compactHashCheck": false});
        stage.create_with(json!({"size": 2, "version": IMAGE_VERSION, "options": options})).await;
        stage.until_settled(2).await;
        stage.put(0, "key", "value").await;
        assert!(stage.sim.pods.corrupt_database("default", "demo-1"));
        let mut client = stage.etcd(0).await.expect("a connection");
        client.alarm(AlarmAction::Activate, AlarmType::Corrupt, None).await.expect("an alarm");
        let is_unready = |pod: &Pod| json!(pod.status)["containerStatuses"][0]["ready"] == false;
        stage.until("unready", async || stage.all::<Pod>().await.iter().all(is_unready)).await;
        for _ in 0..200 {
            let reason = stage.condition("Available").await.1;
            assert!(["QuorumHealthy", "NoEndpoints"].contains(&reason.as_str()), "{reason}");
            sleep(Duration::from_millis(100)).await;
        }
    })
    .expect("the simulation finishes");
}

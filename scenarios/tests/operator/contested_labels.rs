//! Tests the operator against another writer that keeps changing a pod's `etcd.etcd.io/serving` label.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::{
    ResourceExt,
    api::{Patch, PatchParams},
};
use operator::resources::pod::IN_CLIENT_SERVICE_LABEL;
use serde_json::json;
use simulator::determinism::simulate;
use tokio::time::{Instant, sleep};

use crate::one_cluster::Stage;

const CONTEST_PERIOD: Duration = Duration::from_secs(3);

/// Sets the label of pod `demo-2` to `value` whenever the operator has changed it. Returns how often that was needed.
async fn count_reverts_of_label(stage: &Stage, value: &str) -> usize {
    let (pods, started, mut reverts) = (stage.objects::<Pod>(), Instant::now(), 0);
    let patch = Patch::Merge(json!({"metadata": {"labels": {IN_CLIENT_SERVICE_LABEL: value}}}));
    while started.elapsed() < CONTEST_PERIOD {
        if serving_label(stage).await != value {
            pods.patch("demo-2", &PatchParams::default(), &patch).await.expect("patched");
            reverts += 1;
        }
        sleep(Duration::from_millis(10)).await;
    }
    reverts
}

async fn serving_label(stage: &Stage) -> String {
    let pod = stage.objects::<Pod>().get("demo-2").await.expect("a pod");
    pod.labels()[IN_CLIENT_SERVICE_LABEL].clone()
}

#[test]
fn a_contested_serving_label_is_written_about_once_a_second() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(3).await;
        stage.until_settled(3).await;

        let reverts = count_reverts_of_label(&stage, "false").await;
        assert!((2..=5).contains(&reverts), "{reverts} writes against the operator's undrain");
        let stopped = Instant::now();
        stage.until("back in the Service", async || serving_label(&stage).await == "true").await;
        assert!(stopped.elapsed() < Duration::from_secs(2), "{:?}", stopped.elapsed());

        stage.scale(2).await;
        let reverts = count_reverts_of_label(&stage, "true").await;
        assert!((2..=5).contains(&reverts), "{reverts} writes against the operator's drain");
        stage.until_settled(2).await;
    })
    .expect("the simulation finishes");
}

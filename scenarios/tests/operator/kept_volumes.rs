//! Tests that a new cluster adopts the retained volumes of a deleted one after the `use-volumes` approval.

use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{ResourceExt, api::DeleteParams};
use serde_json::{Value, json};
use simulator::determinism::simulate;
use tokio::time::{Instant, sleep};

use crate::one_cluster::{IMAGE_VERSION, Stage};

const USE_VOLUMES: &str = "etcd.etcd.io/use-volumes";

fn spec(size: u32, more: &Value) -> Value {
    let mut spec = json!({"size": size, "version": IMAGE_VERSION});
    for (key, value) in more.as_object().expect("fields") {
        spec[key] = value.clone();
    }
    spec
}

/// Creates a three-member cluster, writes one key and deletes the cluster, which retains its volumes.
async fn delete_by_mistake(stage: &Stage, more: &Value) {
    stage.create_with(spec(3, more)).await;
    stage.until_settled(3).await;
    stage.put(0, "kept", "october").await;
    let noted = async || {
        let claims = stage.all::<PersistentVolumeClaim>().await;
        claims.iter().all(|it| it.annotations().contains_key("etcd.etcd.io/member"))
    };
    stage.until("the PVCs have member annotations", noted).await;
    delete(stage).await;
}

async fn delete(stage: &Stage) {
    let deleted = stage.clusters().delete("demo", &DeleteParams::default()).await;
    deleted.expect("it was there");
    let gone = async || stage.all::<Pod>().await.is_empty();
    stage.until("gone", gone).await;
}

/// Waits for `EarlierClusterKept` and returns the value that its message suggests for `annotation`.
async fn offered(stage: &Stage, annotation: &str) -> String {
    let refused = async || stage.condition("Degraded").await.1 == "EarlierClusterKept";
    stage.until("refused", refused).await;
    let told = stage.condition("Degraded").await.2;
    let word = told.split(&format!("{annotation}=")).nth(1);
    word.and_then(|it| it.split('`').next()).expect("a command").to_owned()
}

#[test]
fn a_cluster_that_was_deleted_by_mistake_goes_on_with_all_it_had() {
    let tls = json!({"tls": {"clientCertificates": false, "mode": "Preferred"}});
    for (seed, more) in [(61, json!({})), (62, tls)] {
        let run = simulate(seed, async |simulation| {
            let stage = Stage::set(&simulation).await;
            delete_by_mistake(&stage, &more).await;
            stage.create_with(spec(3, &more)).await;
            let word = offered(&stage, USE_VOLUMES).await;
            sleep(Duration::from_secs(30)).await;
            assert!(stage.all::<Pod>().await.is_empty(), "no pod may start before the approval");
            let began = Instant::now();
            stage.annotate(USE_VOLUMES, &word).await;
            stage.until_settled(3).await;
            assert!(began.elapsed() < Duration::from_secs(30), "{:?}", began.elapsed());
            assert_eq!(stage.get(2, "kept").await.as_deref(), Some("october"));
            // From here on the cluster behaves like any other, even without the annotation.
            stage.patch(json!({"metadata": {"annotations": {USE_VOLUMES: null}}})).await;
            stage.delete_pod_and_volume(1).await;
            stage.until_settled(3).await;
            stage.scale(1).await;
            stage.until_settled(1).await;
            stage.scale(3).await;
            stage.until_settled(3).await;
            assert_eq!(stage.get(2, "kept").await.as_deref(), Some("october"));
        });
        run.expect("a simulation");
    }
}

#[test]
fn two_volumes_of_three_are_enough_and_one_needs_another_word() {
    for lost in [1, 2] {
        let run = simulate(63, async |simulation| {
            let stage = Stage::set(&simulation).await;
            delete_by_mistake(&stage, &json!({})).await;
            let claims = stage.objects::<PersistentVolumeClaim>();
            for ordinal in 0..lost {
                let claim = stage.claim_of(ordinal).await;
                claims.delete(&claim, &DeleteParams::default()).await.expect("it was there");
            }
            stage.create_with(spec(3, &json!({}))).await;
            let word = offered(&stage, USE_VOLUMES).await;
            stage.annotate(USE_VOLUMES, &word).await;
            if lost == 2 {
                let recovery = "etcd.etcd.io/recover-quorum=";
                let told = async || stage.condition("Degraded").await.2.contains(recovery);
                stage.until("told", told).await;
                let told = stage.condition("Degraded").await.2;
                let word = told.split(recovery).nth(1).and_then(|it| it.split('`').next());
                stage.annotate("etcd.etcd.io/recover-quorum", word.expect("a command")).await;
            }
            stage.until_settled(3).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("october"));
        });
        run.expect("a simulation");
    }
}

#[test]
fn each_accident_needs_a_word_of_its_own_and_a_restore_comes_before_an_old_one() {
    let run = simulate(64, async |simulation| {
        let stage = Stage::set(&simulation).await;
        delete_by_mistake(&stage, &json!({})).await;
        let mut used = String::new();
        for accident in ["the first", "the second"] {
            stage.create_with(spec(3, &json!({}))).await;
            // Git still has the annotation value from the previous deletion.
            stage.annotate(USE_VOLUMES, &used).await;
            let word = offered(&stage, USE_VOLUMES).await;
            assert_ne!(word, used, "{accident}");
            stage.annotate(USE_VOLUMES, &format!(" {word}\n")).await;
            stage.until_settled(3).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("october"), "{accident}");
            used = word;
            delete(&stage).await;
        }
        // After starting empty by mistake, the user is still offered the older volumes.
        stage.create_with(spec(1, &json!({}))).await;
        let first = offered(&stage, "etcd.etcd.io/start-empty").await;
        stage.annotate("etcd.etcd.io/start-empty", &first).await;
        stage.until_settled(1).await;
        delete(&stage).await;
        stage.create_with(spec(3, &json!({}))).await;
        assert_ne!(offered(&stage, USE_VOLUMES).await, first);
        let told = stage.condition("Degraded").await.2;
        assert!(told.contains(&format!("with the UID {first}")), "{told}");
        stage.annotate(USE_VOLUMES, &first).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("october"));
    });
    run.expect("a simulation");
}

//! Tests that a running cluster keeps its size, image and backup encryption if the spec omits them.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams};
use operator::api::EtcdBackup;
use serde_json::json;
use simulator::determinism::simulate;
use tokio::time::sleep;

use crate::{
    backups::{create_cluster_with_backup_volume, request_backup, volume_store, wait_for_backup},
    one_cluster::{IMAGE_VERSION, Stage},
};

const RECIPIENT: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";

/// Long enough for the operator to start any change.
const REACTION_PERIOD: Duration = Duration::from_mins(2);

async fn image_of_first_member(stage: &Stage) -> Option<String> {
    let pod = stage.objects::<Pod>().get_opt("demo-0").await.expect("an answer")?;
    pod.spec?.containers.remove(0).image
}

#[test]
fn an_omitted_size_stays_until_the_cluster_is_scaled() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(5).await;
        stage.until_settled(5).await;
        stage.edit(json!({"size": null})).await;
        sleep(REACTION_PERIOD).await;
        assert_eq!(stage.members().await, Some(5));
        let scale = Patch::Merge(json!({"spec": {"replicas": 3}}));
        stage.clusters().patch_scale("demo", &PatchParams::default(), &scale).await.unwrap();
        stage.until_settled(3).await;
    })
    .unwrap();
}

#[test]
fn removing_a_size_below_the_default_undoes_it() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(1).await;
        stage.until_settled(1).await;
        stage.edit(json!({"size": null})).await;
        stage.until_settled(3).await;
    })
    .unwrap();
}

#[test]
fn an_omitted_image_stays_after_the_stateful_set_was_recreated() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create_with(json!({"size": 3, "version": IMAGE_VERSION})).await;
        stage.until_settled(3).await;
        let mirror = "quay.io/coreos/etcd";
        stage.edit(json!({"image": mirror, "storage": {"size": "512Mi"}})).await;
        sleep(2 * REACTION_PERIOD).await;
        stage.edit(json!({"image": null})).await;
        sleep(REACTION_PERIOD).await;
        let image = image_of_first_member(&stage).await.unwrap();
        assert!(image.starts_with(mirror), "{image}");
    })
    .unwrap();
}

#[test]
fn an_omitted_image_is_the_last_one_that_the_members_ran() {
    simulate(2, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let mirror = "quay.io/coreos/etcd";
        stage.create_with(json!({"size": 1, "version": IMAGE_VERSION, "image": mirror})).await;
        stage.until_settled(1).await;
        let running = image_of_first_member(&stage).await;
        stage.edit(json!({"image": null})).await;
        sleep(REACTION_PERIOD).await;
        assert_eq!(image_of_first_member(&stage).await, running);

        stage.edit(json!({"image": "nobody/has-this"})).await;
        let has_wrong_image =
            async || image_of_first_member(&stage).await.is_some_and(|it| it.contains("nobody"));
        stage.until("replaced", has_wrong_image).await;
        stage.edit(json!({"image": null})).await;
        stage.until("undone", async || image_of_first_member(&stage).await == running).await;
        stage.until_settled(1).await;
    })
    .unwrap();
}

#[test]
fn an_omitted_backup_stops_the_schedule_and_its_encryption_returns_with_it() {
    simulate(3, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let encryption = json!({"recipients": [RECIPIENT]});
        let backup =
            json!({"store": volume_store(), "schedule": "*/5 * * * *", "encryption": encryption});
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": backup})).await;
        stage.edit(json!({"backup": null})).await;
        sleep(REACTION_PERIOD).await;
        let before = stage.all::<EtcdBackup>().await.len();
        sleep(Duration::from_mins(11)).await;
        assert_eq!(stage.all::<EtcdBackup>().await.len(), before);

        stage.edit(json!({"backup": {"store": volume_store()}})).await;
        request_backup(&stage, "returned").await;
        assert!(wait_for_backup(&stage, "returned").await.is_encrypted());
    })
    .unwrap();
}

#[test]
fn a_backup_with_its_own_store_stays_encrypted_until_backup_is_false() {
    simulate(4, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let backup = json!({"store": volume_store(), "encryption": {"recipients": [RECIPIENT]}});
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": backup})).await;
        let is_encrypted_after = async |edit, name| {
            stage.edit(edit).await;
            sleep(REACTION_PERIOD).await;
            request_backup(&stage, name).await;
            wait_for_backup(&stage, name).await.is_encrypted()
        };
        assert!(is_encrypted_after(json!({"backup": null}), "omitted").await);
        assert!(is_encrypted_after(json!({"version": "none"}), "invalid").await);
        let off = json!({"version": IMAGE_VERSION, "backup": false});
        assert!(!is_encrypted_after(off, "off").await);
    })
    .unwrap();
}

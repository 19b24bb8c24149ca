//! Tests that a restore of the latest state returns no discarded data, even if no backup follows the in-place restore.

use kube::api::{DeleteParams, ListParams};
use serde_json::json;
use simulator::determinism::simulate;

use crate::{
    backups::{
        backup_api, create_backup, create_cluster_with_backup_volume, create_from_backup,
        delete_cluster_and_wait, request_backup, volume_store, wait_for_backup,
    },
    one_cluster::Stage,
    restores::{restore_in_place, wait_for_new_cluster_id},
};

/// Restores a backup from another store than the cluster's, which keeps the discarded state and accepts no later backup.
async fn discard_the_state_in_the_own_store(stage: &Stage) {
    create_cluster_with_backup_volume(stage, 1, json!({"backup": {"store": volume_store()}})).await;
    let other = json!({"volume": {"claimName": "backups", "subPath": "other"}});
    create_backup(stage, "good", json!({"clusterRef": {"name": "demo"}, "store": other})).await;
    wait_for_backup(stage, "good").await;
    stage.put(0, "kept", "a bad write").await;
    request_backup(stage, "bad").await;
    wait_for_backup(stage, "bad").await;
    let earlier = restore_in_place(stage, "good").await;
    let is_restoring = async || stage.status().await["restore"]["phase"] == "Restoring";
    stage.until("restoring", is_restoring).await;
    stage.edit(json!({"backup": {"resources": {"requests": {"memory": "9Ti"}}}})).await;
    wait_for_new_cluster_id(stage, &earlier).await;
    stage.until_settled(1).await;
}

async fn assert_restore_is_rejected(stage: &Stage) {
    let has_ended = async || {
        let restore = stage.status().await["restore"].clone();
        let is_of_latest = restore["request"].as_str().is_none_or(|it| it.contains("@latest"));
        is_of_latest && (restore["phase"] == "Completed" || restore["message"].is_string())
    };
    stage.until("ended", has_ended).await;
    let restore = stage.status().await["restore"].clone();
    assert!(restore["message"].as_str().is_some_and(|it| it.contains("discarded")), "{restore}");
}

#[test]
fn a_new_cluster_does_not_get_the_state_that_a_restore_from_another_store_discarded() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        discard_the_state_in_the_own_store(&stage).await;
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 1, json!({"store": volume_store(), "cluster": "default/demo"}))
            .await;
        assert_restore_is_rejected(&stage).await;
    })
    .unwrap();
}

#[test]
fn the_own_store_alone_shows_that_its_state_was_discarded() {
    simulate(3, async |simulation| {
        let stage = Stage::set(&simulation).await;
        discard_the_state_in_the_own_store(&stage).await;
        // As in another Kubernetes cluster, no EtcdBackup has a record of the restore.
        delete_cluster_and_wait(&stage).await;
        let (all, backups) = (ListParams::default(), backup_api(&stage));
        backups.delete_collection(&DeleteParams::default(), &all).await.expect("deleted");
        create_from_backup(&stage, 1, json!({"store": volume_store(), "cluster": "default/demo"}))
            .await;
        assert_restore_is_rejected(&stage).await;
    })
    .unwrap();
}

#[test]
fn a_second_restore_does_not_get_the_state_that_the_first_discarded() {
    simulate(2, async |simulation| {
        let stage = Stage::set(&simulation).await;
        discard_the_state_in_the_own_store(&stage).await;
        restore_in_place(&stage, "@latest/anyway").await;
        assert_restore_is_rejected(&stage).await;
    })
    .unwrap();
}

//! Tests restore edge cases: slow restores, repeated restores, aborted restores and leftovers of an earlier cluster.

use std::time::Duration;

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{PersistentVolumeClaim, Pod},
};
use kube::{
    ResourceExt,
    api::{DeleteParams, PostParams},
};
use operator::api::{BackupPhase, EtcdBackup};
use serde_json::json;
use simulator::{determinism::simulate, s3::Trouble};
use tokio::time::sleep;

use crate::{
    backups::{
        ask_for_backup, backups, create_backup, delete_everything, restore, status_of,
        until_complete, with_bucket,
    },
    one_cluster::Stage,
    restores::{begin_with_backup, long_until, restore_in_place, until_replaced},
};

/// Returns the backups that the operator took before in-place restores, oldest first.
async fn before_restores(stage: &Stage) -> Vec<EtcdBackup> {
    let mut all = stage.all::<EtcdBackup>().await;
    all.retain(|it| it.annotations().contains_key("etcd.etcd.io/before-restore"));
    all.sort_by_key(|it| it.creation_timestamp().map(|it| it.0));
    all
}

async fn until_stopped(stage: &Stage) {
    let sets = stage.objects::<StatefulSet>();
    let stopped = async || {
        let set = sets.get("demo").await.expect("a StatefulSet");
        set.spec.and_then(|it| it.replicas) == Some(0)
    };
    stage.until("stopped", stopped).await;
}

/// Restores the only pre-restore backup and asserts that the key `kept` has `value`.
async fn undo(stage: &Stage, value: &str) {
    let made = before_restores(stage).await;
    let names: Vec<_> = made.iter().map(ResourceExt::name_any).collect();
    let [one] = names.as_slice() else {
        panic!("expected one pre-restore backup, found {names:?}")
    };
    let earlier = restore_in_place(stage, one).await;
    until_replaced(stage, &earlier).await;
    assert_eq!(stage.get(0, "kept").await.as_deref(), Some(value));
}

#[test]
fn a_restore_that_lasts_can_be_undone() {
    let run = simulate(51, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 3, json!({})).await;
        stage.put(0, "kept", "today").await;
        let earlier = restore_in_place(&stage, "b").await;
        until_stopped(&stage).await;
        stage.sim.pods.set_registry_away(true);
        sleep(Duration::from_secs(3700)).await;
        stage.sim.pods.set_registry_away(false);
        let other = async || stage.status().await["clusterID"] != earlier.as_str();
        long_until(&stage, "restored", other).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(1, "kept").await.as_deref(), Some("yes"));
        undo(&stage, "today").await;
    });
    run.expect("a simulation");
}

#[test]
fn a_cluster_that_was_stopped_before_is_backed_up_all_the_same() {
    let run = simulate(52, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 3, json!({})).await;
        stage.put(0, "kept", "today").await;
        stage.scale(0).await;
        let gone = async || stage.all::<Pod>().await.is_empty();
        stage.until("stopped", gone).await;
        sleep(Duration::from_secs(10 * 60)).await;
        let earlier = restore_in_place(&stage, "b").await;
        stage.scale(3).await;
        until_replaced(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
        undo(&stage, "today").await;
    });
    run.expect("a simulation");
}

#[test]
fn without_a_backup_of_what_was_there_its_volumes_stay() {
    let run = simulate(53, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let bucket = with_bucket(&stage, 3, json!({})).await;
        create_backup(&stage, "b", json!({"clusterRef": {"name": "demo"}})).await;
        until_complete(&stage, "b").await;
        stage.put(0, "kept", "today").await;
        bucket.set_trouble(Trouble::ReadOnly);
        let earlier = restore_in_place(&stage, "b").await;
        let tried = async || {
            let all = before_restores(&stage).await;
            all.iter().any(|it| it.status.as_ref().is_some_and(|it| it.message.is_some()))
        };
        stage.until("tried", tried).await;
        restore_in_place(&stage, "b/anyway").await;
        until_replaced(&stage, &earlier).await;
        stage.until_settled(3).await;
        let kept = stage.status().await["keptVolumes"].clone();
        assert_eq!(kept.as_array().map(Vec::len), Some(2), "{kept}");
        // A backup requested for the old cluster is not taken from the restored one.
        bucket.set_trouble(Trouble::None);
        let ended = async || {
            let all = before_restores(&stage).await;
            all.iter()
                .all(|it| it.status.as_ref().is_some_and(|it| it.phase == BackupPhase::Failed))
        };
        stage.until("given up", ended).await;
    });
    run.expect("a simulation");
}

#[test]
fn a_bootstrap_that_was_left_in_git_brings_no_old_state_back() {
    let run = simulate(54, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let kept = json!({"storage": {"retentionPolicy": "Retain"}});
        begin_with_backup(&stage, 1, kept).await;
        stage.put(0, "kept", "october").await;
        let params = DeleteParams::default();
        let deleted = stage.clusters().delete("demo", &params).await;
        deleted.expect("it was there");
        let gone = async || stage.all::<Pod>().await.is_empty();
        stage.until("gone", gone).await;
        restore(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
        let refused = async || stage.condition("Degraded").await.1 == "EarlierClusterKept";
        stage.until("refused", refused).await;
        sleep(Duration::from_secs(60)).await;
        assert!(stage.all::<Pod>().await.is_empty());
        let told = stage.condition("Degraded").await.2;
        let word = told.split("etcd.etcd.io/start-empty=").nth(1);
        let word = word.and_then(|it| it.split('`').next()).expect("a command");
        stage.annotate("etcd.etcd.io/start-empty", word).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

/// Recreates an EtcdBackup without its status, as a tool that copies Kubernetes objects would.
async fn copy_back(stage: &Stage, name: &str) {
    let api = backups(stage);
    let mut backup = api.get(name).await.expect("an EtcdBackup");
    let deleted = api.delete(name, &DeleteParams::default()).await;
    deleted.expect("it was there");
    backup.status = None;
    backup.metadata = kube::api::ObjectMeta {
        name: Some(name.to_owned()),
        annotations: backup.metadata.annotations,
        labels: backup.metadata.labels,
        ..kube::api::ObjectMeta::default()
    };
    let made = api.create(&PostParams::default(), &backup).await;
    made.expect("a copy");
}

#[test]
fn a_copied_etcdbackup_has_the_same_data_and_one_that_takes_its_name_has_that_of_now() {
    let run = simulate(57, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({})).await;
        let made = status_of(&stage, "b").await.revision;
        stage.put(0, "kept", "later").await;
        copy_back(&stage, "b").await;
        assert_eq!(until_complete(&stage, "b").await.revision, made);
        let deleted = backups(&stage).delete("b", &DeleteParams::default()).await;
        deleted.expect("it was there");
        ask_for_backup(&stage, "b").await;
        assert!(until_complete(&stage, "b").await.revision > made);
    });
    run.expect("a simulation");
}

#[test]
fn a_cluster_begins_with_a_backup_that_came_back_without_its_status() {
    let run = simulate(55, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({})).await;
        delete_everything(&stage).await;
        copy_back(&stage, "b").await;
        // Without a cluster the backup cannot be taken again, however long it waits.
        sleep(Duration::from_secs(2 * 3600)).await;
        assert_eq!(status_of(&stage, "b").await.phase, BackupPhase::Failed);
        restore(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

#[test]
fn nobody_stops_for_an_image_that_cannot_restore() {
    let run = simulate(56, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let image = json!({"image": "registry.k8s.io/etcd"});
        begin_with_backup(&stage, 1, image).await;
        restore_in_place(&stage, "b").await;
        let told = async || stage.condition("Degraded").await.2.contains("has no etcdutl");
        stage.until("told", told).await;
        let message = stage.condition("Degraded").await.2;
        assert!(!message.contains("/anyway"), "{message}");
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

/// Returns the data directories on the first member's volume.
async fn data_dirs(stage: &Stage) -> Vec<String> {
    let claims = stage.objects::<PersistentVolumeClaim>();
    let claim = claims.get(&stage.claim_of(0).await).await;
    let volume = claim.expect("a claim").spec.and_then(|it| it.volume_name);
    let disk = stage.sim.pods.disk(&volume.expect("it is bound"));
    disk.expect("a disk").data_dirs()
}

#[test]
fn what_was_backed_up_makes_room_for_the_next_restore() {
    let run = simulate(57, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({})).await;
        for _ in 0..3 {
            let before = stage.ids().await.remove(0).1;
            let earlier = restore_in_place(&stage, "b").await;
            until_replaced(&stage, &earlier).await;
            stage.until_settled(1).await;
            let left = data_dirs(&stage).await;
            assert_eq!(
                left.len(),
                2,
                "expected the current and the previous data directory: {left:?}"
            );
            assert!(left.iter().any(|it| it.ends_with(&before)), "{left:?}");
        }
    });
    run.expect("a simulation");
}

/// An image that no registry has.
const MISSING: &str = "registry.example/etcd-with-a-typo:v3.5.21";

/// Starts an in-place restore, then makes the first member's image unpullable. Returns the previous cluster ID.
async fn restore_without_image(stage: &Stage) -> String {
    begin_with_backup(stage, 3, json!({})).await;
    stage.put(0, "kept", "today").await;
    let earlier = restore_in_place(stage, "b").await;
    let claims = stage.objects::<PersistentVolumeClaim>();
    let name = stage.claim_of(0).await;
    let is_filled = async || {
        let claim = claims.get(&name).await.expect("a claim");
        claim.annotations().contains_key("etcd.etcd.io/replaces-cluster")
    };
    stage.until("the restored data is on the volume", is_filled).await;
    stage.sim.pods.set_registry_away(true);
    stage.edit(json!({"image": MISSING})).await;
    let told = async || {
        let (holds, _, why) = stage.condition("Degraded").await;
        holds == "True" && why.contains("ImagePull") && why.contains("remove the annotation")
    };
    stage.until("told", told).await;
    stage.sim.pods.set_registry_away(false);
    earlier
}

#[test]
fn a_restore_goes_on_once_the_first_member_can_start() {
    let run = simulate(58, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let earlier = restore_without_image(&stage).await;
        sleep(Duration::from_secs(600)).await;
        assert_eq!(stage.status().await["clusterID"], earlier.as_str());
        stage.edit(json!({"image": null})).await;
        until_replaced(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(1, "kept").await.as_deref(), Some("yes"));
        undo(&stage, "today").await;
    });
    run.expect("a simulation");
}

#[test]
fn a_restore_whose_first_member_never_started_can_be_taken_back() {
    let run = simulate(59, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let earlier = restore_without_image(&stage).await;
        let word = json!({"etcd.etcd.io/restore": null});
        let change = json!({"metadata": {"annotations": word}, "spec": {"image": null}});
        stage.patch(change).await;
        stage.until_settled(3).await;
        assert_eq!(stage.status().await["clusterID"], earlier.as_str());
        assert_eq!(stage.get(2, "kept").await.as_deref(), Some("today"));
        // The same backup can be requested again.
        restore_in_place(&stage, "b").await;
        until_replaced(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(1, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

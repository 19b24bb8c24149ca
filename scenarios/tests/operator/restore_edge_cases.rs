//! Tests restore edge cases: slow restores, repeated restores, aborted restores and leftovers of an earlier cluster.

use std::time::Duration;

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{PersistentVolumeClaim, Pod},
};
use kube::{
    ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};
use operator::api::{BackupPhase, EtcdBackup};
use serde_json::json;
use simulator::{determinism::simulate, s3::S3Fault};
use tokio::time::sleep;

use crate::{
    backups::{
        backup_api, backup_status, create_backup, create_cluster_with_bucket, create_from_backup,
        delete_cluster_and_wait, request_backup, volume_store, wait_for_backup,
    },
    one_cluster::Stage,
    restores::{
        create_cluster_and_backup, restore_in_place, wait_for_new_cluster_id, wait_up_to_hours,
    },
};

/// Returns the backups that the operator took before in-place restores, oldest first.
async fn pre_restore_backups(stage: &Stage) -> Vec<EtcdBackup> {
    let mut all = stage.all::<EtcdBackup>().await;
    all.retain(|it| it.annotations().contains_key("etcd.etcd.io/before-restore"));
    all.sort_by_key(|it| it.creation_timestamp().map(|it| it.0));
    all
}

async fn wait_for_zero_replicas(stage: &Stage) {
    let sets = stage.objects::<StatefulSet>();
    let stopped = async || {
        let set = sets.get("demo").await.expect("a StatefulSet");
        set.spec.and_then(|it| it.replicas) == Some(0)
    };
    stage.until("stopped", stopped).await;
}

/// Restores the only pre-restore backup and asserts that the key `kept` has `value`.
async fn undo_restore(stage: &Stage, value: &str) {
    let made = pre_restore_backups(stage).await;
    let names: Vec<_> = made.iter().map(ResourceExt::name_any).collect();
    let [one] = names.as_slice() else {
        panic!("expected one pre-restore backup, found {names:?}")
    };
    let earlier = restore_in_place(stage, one).await;
    wait_for_new_cluster_id(stage, &earlier).await;
    assert_eq!(stage.get(0, "kept").await.as_deref(), Some(value));
}

#[test]
fn slow_restore_can_be_undone() {
    let run = simulate(51, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 3, json!({})).await;
        stage.put(0, "kept", "today").await;
        let earlier = restore_in_place(&stage, "b").await;
        wait_for_zero_replicas(&stage).await;
        stage.sim.pods.set_registry_down(true);
        sleep(Duration::from_secs(3700)).await;
        stage.sim.pods.set_registry_down(false);
        let other = async || stage.status().await["clusterID"] != earlier.as_str();
        wait_up_to_hours(&stage, "restored", other).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(1, "kept").await.as_deref(), Some("yes"));
        undo_restore(&stage, "today").await;
    });
    run.expect("a simulation");
}

#[test]
fn stopped_cluster_is_backed_up_before_a_restore() {
    let run = simulate(52, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 3, json!({})).await;
        stage.put(0, "kept", "today").await;
        stage.scale(0).await;
        let gone = async || stage.all::<Pod>().await.is_empty();
        stage.until("stopped", gone).await;
        sleep(Duration::from_secs(10 * 60)).await;
        let earlier = restore_in_place(&stage, "b").await;
        stage.scale(3).await;
        wait_for_new_cluster_id(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
        undo_restore(&stage, "today").await;
    });
    run.expect("a simulation");
}

#[test]
fn old_volumes_are_retained_without_a_pre_restore_backup() {
    let run = simulate(53, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let bucket = create_cluster_with_bucket(&stage, 3, json!({})).await;
        create_backup(&stage, "b", json!({"clusterRef": {"name": "demo"}})).await;
        wait_for_backup(&stage, "b").await;
        stage.put(0, "kept", "today").await;
        bucket.set_fault(S3Fault::ReadOnly);
        let earlier = restore_in_place(&stage, "b").await;
        let tried = async || {
            let all = pre_restore_backups(&stage).await;
            all.iter().any(|it| it.status.as_ref().is_some_and(|it| it.message.is_some()))
        };
        stage.until("tried", tried).await;
        restore_in_place(&stage, "b/anyway").await;
        wait_for_new_cluster_id(&stage, &earlier).await;
        stage.until_settled(3).await;
        let kept = stage.status().await["keptVolumes"].clone();
        assert_eq!(kept.as_array().map(Vec::len), Some(2), "{kept}");
        // A backup requested for the old cluster is not taken from the restored one.
        bucket.set_fault(S3Fault::None);
        let ended = async || {
            let all = pre_restore_backups(&stage).await;
            all.iter()
                .all(|it| it.status.as_ref().is_some_and(|it| it.phase == BackupPhase::Failed))
        };
        stage.until("given up", ended).await;
    });
    run.expect("a simulation");
}

#[test]
fn stale_bootstrap_restore_waits_for_approval_if_volumes_remain() {
    let run = simulate(54, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let kept = json!({"storage": {"retentionPolicy": "Retain"}});
        create_cluster_and_backup(&stage, 1, kept).await;
        stage.put(0, "kept", "october").await;
        let params = DeleteParams::default();
        let deleted = stage.clusters().delete("demo", &params).await;
        deleted.expect("it was there");
        let gone = async || stage.all::<Pod>().await.is_empty();
        stage.until("gone", gone).await;
        create_from_backup(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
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
async fn recreate_without_status(stage: &Stage, name: &str) {
    let api = backup_api(stage);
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
fn copied_etcdbackup_keeps_its_snapshot_and_a_new_one_takes_another() {
    let run = simulate(57, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({})).await;
        let made = backup_status(&stage, "b").await.revision;
        stage.put(0, "kept", "later").await;
        recreate_without_status(&stage, "b").await;
        assert_eq!(wait_for_backup(&stage, "b").await.revision, made);
        let deleted = backup_api(&stage).delete("b", &DeleteParams::default()).await;
        deleted.expect("it was there");
        request_backup(&stage, "b").await;
        assert!(wait_for_backup(&stage, "b").await.revision > made);
    });
    run.expect("a simulation");
}

#[test]
fn new_cluster_restores_an_etcdbackup_recreated_without_status() {
    let run = simulate(55, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({})).await;
        delete_cluster_and_wait(&stage).await;
        recreate_without_status(&stage, "b").await;
        // Without a cluster the backup cannot be taken again, however long it waits.
        sleep(Duration::from_secs(2 * 3600)).await;
        assert_eq!(backup_status(&stage, "b").await.phase, BackupPhase::Failed);
        create_from_backup(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

#[test]
fn members_keep_running_if_the_image_has_no_etcdutl() {
    let run = simulate(56, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let image = json!({"image": "registry.k8s.io/etcd"});
        create_cluster_and_backup(&stage, 1, image).await;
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
    let disk = stage.sim.pods.persistent_volume_disk(&volume.expect("it is bound"));
    disk.expect("a disk").data_dirs()
}

#[test]
fn repeated_restores_keep_only_the_previous_data_dir() {
    let run = simulate(57, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({})).await;
        for _ in 0..3 {
            let before = stage.ids().await.remove(0).1;
            let earlier = restore_in_place(&stage, "b").await;
            wait_for_new_cluster_id(&stage, &earlier).await;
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
const MISSING_IMAGE: &str = "registry.example/etcd-with-a-typo:v3.5.21";

/// Starts an in-place restore, then makes the first member's image unpullable. Returns the previous cluster ID.
async fn restore_without_image(stage: &Stage) -> String {
    create_cluster_and_backup(stage, 3, json!({})).await;
    stage.put(0, "kept", "today").await;
    let earlier = restore_in_place(stage, "b").await;
    let claims = stage.objects::<PersistentVolumeClaim>();
    let name = stage.claim_of(0).await;
    let is_filled = async || {
        let claim = claims.get(&name).await.expect("a claim");
        claim.annotations().contains_key("etcd.etcd.io/replaces-cluster")
    };
    stage.until("the restored data is on the volume", is_filled).await;
    stage.sim.pods.set_registry_down(true);
    stage.edit(json!({"image": MISSING_IMAGE})).await;
    let told = async || {
        let (holds, _, why) = stage.condition("Degraded").await;
        holds == "True" && why.contains("ImagePull") && why.contains("remove the annotation")
    };
    stage.until("told", told).await;
    stage.sim.pods.set_registry_down(false);
    earlier
}

#[test]
fn restore_resumes_once_the_first_member_can_start() {
    let run = simulate(58, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let earlier = restore_without_image(&stage).await;
        sleep(Duration::from_secs(600)).await;
        assert_eq!(stage.status().await["clusterID"], earlier.as_str());
        stage.edit(json!({"image": null})).await;
        wait_for_new_cluster_id(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(1, "kept").await.as_deref(), Some("yes"));
        undo_restore(&stage, "today").await;
    });
    run.expect("a simulation");
}

#[test]
fn restore_can_be_aborted_before_the_first_member_starts() {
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
        wait_for_new_cluster_id(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(1, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

#[test]
fn a_bootstrap_source_that_is_corrected_during_the_restore_takes_effect() {
    for corrects_revision in [false, true] {
        let run = simulate(58, async move |simulation| {
            let stage = Stage::set(&simulation).await;
            create_cluster_and_backup(&stage, 1, json!({})).await;
            stage.put(0, "kept", "a bad write").await;
            request_backup(&stage, "later").await;
            wait_for_backup(&stage, "later").await;
            let correction = match corrects_revision {
                true => json!({"to": backup_status(&stage, "b").await.revision}),
                false => json!({"backupRef": {"name": "b"}}),
            };
            delete_cluster_and_wait(&stage).await;
            create_from_backup(&stage, 1, json!({"backupRef": {"name": "later"}})).await;
            let pods = stage.objects::<Pod>();
            let has_pod = async || pods.get_opt("demo-restore").await.expect("an answer").is_some();
            stage.until("restoring", has_pod).await;
            stage.edit(json!({"bootstrap": {"restore": correction}})).await;
            stage.until_settled(1).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
        });
        run.expect("a simulation");
    }
}

#[test]
fn a_repeated_request_does_not_inherit_the_failed_check_of_the_first() {
    let run = simulate(59, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options = json!({"store": volume_store()});
        create_cluster_and_backup(&stage, 1, json!({"backup": options})).await;
        let revision = backup_status(&stage, "b").await.revision.expect("a revision");
        let target = format!("@{revision}");
        // After this compaction, the safety backup cannot be rolled back to the target.
        stage.put(0, "kept", "today").await;
        let mut client = stage.etcd(0).await.expect("a member");
        client.compact(revision + 1, None).await.expect("a compaction");
        let set_folder = async |path: Option<&str>| {
            stage.edit(json!({"backup": {"store": {"volume": {"subPath": path}}}})).await;
        };
        set_folder(Some("mistyped")).await;
        let earlier = restore_in_place(&stage, &target).await;
        let is_rejected = async || stage.status().await["restore"]["phase"] == "Rejected";
        wait_up_to_hours(&stage, "rejected", is_rejected).await;
        let withdrawal = json!({"metadata": {"annotations": {"etcd.etcd.io/restore": null}}});
        let params = PatchParams::default();
        stage.clusters().patch("demo", &params, &Patch::Merge(withdrawal)).await.expect("a patch");
        stage.until("withdrawn", async || stage.status().await["restore"].is_null()).await;

        set_folder(None).await;
        restore_in_place(&stage, &target).await;
        let is_restored = async || {
            let status = stage.status().await;
            assert!(status["restore"]["blockedSince"].is_null(), "{}", status["restore"]);
            status["clusterID"] != earlier.as_str()
        };
        stage.until("restored", is_restored).await;
    });
    run.expect("a simulation");
}

#[test]
fn a_version_that_is_lowered_during_a_bootstrap_restore_is_checked_against_the_backup() {
    let run = simulate(60, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({"version": "3.6.17"})).await;
        delete_cluster_and_wait(&stage).await;
        let restore = json!({"store": volume_store(), "cluster": "default/demo"});
        stage
            .create_with(json!({"size": 1, "version": "3.6.17", "bootstrap": {"restore": restore}}))
            .await;
        let pods = stage.objects::<Pod>();
        let has_pod = async || pods.get_opt("demo-restore").await.expect("an answer").is_some();
        stage.until("restoring", has_pod).await;
        stage.edit(json!({"version": "3.5.21"})).await;
        let is_refused =
            async || stage.condition("Degraded").await.2.contains("was made by etcd 3.6.17");
        stage.until("refused", is_refused).await;
        assert!(stage.status().await["clusterID"].is_null());
        stage.edit(json!({"version": "3.6.17"})).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

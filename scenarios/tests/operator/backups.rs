//! Tests backups in a simulated world, with failing pods and stores.

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use kube::{
    Api,
    api::{DeleteParams, PostParams},
};
use object_store::{ObjectStore, memory::InMemory};
use operator::api::{BackupPhase, EtcdBackup, EtcdBackupStatus};
use serde_json::{Value, json};
use simulator::{
    determinism::simulate,
    s3::{S3, S3Fault, UploadRequirement},
};
use tokio::time::sleep;

use crate::one_cluster::{IMAGE_VERSION, Stage};

fn cluster_spec(size: u32, more: Value) -> Value {
    let mut spec = json!({
        "size": size, "version": IMAGE_VERSION, "storage": {"retentionPolicy": "Delete"},
    });
    for (key, value) in more.as_object().expect("fields") {
        spec[key] = value.clone();
    }
    spec
}

pub(crate) fn volume_store() -> Value {
    json!({"volume": {"claimName": "backups"}})
}

/// Creates a PVC for backups and a cluster, waits until the cluster is ready, and writes the key `kept`.
pub(crate) async fn create_cluster_with_backup_volume(stage: &Stage, size: u32, more: Value) {
    let claim: PersistentVolumeClaim = serde_json::from_value(json!({
        "metadata": {"name": "backups"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }))
    .expect("a claim");
    let claims = stage.objects::<PersistentVolumeClaim>();
    claims.create(&PostParams::default(), &claim).await.expect("an answer");
    stage.create_with(cluster_spec(size, more)).await;
    stage.until_settled(size as usize).await;
    stage.put(0, "kept", "yes").await;
}

pub(crate) fn backup_api(stage: &Stage) -> Api<EtcdBackup> {
    stage.objects()
}

pub(crate) async fn request_backup(stage: &Stage, name: &str) {
    let spec = json!({"clusterRef": {"name": "demo"}, "store": volume_store()});
    create_backup(stage, name, spec).await;
}

pub(crate) async fn create_backup(stage: &Stage, name: &str, spec: Value) {
    let backup: EtcdBackup = serde_json::from_value(json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
        "metadata": {"name": name}, "spec": spec,
    }))
    .expect("a backup");
    backup_api(stage).create(&PostParams::default(), &backup).await.expect("an answer");
}

pub(crate) async fn backup_status(stage: &Stage, name: &str) -> EtcdBackupStatus {
    let backup = backup_api(stage).get(name).await.expect("an answer");
    backup.status.unwrap_or_default()
}

pub(crate) async fn wait_for_backup(stage: &Stage, name: &str) -> EtcdBackupStatus {
    let phase = async || backup_status(stage, name).await.phase == BackupPhase::Completed;
    stage.until("backed up", phase).await;
    backup_status(stage, name).await
}

/// Returns the files on the backup volume.
pub(crate) async fn backup_volume_files(stage: &Stage) -> Arc<InMemory> {
    let claims = stage.objects::<PersistentVolumeClaim>();
    let claim = claims.get("backups").await.expect("an answer");
    let volume = claim.spec.and_then(|spec| spec.volume_name);
    let disk = stage.sim.pods.persistent_volume_disk(&volume.expect("it is bound"));
    disk.expect("a disk").non_etcd_files()
}

pub(crate) async fn delete_cluster_and_wait(stage: &Stage) {
    stage.clusters().delete("demo", &DeleteParams::default()).await.expect("an answer");
    let nothing = async || {
        let claims = stage.all::<PersistentVolumeClaim>().await;
        stage.all::<Pod>().await.is_empty() && claims.len() == 1
    };
    stage.until("gone", nothing).await;
}

pub(crate) async fn create_from_backup(stage: &Stage, size: u32, from: Value) {
    let bootstrap = json!({"bootstrap": {"restore": from}});
    stage.create_with(cluster_spec(size, bootstrap)).await;
}

#[test]
fn deleted_backup_and_restore_pods_are_recreated() {
    simulate(32, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        request_backup(&stage, "b").await;
        let pods = stage.objects::<Pod>();
        let first = async || pods.get_opt("b-1-backup").await.unwrap().is_some();
        stage.until("begun", first).await;
        pods.delete("b-1-backup", &DeleteParams::default()).await.unwrap();
        assert_eq!(wait_for_backup(&stage, "b").await.attempts, 2);
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 1, json!({"store": volume_store(), "cluster": "default/demo"}))
            .await;
        let fetches = async || pods.get_opt("demo-restore").await.unwrap().is_some();
        stage.until("restoring", fetches).await;
        pods.delete("demo-restore", &DeleteParams::default()).await.unwrap();
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    })
    .unwrap();
}

#[test]
fn backups_with_the_same_time_and_revision_stay_distinct() {
    simulate(33, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        request_backup(&stage, "one").await;
        request_backup(&stage, "other").await;
        let (one, other) =
            (wait_for_backup(&stage, "one").await, wait_for_backup(&stage, "other").await);
        assert_eq!(one.revision, other.revision);
        delete_cluster_and_wait(&stage).await;
        let from = json!({"store": volume_store(), "cluster": "default/demo", "from": "one"});
        create_from_backup(&stage, 1, from).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    })
    .unwrap();
}

#[test]
fn backed_up_condition_turns_false_when_no_backup_succeeds() {
    simulate(34, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options = json!({"schedule": "*/10 * * * *", "keep": {"last": 2, "daily": 0, "weekly": 0},
            "store": volume_store()});
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": options})).await;
        let backed_up = async || stage.condition("BackedUp").await;
        assert_eq!(backed_up().await.1, "NeverYet");
        assert!(backed_up().await.2.contains("normal for a new cluster"));
        sleep(Duration::from_secs(40 * 60)).await;
        assert_eq!(backed_up().await.1, "Fresh");
        let files = backup_volume_files(&stage).await;
        let kept: Vec<_> = futures::TryStreamExt::try_collect(files.list(None))
            .await
            .unwrap();
        assert_eq!(kept.len(), 4, "two backups of two files: {kept:?}");
        let listed = stage.all::<EtcdBackup>().await;
        assert_eq!(listed.len(), 2, "an EtcdBackup is deleted with its files");
        // From here on, no new pod can pull its image.
        stage.sim.pods.set_registry_down(true);
        sleep(Duration::from_secs(70 * 60)).await;
        assert_eq!(backed_up().await.0, "True");
        sleep(Duration::from_secs(11 * 60)).await;
        let (status, reason, message) = backed_up().await;
        assert_eq!((status.as_str(), reason.as_str()), ("False", "TooOld"));
        assert!(message.contains("A new backup has not completed"), "{message}");
    })
    .unwrap();
}

#[test]
fn minor_upgrade_waits_for_a_backup() {
    simulate(35, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let ready = "3.5.26";
        create_cluster_with_backup_volume(
            &stage,
            1,
            json!({"version": ready, "backup": {"store": volume_store()}}),
        )
        .await;
        stage.sim.pods.set_registry_down(true);
        stage.edit(json!({"version": "3.6.16"})).await;
        let waits =
            async || stage.condition("Progressing").await.2.contains("EtcdBackup demo-to-3-6");
        stage.until("waiting", waits).await;
        sleep(Duration::from_secs(30)).await;
        assert_eq!(stage.status().await["version"], ready);
        stage.sim.pods.set_registry_down(false);
        let upgraded = async || stage.status().await["version"] == "3.6.16";
        stage.until("upgraded", upgraded).await;
        let made = stage.all::<EtcdBackup>().await;
        let versions: Vec<_> =
            made.iter().filter_map(|it| it.status.as_ref()?.etcd_version.clone()).collect();
        assert_eq!(versions, [ready]);
    })
    .unwrap();
}

#[test]
fn the_second_upgrade_to_a_release_waits_for_a_backup_of_its_own() {
    let run = simulate(36, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options = json!({"version": "3.5.26", "backup": {"store": volume_store()}});
        create_cluster_with_backup_volume(&stage, 1, options).await;
        for version in ["3.6.16", "3.5.26", "3.6.16"] {
            stage.edit(json!({"version": version})).await;
            let runs = async || stage.status().await["version"] == version;
            stage.until(version, runs).await;
            stage.until_settled(1).await;
        }
        let made = stage.all::<EtcdBackup>().await;
        let names = made.iter().filter_map(|it| it.metadata.name.as_ref());
        let before = names.filter(|it| it.starts_with("demo-to-3-6-"));
        assert_eq!(before.count(), 2);
    });
    run.expect("a simulation");
}

#[test]
fn a_backup_may_have_any_name() {
    let run = simulate(37, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 3, json!({})).await;
        // The cluster has the same name, and its member pods are named `demo-<ordinal>`.
        request_backup(&stage, "demo").await;
        wait_for_backup(&stage, "demo").await;
        request_backup(&stage, "latest").await;
        wait_for_backup(&stage, "latest").await;
        stage.put(0, "kept", "spoilt").await;
        request_backup(&stage, "later").await;
        wait_for_backup(&stage, "later").await;
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 1, json!({"backupRef": {"name": "latest"}})).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

/// Starts a simulated S3 server and creates a cluster that stores its backups there.
pub(crate) async fn create_cluster_with_bucket(stage: &Stage, size: u32, fields: Value) -> S3 {
    let world = &stage.sim.world;
    let store = S3::new("backups", *world.clock());
    world.serve_s3(store.clone(), "store", "store.example", 9000).await.expect("a host");
    let secret: Secret = serde_json::from_value(json!({
        "metadata": {"name": "keys"},
        "stringData": {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"},
    }))
    .expect("a Secret");
    let secrets = stage.objects::<Secret>();
    secrets.create(&PostParams::default(), &secret).await.expect("an answer");
    let mut s3 = json!({
        "bucket": "backups", "prefix": "prod", "endpoint": "http://store.example:9000",
        "credentialsSecretRef": {"name": "keys"},
    });
    for (field, value) in fields.as_object().expect("fields") {
        s3[field] = value.clone();
    }
    create_cluster_with_backup_volume(stage, size, json!({"backup": {"store": {"s3": s3}}})).await;
    store
}

#[test]
fn backup_does_not_complete_while_the_store_fails() {
    for trouble in [S3Fault::Unavailable, S3Fault::ReadOnly, S3Fault::AnswersLost, S3Fault::Stalled]
    {
        simulate(36, async |simulation| {
            let stage = Stage::set(&simulation).await;
            let store = create_cluster_with_bucket(&stage, 1, json!({})).await;
            store.set_fault(trouble);
            // Without `store`, the backup uses the cluster's store.
            create_backup(&stage, "b", json!({"clusterRef": {"name": "demo"}})).await;
            sleep(Duration::from_secs(8 * 60)).await;
            let status = backup_status(&stage, "b").await;
            assert_ne!(status.phase, BackupPhase::Completed, "{trouble:?}");
            let told = status.message.unwrap_or_default();
            assert!(told.contains("store"), "{trouble:?}: {told}");
            store.set_fault(S3Fault::None);
            let phase = async || backup_status(&stage, "b").await.phase == BackupPhase::Completed;
            while !phase().await {
                sleep(Duration::from_secs(10)).await;
            }
            let manifests = store.bucket().keys().filter(|key| key.ends_with(".json")).count();
            assert!(manifests >= 1, "{trouble:?}");
            delete_cluster_and_wait(&stage).await;
            create_from_backup(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
            stage.until_settled(1).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
        })
        .unwrap();
    }
}

#[test]
fn backup_and_restore_survive_a_store_outage_of_minutes() {
    let run = simulate(38, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let store = create_cluster_with_bucket(&stage, 1, json!({})).await;
        let away = async |time: Duration| {
            store.set_fault(S3Fault::Unavailable);
            sleep(time).await;
            store.set_fault(S3Fault::None);
        };
        create_backup(&stage, "b", json!({"clusterRef": {"name": "demo"}})).await;
        away(Duration::from_secs(150)).await;
        sleep(Duration::from_secs(20)).await;
        assert_eq!(wait_for_backup(&stage, "b").await.attempts, 1);
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
        let pods = stage.objects::<Pod>();
        let pod = async || pods.get_opt("demo-restore").await.expect("an answer");
        stage.until("restoring", async || pod().await.is_some()).await;
        let first = pod().await.and_then(|it| it.metadata.uid);
        away(Duration::from_secs(60)).await;
        let same = pod().await.and_then(|it| it.metadata.uid);
        assert!(same.is_none() || same == first, "the restore pod was recreated");
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

#[test]
fn a_bucket_that_asks_for_checksums_and_encryption_gets_them() {
    let run = simulate(39, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let fields = json!({"checksums": true, "serverSideEncryption": "AES256"});
        let store = create_cluster_with_bucket(&stage, 1, fields).await;
        let rules = [UploadRequirement::Retention, UploadRequirement::Encryption];
        store.bucket().set_upload_rules(&rules);
        create_backup(&stage, "b", json!({"clusterRef": {"name": "demo"}})).await;
        wait_for_backup(&stage, "b").await;
        // If the required field is not set, the status message names it.
        for (rule, field) in rules.into_iter().zip(["checksums: true", "serverSideEncryption"]) {
            store.bucket().set_upload_rules(&[rule]);
            let name = format!("without-{}", field.len());
            let s3 = json!({
                "bucket": "backups", "endpoint": "http://store.example:9000",
                "credentialsSecretRef": {"name": "keys"},
            });
            let spec = json!({"clusterRef": {"name": "demo"}, "store": {"s3": s3}});
            create_backup(&stage, &name, spec).await;
            let told = async || backup_status(&stage, &name).await.message.unwrap_or_default();
            stage.until(field, async || told().await.contains(field)).await;
        }
    });
    run.expect("a simulation");
}

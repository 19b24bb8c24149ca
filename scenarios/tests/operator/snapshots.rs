//! Tests the contents of backups and of restored clusters in a simulated world.

use etcd_client::WatchOptions;
use kube::{
    ResourceExt,
    api::{DeleteParams, PostParams},
};
use operator::api::EtcdBackup;
use serde_json::json;
use simulator::determinism::simulate;

use crate::{
    backups::{
        backup_api, backup_status, create_cluster_with_backup_volume, create_from_backup,
        delete_cluster_and_wait, request_backup, volume_store, wait_for_backup,
    },
    one_cluster::Stage,
};

async fn current_revision(stage: &Stage) -> i64 {
    let mut client = stage.etcd(0).await.expect("a member");
    let answer = client.get("kept", None).await.expect("an answer");
    answer.header().expect("a header").revision()
}

/// Whether a watch that resumes after revision `seen` is cancelled as compacted, which forces the client to relist.
async fn is_watch_compacted(stage: &Stage, seen: i64) -> bool {
    let mut client = stage.etcd(0).await.expect("a member");
    let next = WatchOptions::new().with_start_revision(seen + 1);
    let mut watch = client.watch("kept", Some(next)).await.expect("a watch");
    loop {
        let answer = watch.message().await.expect("an answer").expect("an answer");
        if answer.canceled() || !answer.events().is_empty() {
            return answer.compact_revision() > seen;
        }
    }
}

#[test]
fn backup_revision_and_hash_match_the_member() {
    let run = simulate(51, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        for value in ["1", "2", "3"] {
            stage.put(0, "kept", value).await;
        }
        let mut client = stage.etcd(0).await.expect("a member");
        let compacted = current_revision(&stage).await - 1;
        client.compact(compacted, None).await.expect("a compaction");
        request_backup(&stage, "b").await;
        let made = wait_for_backup(&stage, "b").await;
        let told = client.hash_kv(0).await.expect("a hash");
        assert_eq!(made.revision, Some(current_revision(&stage).await));
        assert_eq!(made.compact_revision, Some(compacted));
        assert_eq!(made.hash, Some(told.hash()));
    });
    run.expect("a simulation");
}

#[test]
fn resumed_watches_are_cancelled_after_every_restore() {
    let run = simulate(52, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        request_backup(&stage, "b").await;
        wait_for_backup(&stage, "b").await;
        for _ in 0..3 {
            for value in ["1", "2", "3"] {
                stage.put(0, "kept", value).await;
            }
            let seen = current_revision(&stage).await;
            let id = stage.status().await["clusterID"].clone();
            let word = format!("{}/b", id.as_str().expect("an ID"));
            stage.annotate("etcd.etcd.io/restore", &word).await;
            let other = async || stage.status().await["clusterID"] != id;
            stage.until("restored", other).await;
            stage.until_settled(1).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
            assert!(current_revision(&stage).await > seen, "a revision went back");
            assert!(is_watch_compacted(&stage, seen).await);
        }
    });
    run.expect("a simulation");
}

/// Recreates an EtcdBackup without its status, as a restore of the namespace would.
async fn recreate_without_status(stage: &Stage, backup: EtcdBackup) {
    let mut copy = EtcdBackup::new(&backup.name_any(), backup.spec);
    copy.metadata.annotations = backup.metadata.annotations;
    copy.metadata.labels = backup.metadata.labels;
    let made = backup_api(stage).create(&PostParams::default(), &copy).await;
    made.expect("a copy");
}

#[test]
fn recreated_etcdbackup_refers_to_the_original_snapshot() {
    let run = simulate(53, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        request_backup(&stage, "b").await;
        let made = wait_for_backup(&stage, "b").await;
        let copy = backup_api(&stage).get("b").await.expect("a backup");
        let params = DeleteParams::default();
        backup_api(&stage).delete("b", &params).await.expect("it was there");
        delete_cluster_and_wait(&stage).await;
        let empty = json!({"size": 1, "version": crate::one_cluster::IMAGE_VERSION, "storage": {"retentionPolicy": "Delete"}});
        stage.create_with(empty).await;
        stage.until_settled(1).await;
        recreate_without_status(&stage, copy).await;
        let found = wait_for_backup(&stage, "b").await;
        assert_eq!((found.revision, found.cluster), (made.revision, made.cluster));
        // A backup of the current data needs a different name.
        request_backup(&stage, "c").await;
        wait_for_backup(&stage, "c").await;
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

#[test]
fn reused_backup_name_takes_a_new_snapshot() {
    let run = simulate(54, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        for value in ["monday", "tuesday"] {
            stage.put(0, "kept", value).await;
            request_backup(&stage, "before-migration").await;
            wait_for_backup(&stage, "before-migration").await;
            let now = current_revision(&stage).await;
            assert_eq!(backup_status(&stage, "before-migration").await.revision, Some(now));
            let params = DeleteParams::default();
            let deleted = backup_api(&stage).delete("before-migration", &params).await;
            deleted.expect("it was there");
        }
        delete_cluster_and_wait(&stage).await;
        let from =
            json!({"store": volume_store(), "cluster": "default/demo", "from": "before-migration"});
        create_from_backup(&stage, 1, from).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("tuesday"));
    });
    run.expect("a simulation");
}

#[test]
fn new_cluster_restores_an_earlier_revision_of_a_backup() {
    let run = simulate(55, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        let good = current_revision(&stage).await;
        stage.put(0, "kept", "spoilt").await;
        request_backup(&stage, "b").await;
        wait_for_backup(&stage, "b").await;
        delete_cluster_and_wait(&stage).await;
        let from = json!({"backupRef": {"name": "b"}, "to": "tomorrow"});
        create_from_backup(&stage, 1, from).await;
        let told = async || stage.condition("Degraded").await.2.contains("\"tomorrow\"");
        stage.until("refused", told).await;
        let earlier = json!({"restore": {"backupRef": {"name": "b"}, "to": good}});
        stage.edit(json!({"bootstrap": earlier})).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
        assert!(
            current_revision(&stage).await > 1 << 43,
            "the revision is derived from the time of the restore"
        );
    });
    run.expect("a simulation");
}

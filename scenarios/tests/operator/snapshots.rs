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
        ask_for_backup, backups, begin, delete_everything, restore, status_of, store,
        until_complete,
    },
    one_cluster::Stage,
};

async fn revision(stage: &Stage) -> i64 {
    let mut client = stage.etcd(0).await.expect("a member");
    let answer = client.get("kept", None).await.expect("an answer");
    answer.header().expect("a header").revision()
}

/// Whether a watch that resumes after revision `seen` is cancelled as compacted, which forces the client to relist.
async fn is_told_to_read_anew(stage: &Stage, seen: i64) -> bool {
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
fn a_backup_knows_what_a_member_would_say_of_it() {
    let run = simulate(51, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin(&stage, 1, json!({})).await;
        for value in ["1", "2", "3"] {
            stage.put(0, "kept", value).await;
        }
        let mut client = stage.etcd(0).await.expect("a member");
        let compacted = revision(&stage).await - 1;
        client.compact(compacted, None).await.expect("a compaction");
        ask_for_backup(&stage, "b").await;
        let made = until_complete(&stage, "b").await;
        let told = client.hash_kv(0).await.expect("a hash");
        assert_eq!(made.revision, Some(revision(&stage).await));
        assert_eq!(made.compact_revision, Some(compacted));
        assert_eq!(made.hash, Some(told.hash()));
    });
    run.expect("a simulation");
}

#[test]
fn however_often_one_backup_is_restored_no_watch_falls_silent() {
    let run = simulate(52, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin(&stage, 1, json!({})).await;
        ask_for_backup(&stage, "b").await;
        until_complete(&stage, "b").await;
        for _ in 0..3 {
            for value in ["1", "2", "3"] {
                stage.put(0, "kept", value).await;
            }
            let seen = revision(&stage).await;
            let id = stage.status().await["clusterID"].clone();
            let word = format!("{}/b", id.as_str().expect("an ID"));
            stage.annotate("etcd.etcd.io/restore", &word).await;
            let other = async || stage.status().await["clusterID"] != id;
            stage.until("restored", other).await;
            stage.until_settled(1).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
            assert!(revision(&stage).await > seen, "a revision went back");
            assert!(is_told_to_read_anew(&stage, seen).await);
        }
    });
    run.expect("a simulation");
}

/// Recreates an EtcdBackup without its status, as a restore of the namespace would.
async fn come_back(stage: &Stage, backup: EtcdBackup) {
    let mut copy = EtcdBackup::new(&backup.name_any(), backup.spec);
    copy.metadata.annotations = backup.metadata.annotations;
    copy.metadata.labels = backup.metadata.labels;
    let made = backups(stage).create(&PostParams::default(), &copy).await;
    made.expect("a copy");
}

#[test]
fn an_etcdbackup_that_comes_back_stands_for_what_it_stood_for() {
    let run = simulate(53, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin(&stage, 1, json!({})).await;
        ask_for_backup(&stage, "b").await;
        let made = until_complete(&stage, "b").await;
        let copy = backups(&stage).get("b").await.expect("a backup");
        let params = DeleteParams::default();
        backups(&stage).delete("b", &params).await.expect("it was there");
        delete_everything(&stage).await;
        let empty = json!({"size": 1, "version": crate::one_cluster::IMAGE_VERSION, "storage": {"retentionPolicy": "Delete"}});
        stage.create_with(empty).await;
        stage.until_settled(1).await;
        come_back(&stage, copy).await;
        let found = until_complete(&stage, "b").await;
        assert_eq!((found.revision, found.cluster), (made.revision, made.cluster));
        // A backup of the current data needs a different name.
        ask_for_backup(&stage, "c").await;
        until_complete(&stage, "c").await;
        delete_everything(&stage).await;
        restore(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    });
    run.expect("a simulation");
}

#[test]
fn a_name_that_is_used_again_is_a_backup_of_now() {
    let run = simulate(54, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin(&stage, 1, json!({})).await;
        for value in ["monday", "tuesday"] {
            stage.put(0, "kept", value).await;
            ask_for_backup(&stage, "before-migration").await;
            until_complete(&stage, "before-migration").await;
            let now = revision(&stage).await;
            assert_eq!(status_of(&stage, "before-migration").await.revision, Some(now));
            let params = DeleteParams::default();
            let deleted = backups(&stage).delete("before-migration", &params).await;
            deleted.expect("it was there");
        }
        delete_everything(&stage).await;
        let from = json!({"store": store(), "cluster": "default/demo", "from": "before-migration"});
        restore(&stage, 1, from).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("tuesday"));
    });
    run.expect("a simulation");
}

#[test]
fn a_cluster_begins_with_an_earlier_revision_of_a_backup() {
    let run = simulate(55, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin(&stage, 1, json!({})).await;
        let good = revision(&stage).await;
        stage.put(0, "kept", "spoilt").await;
        ask_for_backup(&stage, "b").await;
        until_complete(&stage, "b").await;
        delete_everything(&stage).await;
        let from = json!({"backupRef": {"name": "b"}, "to": "tomorrow"});
        restore(&stage, 1, from).await;
        let told = async || stage.condition("Degraded").await.2.contains("\"tomorrow\"");
        stage.until("refused", told).await;
        let earlier = json!({"restore": {"backupRef": {"name": "b"}, "to": good}});
        stage.edit(json!({"bootstrap": earlier})).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
        assert!(
            revision(&stage).await > 1 << 43,
            "the revision is derived from the time of the restore"
        );
    });
    run.expect("a simulation");
}

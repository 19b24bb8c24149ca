//! Tests restores into a new cluster, in-place restores and drills (restore tests) in a simulated world.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{PersistentVolumeClaim, Pod},
};
use kube::{
    ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams, PostParams},
};
use object_store::{ObjectStore, ObjectStoreExt, PutPayload};
use operator::api::{EtcdBackup, EtcdCluster, EtcdUser};
use serde_json::{Value, json};
use simulator::{
    determinism::simulate,
    kubernetes::kubelet::NodePowerState,
    world::{InjectedError, InterceptDecision, OutgoingCall, OutgoingCallInterceptor},
};
use tokio::time::sleep;

use crate::{
    backups::{
        backup_api, backup_status, backup_volume_files, create_cluster_with_backup_volume,
        create_from_backup, delete_cluster_and_wait, request_backup, volume_store, wait_for_backup,
    },
    one_cluster::Stage,
};

pub(crate) async fn current_revision(stage: &Stage) -> i64 {
    let mut client = stage.etcd(0).await.expect("a member");
    let answer = client.get("kept", None).await.expect("an answer");
    answer.header().expect("a header").revision()
}

/// Flips one bit of the backup's snapshot file. A second call undoes it.
async fn corrupt_backup(stage: &Stage, backup: &str) {
    let files = backup_volume_files(stage).await;
    let listed = files.list_with_delimiter(None).await.expect("an answer");
    assert_eq!(listed.common_prefixes.len(), 1, "by namespace");
    let path = backup_status(stage, backup).await.location.expect("an answer");
    let path = object_store::path::Path::from(path.trim_start_matches("pvc://backups/"));
    let found = files.get(&path).await.expect("an answer").bytes().await.expect("an answer");
    let mut bytes = found.to_vec();
    bytes[100] ^= 1;
    files.put(&path, PutPayload::from(bytes)).await.expect("an answer");
}

/// Polls `holds` every 20 seconds, and panics after about 5.5 hours of virtual time.
pub(crate) async fn wait_up_to_hours(stage: &Stage, what: &str, holds: impl AsyncFn() -> bool) {
    for _ in 0..1000 {
        if holds().await {
            return;
        }
        sleep(Duration::from_secs(20)).await;
    }
    panic!("not {what}; status {}", stage.status().await);
}

pub(crate) async fn drill_status(stage: &Stage) -> Value {
    stage.status().await["backup"]["drill"].clone()
}

/// Creates a cluster and waits for a completed backup named `b`.
pub(crate) async fn create_cluster_and_backup(stage: &Stage, size: u32, more: Value) {
    create_cluster_with_backup_volume(stage, size, more).await;
    request_backup(stage, "b").await;
    wait_for_backup(stage, "b").await;
}

/// Waits until a drill has ended and returns `status.backup.drill`.
pub(crate) async fn wait_for_drill(stage: &Stage) -> Value {
    let ended = async || drill_status(stage).await["ended"].is_string();
    wait_up_to_hours(stage, "drilled", ended).await;
    drill_status(stage).await
}

pub(crate) async fn restore_in_place(stage: &Stage, backup: &str) -> String {
    let id = stage.status().await["clusterID"].as_str().expect("an answer").to_owned();
    let word = format!("{id}/{backup}");
    stage.annotate("etcd.etcd.io/restore", &word).await;
    id
}

/// Waits until the cluster ID differs from `earlier`.
pub(crate) async fn wait_for_new_cluster_id(stage: &Stage, earlier: &str) {
    let other = async || stage.status().await["clusterID"] != earlier;
    stage.until("restored", other).await;
}

#[test]
fn new_cluster_restores_the_backup_of_a_deleted_cluster() {
    simulate(31, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 3, json!({})).await;
        request_backup(&stage, "before").await;
        let made = wait_for_backup(&stage, "before").await;
        let before = current_revision(&stage).await;
        assert_eq!(made.revision, Some(before));
        stage.put(0, "later", "lost").await;
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 3, json!({"backupRef": {"name": "before"}})).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(2, "kept").await.as_deref(), Some("yes"));
        assert_eq!(stage.get(2, "later").await, None);
        assert!(current_revision(&stage).await > before + 1, "the revision must not decrease");
    })
    .unwrap();
}

#[test]
fn a_standby_does_nothing_until_it_is_scaled_up() {
    simulate(47, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({})).await;
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 0, json!({"cluster": "default/demo", "store": volume_store()}))
            .await;
        sleep(Duration::from_secs(600)).await;
        let pods = stage.objects::<Pod>().list(&ListParams::default()).await.expect("an answer");
        assert_eq!(pods.items.len(), 0);
        stage.edit(json!({"size": 3})).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(2, "kept").await.as_deref(), Some("yes"));
    })
    .unwrap();
}

#[test]
fn new_cluster_restores_a_raw_snapshot_file() {
    simulate(46, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 3, json!({})).await;
        let files = backup_volume_files(&stage).await;
        let path = backup_status(&stage, "b").await.location.expect("an answer");
        let path = object_store::path::Path::from(path.trim_start_matches("pvc://backups/"));
        let snapshot = files.get(&path).await.expect("an answer").bytes().await.expect("bytes");
        let own = object_store::path::Path::from("etcd/monday.db");
        files.put(&own, PutPayload::from(snapshot)).await.expect("an answer");
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 3, json!({"store": volume_store(), "file": "etcd/tuesday.db"}))
            .await;
        let told =
            async || stage.condition("Degraded").await.2.contains("Found instead: etcd/monday.db");
        stage.until("told", told).await;
        stage.edit(json!({"bootstrap": {"restore": {"file": "etcd/monday.db"}}})).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(2, "kept").await.as_deref(), Some("yes"));
    })
    .unwrap();
}

#[test]
fn no_member_starts_from_a_corrupt_backup() {
    simulate(33, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({})).await;
        corrupt_backup(&stage, "b").await;
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
        let told = async || stage.condition("Degraded").await.2.contains("backup b is corrupt");
        stage.until("told", told).await;
        sleep(Duration::from_secs(60)).await;
        let members = stage.all::<Pod>().await;
        assert!(members.iter().all(|pod| pod.name_any() == "demo-restore"));
    })
    .unwrap();
}

#[test]
fn drill_verifies_the_latest_backup_and_cleans_up() {
    simulate(37, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options =
            json!({"schedule": "*/10 * * * *", "drill": "*/30 * * * *", "store": volume_store()});
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": options})).await;
        let drill = wait_for_drill(&stage).await;
        assert_eq!(drill["passed"], true, "{drill}");
        let alone = async || stage.all::<EtcdCluster>().await.len() == 1;
        wait_up_to_hours(&stage, "cleaned up", alone).await;
        let two = async || stage.all::<PersistentVolumeClaim>().await.len() == 2;
        wait_up_to_hours(&stage, "without its volume", two).await;
        assert_eq!(stage.condition("BackedUp").await.1, "Fresh");
        // The file is intact, but its hash no longer matches the recorded one.
        let params = PatchParams::default();
        let other = Patch::Merge(json!({"status": {"hash": 7}}));
        let wrong = async || {
            for backup in stage.all::<EtcdBackup>().await {
                let name = backup.name_any();
                let _ = backup_api(&stage).patch_status(&name, &params, &other).await;
            }
            stage.condition("BackedUp").await.1 == "DrillFailed"
        };
        wait_up_to_hours(&stage, "found", wrong).await;
        let told = stage.condition("BackedUp").await.2;
        assert!(told.contains("are not those that were backed up"), "{told}");
    })
    .unwrap();
}

/// Rejects the first 20 EtcdCluster creations with 503, more than the client retries in one call.
struct BusyApiServer(AtomicU32);

impl OutgoingCallInterceptor for BusyApiServer {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        if call.name != "POST etcdclusters" || self.0.fetch_add(1, Ordering::Relaxed) >= 20 {
            return InterceptDecision::Pass;
        }
        InterceptDecision::Refuse(InjectedError {
            code: 503,
            reason: "ServiceUnavailable",
            message: "the server is busy".to_owned(),
        })
    }
}

#[test]
fn busy_api_server_does_not_fail_a_drill() {
    simulate(40, async |simulation| {
        let busy = Arc::new(BusyApiServer(AtomicU32::new(0)));
        let stage = Stage::set_on(&simulation, Some(Arc::clone(&busy) as _)).await;
        create_cluster_and_backup(&stage, 1, json!({"backup": {"store": volume_store()}})).await;
        stage.edit(json!({"backup": {"drill": "*/5 * * * *"}})).await;
        let drill = wait_for_drill(&stage).await;
        assert_eq!(drill["passed"], true, "{drill}");
        assert!(busy.0.load(Ordering::Relaxed) > 20, "nothing was refused");
    })
    .unwrap();
}

#[test]
fn missing_image_does_not_fail_a_drill() {
    simulate(41, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({"backup": {"store": volume_store()}})).await;
        let missing = json!({"image": "nobody/has-this", "backup": {"drill": "*/5 * * * *"}});
        stage.edit(missing).await;
        sleep(Duration::from_secs(20 * 60)).await;
        let nothing = drill_status(&stage).await;
        assert!(nothing["ended"].is_null(), "{nothing}");
        stage.edit(json!({"image": null})).await;
        let drill = wait_for_drill(&stage).await;
        assert_eq!(drill["passed"], true, "{drill}");
    })
    .unwrap();
}

#[test]
fn a_damaged_backup_is_found_by_a_drill() {
    simulate(38, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({"backup": {"store": volume_store()}})).await;
        corrupt_backup(&stage, "b").await;
        stage.edit(json!({"backup": {"drill": "*/5 * * * *"}})).await;
        let found = async || stage.condition("BackedUp").await.1 == "DrillFailed";
        wait_up_to_hours(&stage, "found", found).await;
        let told = stage.condition("BackedUp").await.2;
        assert!(told.contains("backup b is corrupt"), "{told}");
    })
    .unwrap();
}

#[test]
fn in_place_restore_can_be_undone() {
    simulate(39, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 3, json!({})).await;
        stage.put(0, "kept", "spoilt").await;
        let before = current_revision(&stage).await;
        let earlier = restore_in_place(&stage, "b").await;
        wait_for_new_cluster_id(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(2, "kept").await.as_deref(), Some("yes"));
        assert!(current_revision(&stage).await > before, "the revision must not decrease");
        let all = stage.all::<EtcdBackup>().await;
        let first = all.iter().find(|it| it.name_any() != "b").unwrap();
        assert!(first.status.as_ref().unwrap().revision >= Some(before));
        let earlier = restore_in_place(&stage, &first.name_any()).await;
        wait_for_new_cluster_id(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(1, "kept").await.as_deref(), Some("spoilt"));
    })
    .unwrap();
}

#[test]
fn writes_between_two_restores_are_in_the_pre_restore_backup() {
    let run = simulate(42, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({})).await;
        for value in ["first", "second"] {
            stage.put(0, "order", value).await;
            let earlier = restore_in_place(&stage, "b").await;
            wait_for_new_cluster_id(&stage, &earlier).await;
            stage.until_settled(1).await;
            assert_eq!(stage.get(0, "order").await, None);
        }
        let mut all = stage.all::<EtcdBackup>().await;
        all.sort_by_key(|it| it.creation_timestamp().map(|it| it.0));
        let last = all.last().expect("a backup").name_any();
        let earlier = restore_in_place(&stage, &last).await;
        wait_for_new_cluster_id(&stage, &earlier).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "order").await.as_deref(), Some("second"));
    });
    run.expect("a simulation");
}

#[test]
fn drill_skips_a_deleted_backup() {
    let run = simulate(43, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({"backup": {"store": volume_store()}})).await;
        request_backup(&stage, "later").await;
        wait_for_backup(&stage, "later").await;
        let (backups, params) = (backup_api(&stage), DeleteParams::default());
        let deleted = backups.delete("later", &params).await;
        deleted.expect("it was there");
        stage.edit(json!({"backup": {"drill": "*/5 * * * *"}})).await;
        let drill = wait_for_drill(&stage).await;
        assert_eq!((&drill["passed"], &drill["backup"]), (&json!(true), &json!("b")));
    });
    run.expect("a simulation");
}

#[test]
fn backup_with_auth_is_rejected_without_tls() {
    let run = simulate(44, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        stage.edit(json!({"tls": {}})).await;
        let user = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdUser", "metadata": {"name": "app"},
            "spec": {"clusterRef": {"name": "demo"}, "permissions": [{"prefix": "app/"}]},
        });
        let user: EtcdUser = serde_json::from_value(user).expect("an EtcdUser");
        let users = stage.objects::<EtcdUser>();
        let made = users.create(&PostParams::default(), &user).await;
        made.expect("a user");
        let is_known = async || {
            let user = users.get("app").await.expect("the user");
            let status = user.status.unwrap_or_default();
            status.conditions.iter().any(|it| it.status == "True")
        };
        stage.until("known", is_known).await;
        request_backup(&stage, "b").await;
        wait_for_backup(&stage, "b").await;
        delete_cluster_and_wait(&stage).await;
        let from_store = json!({"store": volume_store(), "cluster": "default/demo"});
        for from in [json!({"backupRef": {"name": "b"}}), from_store] {
            create_from_backup(&stage, 1, from).await;
            let told = async || stage.condition("Degraded").await.2.contains("Set spec.tls");
            stage.until("refused", told).await;
            stage.edit(json!({"tls": {}})).await;
            let serves = async || stage.status().await["phase"] == "Running";
            stage.until("restored", serves).await;
            delete_cluster_and_wait(&stage).await;
        }
    });
    run.expect("a simulation");
}

#[test]
fn aborted_restore_of_a_corrupt_backup_keeps_the_original_data() {
    simulate(40, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 3, json!({})).await;
        restore_in_place(&stage, "none").await;
        let told =
            async || stage.condition("Degraded").await.2.contains("no EtcdBackup named none");
        stage.until("refused", told).await;
        assert_eq!(stage.members().await, Some(3), "no member may be stopped");
        request_backup(&stage, "b").await;
        wait_for_backup(&stage, "b").await;
        stage.put(0, "later", "too").await;
        let id = restore_in_place(&stage, "b/anyway").await;
        // Earlier damage, or any damage without `/anyway`, would be found before the members stop.
        let is_stopping = async || stage.status().await["restore"]["phase"] == "Restoring";
        stage.until("stopping", is_stopping).await;
        corrupt_backup(&stage, "b").await;
        let told = async || stage.condition("Degraded").await.2.contains("backup b is corrupt");
        stage.until("told", told).await;
        let never = json!({"annotations": {"etcd.etcd.io/restore": null}});
        stage.patch(json!({"metadata": never})).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(0, "later").await.as_deref(), Some("too"));
        assert_eq!(stage.status().await["clusterID"], id.as_str());
    })
    .unwrap();
}

#[test]
fn member_that_missed_a_restore_cannot_bring_back_old_data() {
    simulate(41, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 3, json!({})).await;
        stage.put(0, "later", "lost").await;
        let pod = stage.objects::<Pod>().get("demo-2").await.unwrap();
        let node = pod.spec.unwrap().node_name.unwrap();
        stage.sim.world.set_node_power(&node, NodePowerState::KubeletDown);
        let earlier = restore_in_place(&stage, "b").await;
        let other = async || stage.status().await["clusterID"] != earlier.as_str();
        wait_up_to_hours(&stage, "restored", other).await;
        sleep(Duration::from_secs(60)).await;
        stage.sim.world.set_node_power(&node, NodePowerState::On);
        stage.until_settled(3).await;
        for member in 0..3 {
            assert_eq!(stage.get(member, "kept").await.as_deref(), Some("yes"));
            assert_eq!(stage.get(member, "later").await, None);
        }
    })
    .unwrap();
}

/// A backup contains the history since the last compaction, so any revision in that range can be restored.
#[test]
fn in_place_restore_reaches_an_earlier_revision() {
    simulate(86, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 3, json!({})).await;
        stage.edit(json!({"backup": {"store": volume_store()}})).await;
        let before = current_revision(&stage).await;
        stage.put(0, "kept", "a mistake").await;
        request_backup(&stage, "b").await;
        wait_for_backup(&stage, "b").await;
        let earlier = restore_in_place(&stage, &format!("@{before}")).await;
        wait_for_new_cluster_id(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    })
    .expect("a simulation");
}

#[test]
fn the_backup_of_a_drill_stays_until_the_drill_is_over() {
    simulate(48, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options = json!({
            "store": volume_store(), "schedule": "*/2 * * * *", "keep": {"last": 1, "daily": 0, "weekly": 0},
        });
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": options})).await;
        let last = async || stage.status().await["backup"]["last"].as_str().map(str::to_owned);
        wait_up_to_hours(&stage, "backed up", async || last().await.is_some()).await;
        // Corrupt the backup temporarily, so that the drill is still running when the next backup completes.
        let proven = last().await.unwrap();
        corrupt_backup(&stage, &proven).await;
        stage.edit(json!({"backup": {"drill": "*/2 * * * *"}})).await;
        sleep(Duration::from_secs(150)).await;
        assert_ne!(last().await.unwrap(), proven);
        corrupt_backup(&stage, &proven).await;
        let drill = wait_for_drill(&stage).await;
        assert_eq!((&drill["passed"], &drill["backup"]), (&json!(true), &json!(proven)), "{drill}");
        let is_gone = async || backup_api(&stage).get_opt(&proven).await.unwrap().is_none();
        wait_up_to_hours(&stage, "pruned", is_gone).await;
    })
    .unwrap();
}

#[test]
fn a_restored_cluster_has_its_id_before_its_first_member_exists() {
    simulate(91, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({})).await;
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
        while stage.status().await["phase"] != "Running" {
            let has_members = !stage.all::<StatefulSet>().await.is_empty();
            let status = stage.status().await;
            assert!(!has_members || status["clusterID"].is_string(), "{status}");
            sleep(Duration::from_millis(10)).await;
        }
        let restore = stage.status().await["restore"].take();
        assert!(restore["phase"] == "Completed" && restore["revision"].is_i64(), "{restore}");
    })
    .expect("a simulation");
}

#[test]
fn in_place_restore_needs_a_new_request_after_losing_its_volume() {
    simulate(92, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({})).await;
        let first_pod = async || {
            stage.objects::<Pod>().get_opt("demo-0").await.expect("an answer")?.metadata.uid
        };
        let before = first_pod().await;
        let earlier = restore_in_place(&stage, "b").await;
        while first_pod().await.is_none_or(|it| Some(it) == before) {
            sleep(Duration::from_millis(10)).await;
        }
        stage.delete_pod_and_volume(0).await;
        let has_lost =
            async || stage.condition("Degraded").await.2.contains("lost the restored data");
        stage.until("the loss is reported", has_lost).await;
        sleep(Duration::from_mins(1)).await;
        let status = stage.status().await;
        assert_eq!(status["clusterID"], earlier.as_str());
        let request = status["pendingApprovals"][0]["value"].as_str().expect("a request");
        stage.annotate("etcd.etcd.io/restore", request).await;
        wait_for_new_cluster_id(&stage, &earlier).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    })
    .expect("a simulation");
}

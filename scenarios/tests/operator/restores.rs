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
    kubernetes::kubelet::Power,
    world::{Outgoing, Refusal, Ruling, Wire},
};
use tokio::time::sleep;

use crate::{
    backups::{
        ask_for_backup, backups, begin, delete_everything, restore, status_of, store, stored,
        until_complete,
    },
    one_cluster::Stage,
};

pub async fn revision(stage: &Stage) -> i64 {
    let mut client = stage.etcd(0).await.expect("a member");
    let answer = client.get("kept", None).await.expect("an answer");
    answer.header().expect("a header").revision()
}

/// Flips one bit of the backup's snapshot file. A second call undoes it.
async fn damage(stage: &Stage, backup: &str) {
    let files = stored(stage).await;
    let listed = files.list_with_delimiter(None).await.expect("an answer");
    assert_eq!(listed.common_prefixes.len(), 1, "by namespace");
    let path = status_of(stage, backup).await.location.expect("an answer");
    let path = object_store::path::Path::from(path.trim_start_matches("pvc://backups/"));
    let found = files.get(&path).await.expect("an answer").bytes().await.expect("an answer");
    let mut bytes = found.to_vec();
    bytes[100] ^= 1;
    files.put(&path, PutPayload::from(bytes)).await.expect("an answer");
}

/// Polls `holds` every 20 seconds, and panics after about 5.5 hours of virtual time.
pub async fn long_until(stage: &Stage, what: &str, holds: impl AsyncFn() -> bool) {
    for _ in 0..1000 {
        if holds().await {
            return;
        }
        sleep(Duration::from_secs(20)).await;
    }
    panic!("not {what}; status {}", stage.status().await);
}

pub async fn drilled(stage: &Stage) -> Value {
    stage.status().await["backup"]["drill"].clone()
}

/// Creates a cluster and waits for a completed backup named `b`.
pub async fn begin_with_backup(stage: &Stage, size: u32, more: Value) {
    begin(stage, size, more).await;
    ask_for_backup(stage, "b").await;
    until_complete(stage, "b").await;
}

/// Waits until a drill has ended and returns `status.backup.drill`.
pub async fn until_drilled(stage: &Stage) -> Value {
    let ended = async || drilled(stage).await["ended"].is_string();
    long_until(stage, "drilled", ended).await;
    drilled(stage).await
}

pub async fn restore_in_place(stage: &Stage, backup: &str) -> String {
    let id = stage.status().await["clusterID"].as_str().expect("an answer").to_owned();
    let word = format!("{id}/{backup}");
    stage.annotate("etcd.etcd.io/restore", &word).await;
    id
}

/// Waits until the cluster ID differs from `earlier`.
pub async fn until_replaced(stage: &Stage, earlier: &str) {
    let other = async || stage.status().await["clusterID"] != earlier;
    stage.until("restored", other).await;
}

#[test]
fn a_cluster_begins_with_the_backup_of_one_that_is_gone() {
    simulate(31, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin(&stage, 3, json!({})).await;
        ask_for_backup(&stage, "before").await;
        let made = until_complete(&stage, "before").await;
        let before = revision(&stage).await;
        assert_eq!(made.revision, Some(before));
        stage.put(0, "later", "lost").await;
        delete_everything(&stage).await;
        restore(&stage, 3, json!({"backupRef": {"name": "before"}})).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(2, "kept").await.as_deref(), Some("yes"));
        assert_eq!(stage.get(2, "later").await, None);
        assert!(revision(&stage).await > before + 1, "the revision must not decrease");
    })
    .unwrap();
}

#[test]
fn a_standby_does_nothing_until_it_is_scaled_up() {
    simulate(47, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({})).await;
        delete_everything(&stage).await;
        restore(&stage, 0, json!({"cluster": "default/demo", "store": store()})).await;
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
fn a_cluster_begins_with_a_file_that_nobody_here_has_made() {
    simulate(46, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 3, json!({})).await;
        let files = stored(&stage).await;
        let path = status_of(&stage, "b").await.location.expect("an answer");
        let path = object_store::path::Path::from(path.trim_start_matches("pvc://backups/"));
        let snapshot = files.get(&path).await.expect("an answer").bytes().await.expect("bytes");
        let own = object_store::path::Path::from("etcd/monday.db");
        files.put(&own, PutPayload::from(snapshot)).await.expect("an answer");
        delete_everything(&stage).await;
        restore(&stage, 3, json!({"store": store(), "file": "etcd/tuesday.db"})).await;
        let told =
            async || stage.condition("Degraded").await.2.contains("but there are etcd/monday.db");
        stage.until("told", told).await;
        stage.edit(json!({"bootstrap": {"restore": {"file": "etcd/monday.db"}}})).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(2, "kept").await.as_deref(), Some("yes"));
    })
    .unwrap();
}

#[test]
fn nothing_begins_with_a_damaged_backup() {
    simulate(33, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({})).await;
        damage(&stage, "b").await;
        delete_everything(&stage).await;
        restore(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
        let told = async || stage.condition("Degraded").await.2.contains("backup b is damaged");
        stage.until("told", told).await;
        sleep(Duration::from_secs(60)).await;
        let members = stage.all::<Pod>().await;
        assert!(members.iter().all(|pod| pod.name_any() == "demo-restore"));
    })
    .unwrap();
}

#[test]
fn a_drill_proves_the_latest_backup_and_leaves_nothing_behind() {
    simulate(37, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options =
            json!({"schedule": "*/10 * * * *", "drill": "*/30 * * * *", "store": store()});
        begin(&stage, 1, json!({"backup": options})).await;
        let drill = until_drilled(&stage).await;
        assert_eq!(drill["passed"], true, "{drill}");
        let alone = async || stage.all::<EtcdCluster>().await.len() == 1;
        long_until(&stage, "cleaned up", alone).await;
        let two = async || stage.all::<PersistentVolumeClaim>().await.len() == 2;
        long_until(&stage, "without its volume", two).await;
        assert_eq!(stage.condition("BackedUp").await.1, "Fresh");
        // The file is intact, but its hash no longer matches the recorded one.
        let params = PatchParams::default();
        let other = Patch::Merge(json!({"status": {"hash": 7}}));
        let wrong = async || {
            for backup in stage.all::<EtcdBackup>().await {
                let name = backup.name_any();
                let _ = backups(&stage).patch_status(&name, &params, &other).await;
            }
            stage.condition("BackedUp").await.1 == "DrillFailed"
        };
        long_until(&stage, "found", wrong).await;
        let told = stage.condition("BackedUp").await.2;
        assert!(told.contains("are not those that were backed up"), "{told}");
    })
    .unwrap();
}

/// Rejects the first 20 EtcdCluster creations with 503, more than the client retries in one call.
struct Busy(AtomicU32);

impl Wire for Busy {
    fn rule(&self, call: &Outgoing) -> Ruling {
        if call.name != "POST etcdclusters" || self.0.fetch_add(1, Ordering::Relaxed) >= 20 {
            return Ruling::Pass;
        }
        Ruling::Refuse(Refusal {
            code: 503,
            reason: "ServiceUnavailable",
            message: "the server is busy".to_owned(),
        })
    }
}

#[test]
fn a_busy_api_server_has_nothing_against_a_backup() {
    simulate(40, async |simulation| {
        let busy = Arc::new(Busy(AtomicU32::new(0)));
        let stage = Stage::set_on(&simulation, Some(Arc::clone(&busy) as _)).await;
        begin_with_backup(&stage, 1, json!({"backup": {"store": store()}})).await;
        stage.edit(json!({"backup": {"drill": "*/5 * * * *"}})).await;
        let drill = until_drilled(&stage).await;
        assert_eq!(drill["passed"], true, "{drill}");
        assert!(busy.0.load(Ordering::Relaxed) > 20, "nothing was refused");
    })
    .unwrap();
}

#[test]
fn an_image_that_nobody_has_is_no_fault_of_a_backup() {
    simulate(41, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({"backup": {"store": store()}})).await;
        let missing = json!({"image": "nobody/has-this", "backup": {"drill": "*/5 * * * *"}});
        stage.edit(missing).await;
        sleep(Duration::from_secs(20 * 60)).await;
        let nothing = drilled(&stage).await;
        assert!(nothing["ended"].is_null(), "{nothing}");
        stage.edit(json!({"image": null})).await;
        let drill = until_drilled(&stage).await;
        assert_eq!(drill["passed"], true, "{drill}");
    })
    .unwrap();
}

#[test]
fn a_damaged_backup_is_found_by_a_drill() {
    simulate(38, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({"backup": {"store": store()}})).await;
        damage(&stage, "b").await;
        stage.edit(json!({"backup": {"drill": "*/5 * * * *"}})).await;
        let found = async || stage.condition("BackedUp").await.1 == "DrillFailed";
        long_until(&stage, "found", found).await;
        let told = stage.condition("BackedUp").await.2;
        assert!(told.contains("backup b is damaged"), "{told}");
    })
    .unwrap();
}

#[test]
fn a_cluster_goes_back_to_a_backup_and_can_come_back_again() {
    simulate(39, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 3, json!({})).await;
        stage.put(0, "kept", "spoilt").await;
        let before = revision(&stage).await;
        let earlier = restore_in_place(&stage, "b").await;
        until_replaced(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(2, "kept").await.as_deref(), Some("yes"));
        assert!(revision(&stage).await > before, "the revision must not decrease");
        let all = stage.all::<EtcdBackup>().await;
        let first = all.iter().find(|it| it.name_any() != "b").unwrap();
        assert!(first.status.as_ref().unwrap().revision >= Some(before));
        let earlier = restore_in_place(&stage, &first.name_any()).await;
        until_replaced(&stage, &earlier).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(1, "kept").await.as_deref(), Some("spoilt"));
    })
    .unwrap();
}

#[test]
fn what_was_written_between_two_restores_of_one_backup_is_in_another() {
    let run = simulate(42, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({})).await;
        for value in ["first", "second"] {
            stage.put(0, "order", value).await;
            let earlier = restore_in_place(&stage, "b").await;
            until_replaced(&stage, &earlier).await;
            stage.until_settled(1).await;
            assert_eq!(stage.get(0, "order").await, None);
        }
        let mut all = stage.all::<EtcdBackup>().await;
        all.sort_by_key(|it| it.creation_timestamp().map(|it| it.0));
        let last = all.last().expect("a backup").name_any();
        let earlier = restore_in_place(&stage, &last).await;
        until_replaced(&stage, &earlier).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "order").await.as_deref(), Some("second"));
    });
    run.expect("a simulation");
}

#[test]
fn a_drill_proves_the_latest_backup_that_is_there() {
    let run = simulate(43, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({"backup": {"store": store()}})).await;
        ask_for_backup(&stage, "later").await;
        until_complete(&stage, "later").await;
        let (backups, params) = (backups(&stage), DeleteParams::default());
        let deleted = backups.delete("later", &params).await;
        deleted.expect("it was there");
        stage.edit(json!({"backup": {"drill": "*/5 * * * *"}})).await;
        let drill = until_drilled(&stage).await;
        assert_eq!((&drill["passed"], &drill["backup"]), (&json!(true), &json!("b")));
    });
    run.expect("a simulation");
}

#[test]
fn a_backup_with_users_is_refused_where_nobody_could_log_in() {
    let run = simulate(44, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin(&stage, 1, json!({})).await;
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
        ask_for_backup(&stage, "b").await;
        until_complete(&stage, "b").await;
        delete_everything(&stage).await;
        let from_store = json!({"store": store(), "cluster": "default/demo"});
        for from in [json!({"backupRef": {"name": "b"}}), from_store] {
            restore(&stage, 1, from).await;
            let told = async || stage.condition("Degraded").await.2.contains("set spec.tls");
            stage.until("refused", told).await;
            stage.edit(json!({"tls": {}})).await;
            let serves = async || stage.status().await["phase"] == "Running";
            stage.until("restored", serves).await;
            delete_everything(&stage).await;
        }
    });
    run.expect("a simulation");
}

#[test]
fn a_cluster_that_makes_room_for_a_damaged_backup_starts_again_as_it_was() {
    simulate(40, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin(&stage, 3, json!({})).await;
        restore_in_place(&stage, "none").await;
        let told =
            async || stage.condition("Degraded").await.2.contains("no EtcdBackup named none");
        stage.until("refused", told).await;
        assert_eq!(stage.members().await, Some(3), "no member may be stopped");
        ask_for_backup(&stage, "b").await;
        until_complete(&stage, "b").await;
        damage(&stage, "b").await;
        stage.put(0, "later", "too").await;
        let id = restore_in_place(&stage, "b").await;
        let told = async || stage.condition("Degraded").await.2.contains("backup b is damaged");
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
fn a_member_that_comes_back_after_a_restore_finds_no_way_in() {
    simulate(41, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 3, json!({})).await;
        stage.put(0, "later", "lost").await;
        let pod = stage.objects::<Pod>().get("demo-2").await.unwrap();
        let node = pod.spec.unwrap().node_name.unwrap();
        stage.sim.world.set_power(&node, Power::KubeletDown);
        let earlier = restore_in_place(&stage, "b").await;
        let other = async || stage.status().await["clusterID"] != earlier.as_str();
        long_until(&stage, "restored", other).await;
        sleep(Duration::from_secs(60)).await;
        stage.sim.world.set_power(&node, Power::On);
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
fn a_cluster_goes_back_to_a_moment_in_place() {
    simulate(86, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin(&stage, 3, json!({})).await;
        stage.edit(json!({"backup": {"store": store()}})).await;
        let before = revision(&stage).await;
        stage.put(0, "kept", "a mistake").await;
        ask_for_backup(&stage, "b").await;
        until_complete(&stage, "b").await;
        let earlier = restore_in_place(&stage, &format!("@{before}")).await;
        until_replaced(&stage, &earlier).await;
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
            "store": store(), "schedule": "*/2 * * * *", "keep": {"last": 1, "daily": 0, "weekly": 0},
        });
        begin(&stage, 1, json!({"backup": options})).await;
        let last = async || stage.status().await["backup"]["last"].as_str().map(str::to_owned);
        long_until(&stage, "backed up", async || last().await.is_some()).await;
        // Corrupt the backup temporarily, so that the drill is still running when the next backup completes.
        let proven = last().await.unwrap();
        damage(&stage, &proven).await;
        stage.edit(json!({"backup": {"drill": "*/2 * * * *"}})).await;
        sleep(Duration::from_secs(150)).await;
        assert_ne!(last().await.unwrap(), proven);
        damage(&stage, &proven).await;
        let drill = until_drilled(&stage).await;
        assert_eq!((&drill["passed"], &drill["backup"]), (&json!(true), &json!(proven)), "{drill}");
        let is_gone = async || backups(&stage).get_opt(&proven).await.unwrap().is_none();
        long_until(&stage, "pruned", is_gone).await;
    })
    .unwrap();
}

#[test]
fn a_restored_cluster_has_its_id_before_its_first_member_exists() {
    simulate(91, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({})).await;
        delete_everything(&stage).await;
        restore(&stage, 1, json!({"backupRef": {"name": "b"}})).await;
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
fn an_in_place_restore_that_loses_its_volume_goes_on_only_with_a_new_request() {
    simulate(92, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({})).await;
        let first_pod = async || {
            stage.objects::<Pod>().get_opt("demo-0").await.expect("an answer")?.metadata.uid
        };
        let before = first_pod().await;
        let earlier = restore_in_place(&stage, "b").await;
        while first_pod().await.is_none_or(|it| Some(it) == before) {
            sleep(Duration::from_millis(10)).await;
        }
        stage.delete_pod_and_volume(0).await;
        let has_lost = async || stage.condition("Degraded").await.2.contains("lost its data");
        stage.until("the loss is reported", has_lost).await;
        sleep(Duration::from_mins(1)).await;
        let status = stage.status().await;
        assert_eq!(status["clusterID"], earlier.as_str());
        let request = status["pendingApprovals"][0]["value"].as_str().expect("a request");
        stage.annotate("etcd.etcd.io/restore", request).await;
        until_replaced(&stage, &earlier).await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    })
    .expect("a simulation");
}

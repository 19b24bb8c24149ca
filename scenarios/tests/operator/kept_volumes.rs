//! Tests that a new cluster adopts the retained volumes of a deleted one after the `use-volumes` approval.

use std::{pin::pin, time::Duration};

use futures::TryStreamExt;
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{PersistentVolume, PersistentVolumeClaim, Pod, Secret, Service},
};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PostParams, WatchEvent, WatchParams},
};
use serde_json::{Value, json};
use simulator::determinism::simulate;
use tokio::time::{Instant, sleep};

use crate::one_cluster::{IMAGE_VERSION, Stage};

const USE_VOLUMES_ANNOTATION: &str = "etcd.etcd.io/use-volumes";

fn cluster_spec(size: u32, more: &Value) -> Value {
    let mut spec = json!({"size": size, "version": IMAGE_VERSION});
    for (key, value) in more.as_object().expect("fields") {
        spec[key] = value.clone();
    }
    spec
}

/// Creates a three-member cluster, writes one key and deletes the cluster, which retains its volumes.
async fn create_and_delete_cluster(stage: &Stage, more: &Value) {
    stage.create_with(cluster_spec(3, more)).await;
    stage.until_settled(3).await;
    stage.put(0, "kept", "october").await;
    let noted = async || {
        let claims = stage.all::<PersistentVolumeClaim>().await;
        claims.iter().all(|it| it.annotations().contains_key("etcd.etcd.io/member"))
    };
    stage.until("the PVCs have member annotations", noted).await;
    delete_cluster(stage).await;
}

async fn delete_cluster(stage: &Stage) {
    let deleted = stage.clusters().delete("demo", &DeleteParams::default()).await;
    deleted.expect("it was there");
    let gone = async || stage.all::<Pod>().await.is_empty();
    stage.until("gone", gone).await;
}

/// Waits for `EarlierClusterKept` and returns the value that its message suggests for `annotation`.
async fn suggested_approval(stage: &Stage, annotation: &str) -> String {
    let refused = async || stage.condition("Degraded").await.1 == "EarlierClusterKept";
    stage.until("refused", refused).await;
    let told = stage.condition("Degraded").await.2;
    let word = told.split(&format!("{annotation}=")).nth(1);
    word.and_then(|it| it.split('`').next()).expect("a command").to_owned()
}

#[test]
fn recreated_cluster_recovers_its_data_from_retained_volumes() {
    let tls = json!({"tls": {"clientCertificates": false, "mode": "Preferred"}});
    for (seed, more) in [(61, json!({})), (62, tls)] {
        let run = simulate(seed, async |simulation| {
            let stage = Stage::set(&simulation).await;
            create_and_delete_cluster(&stage, &more).await;
            stage.create_with(cluster_spec(3, &more)).await;
            let word = suggested_approval(&stage, USE_VOLUMES_ANNOTATION).await;
            sleep(Duration::from_secs(30)).await;
            assert!(stage.all::<Pod>().await.is_empty(), "no pod may start before the approval");
            let began = Instant::now();
            stage.annotate(USE_VOLUMES_ANNOTATION, &word).await;
            stage.until_settled(3).await;
            assert!(began.elapsed() < Duration::from_secs(30), "{:?}", began.elapsed());
            assert_eq!(stage.get(2, "kept").await.as_deref(), Some("october"));
            let sets = stage.all::<StatefulSet>().await;
            assert_eq!(sets[0].metadata.generation, Some(1), "the members needed a restart");
            // From here on the cluster behaves like any other, even without the annotation.
            stage.patch(json!({"metadata": {"annotations": {USE_VOLUMES_ANNOTATION: null}}})).await;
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
fn two_of_three_volumes_suffice_and_one_needs_quorum_recovery() {
    for lost in [1, 2] {
        let run = simulate(63, async |simulation| {
            let stage = Stage::set(&simulation).await;
            create_and_delete_cluster(&stage, &json!({})).await;
            let claims = stage.objects::<PersistentVolumeClaim>();
            for ordinal in 0..lost {
                let claim = stage.claim_of(ordinal).await;
                claims.delete(&claim, &DeleteParams::default()).await.expect("it was there");
            }
            stage.create_with(cluster_spec(3, &json!({}))).await;
            let word = suggested_approval(&stage, USE_VOLUMES_ANNOTATION).await;
            stage.annotate(USE_VOLUMES_ANNOTATION, &word).await;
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
fn each_deletion_needs_a_new_approval_and_older_volumes_stay_usable() {
    let run = simulate(64, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_and_delete_cluster(&stage, &json!({})).await;
        let mut used = String::new();
        for accident in ["the first", "the second"] {
            stage.create_with(cluster_spec(3, &json!({}))).await;
            // Git still has the annotation value from the previous deletion.
            stage.annotate(USE_VOLUMES_ANNOTATION, &used).await;
            let word = suggested_approval(&stage, USE_VOLUMES_ANNOTATION).await;
            assert_ne!(word, used, "{accident}");
            stage.annotate(USE_VOLUMES_ANNOTATION, &format!(" {word}\n")).await;
            stage.until_settled(3).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("october"), "{accident}");
            used = word;
            delete_cluster(&stage).await;
        }
        // After starting empty by mistake, the user is still offered the older volumes.
        stage.create_with(cluster_spec(1, &json!({}))).await;
        let first = suggested_approval(&stage, "etcd.etcd.io/start-empty").await;
        stage.annotate("etcd.etcd.io/start-empty", &first).await;
        stage.until_settled(1).await;
        delete_cluster(&stage).await;
        stage.create_with(cluster_spec(3, &json!({}))).await;
        assert_ne!(suggested_approval(&stage, USE_VOLUMES_ANNOTATION).await, first);
        let told = stage.condition("Degraded").await.2;
        assert!(told.contains(&format!("{USE_VOLUMES_ANNOTATION} to {first}")), "{told}");
        stage.annotate(USE_VOLUMES_ANNOTATION, &first).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("october"));
    });
    run.expect("a simulation");
}

#[test]
fn a_member_is_reported_only_after_its_pvc_is_annotated() {
    let run = simulate(64, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create_with(cluster_spec(1, &json!({}))).await;
        stage.until_settled(1).await;
        stage.scale(3).await;
        let events = stage.clusters().watch(&WatchParams::default(), "0").await;
        let mut events = pin!(events.expect("a watch"));
        let mut reported = 0;
        while reported < 3 {
            let event = events.try_next().await.expect("an event").expect("an open watch");
            let WatchEvent::Modified(cluster) = event else { continue };
            let members = cluster.data["status"]["members"].as_array().expect("members");
            reported = members.iter().filter(|it| it["version"].is_string()).count();
            let mut claims = stage.all::<PersistentVolumeClaim>().await;
            claims.retain(|it| it.annotations().contains_key("etcd.etcd.io/member"));
            assert!(claims.len() >= reported, "{} PVCs for {reported} members", claims.len());
        }
    });
    run.expect("a simulation");
}

/// An abandoned quorum recovery leaves the annotation behind, and the user may then reset the PV's reclaim policy.
#[test]
fn a_volume_that_is_marked_as_retained_survives_despite_its_reclaim_policy() {
    let run = simulate(64, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(2).await;
        stage.until_settled(2).await;
        let claims = Api::<PersistentVolumeClaim>::default_namespaced(stage.user.clone());
        let name = stage.all::<PersistentVolumeClaim>().await[1].name_any();
        let mark =
            Patch::Merge(json!({"metadata": {"annotations": {"etcd.etcd.io/kept": "volume"}}}));
        let claim = claims.patch(&name, &PatchParams::default(), &mark).await.expect("a PVC");
        stage.scale(1).await;
        stage
            .until("the PVC is gone", async || {
                stage.all::<PersistentVolumeClaim>().await.len() == 1
            })
            .await;
        let name = claim.spec.and_then(|it| it.volume_name).expect("a bound PVC");
        let volume = Api::<PersistentVolume>::all(stage.user.clone()).get(&name).await;
        assert_eq!(json!(volume.expect("the PV").spec)["persistentVolumeReclaimPolicy"], "Retain");
    });
    run.expect("a simulation");
}

#[test]
fn a_restore_request_from_before_the_adoption_is_rejected() {
    let run = simulate(69, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create_with(cluster_spec(1, &json!({}))).await;
        stage.until_settled(1).await;
        let id = stage.status().await["clusterID"].as_str().expect("an ID").to_owned();
        delete_cluster(&stage).await;
        stage.create_with(cluster_spec(1, &json!({}))).await;
        let (key, request) = ("etcd.etcd.io/restore", format!("{id}/b"));
        stage.annotate(key, &request).await;
        let approval = suggested_approval(&stage, USE_VOLUMES_ANNOTATION).await;
        stage.annotate(USE_VOLUMES_ANNOTATION, &approval).await;
        stage.until("adopted", async || stage.status().await["clusterID"] == id.as_str()).await;
        assert_eq!(stage.status().await["restore"]["phase"], "Rejected");
        stage.until_members(1).await;
        assert_eq!(stage.status().await["restore"]["phase"], "Rejected");

        stage.patch(json!({"metadata": {"annotations": {key: null}}})).await;
        stage.until("withdrawn", async || stage.status().await["restore"].is_null()).await;
        stage.annotate(key, &request).await;
        stage
            .until("pending", async || stage.status().await["restore"]["phase"] == "Pending")
            .await;
    });
    run.expect("a simulation");
}

/// Creates the `objects` again, with new UIDs and without owners.
async fn recreate<K>(stage: &Stage, objects: &[K])
where
    K: kube::Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>,
    K: Clone + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned,
{
    for object in objects {
        let mut copy = json!(object);
        copy["metadata"] = json!({
            "name": object.name_any(), "labels": object.labels(), "annotations": object.annotations(),
        });
        copy.as_object_mut().expect("fields").remove("status");
        let copy: K = serde_json::from_value(copy).expect("an object");
        stage.objects::<K>().create(&PostParams::default(), &copy).await.expect("created");
    }
}

/// Deletes the cluster and its PVCs, and frees their volumes. Returns the PVCs.
async fn delete_all_but_volumes(stage: &Stage) -> Vec<PersistentVolumeClaim> {
    let claims = stage.all::<PersistentVolumeClaim>().await;
    let patch_volumes = async |spec: Value| {
        let (volumes, patch) =
            (Api::<PersistentVolume>::all(stage.user.clone()), Patch::Merge(json!({"spec": spec})));
        for claim in &claims {
            let patched = volumes.patch(&volume_name(claim), &PatchParams::default(), &patch).await;
            patched.expect("a volume");
        }
    };
    patch_volumes(json!({"persistentVolumeReclaimPolicy": "Retain"})).await;
    delete_cluster(stage).await;
    for claim in &claims {
        let api = stage.objects::<PersistentVolumeClaim>();
        api.delete(&claim.name_any(), &DeleteParams::default()).await.expect("it was there");
    }
    stage.until("no PVCs", async || stage.all::<PersistentVolumeClaim>().await.is_empty()).await;
    patch_volumes(json!({"claimRef": null})).await;
    claims
}

fn volume_name(claim: &PersistentVolumeClaim) -> String {
    claim.spec.as_ref().and_then(|it| it.volume_name.clone()).expect("a bound PVC")
}

#[test]
fn objects_that_are_restored_after_the_etcd_cluster_are_taken_over_with_their_cas() {
    let run = simulate(70, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let tls = json!({"tls": {"clientCertificates": false, "mode": "Preferred"}});
        stage.create_with(cluster_spec(3, &tls)).await;
        stage.until_settled(3).await;
        stage.put(0, "kept", "october").await;
        let (secrets, pods) = (stage.all::<Secret>().await, stage.all::<Pod>().await);
        let mut services = stage.all::<Service>().await;
        services.retain(|it| it.name_any() != "kubernetes");
        let claims = delete_all_but_volumes(&stage).await;

        let cluster = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": "demo", "labels": {"velero.io/restore-name": "r"}},
            "spec": cluster_spec(3, &tls),
        });
        let cluster = serde_json::from_value(cluster).expect("a cluster");
        stage.clusters().create(&PostParams::default(), &cluster).await.expect("created");
        sleep(Duration::from_secs(30)).await;
        recreate(&stage, &services).await;
        recreate(&stage, &secrets).await;
        recreate(&stage, &pods).await;
        sleep(Duration::from_secs(30)).await;
        assert!(stage.all::<PersistentVolumeClaim>().await.is_empty(), "it started empty");
        recreate(&stage, &claims).await;
        let is_offered = async || stage.condition("Degraded").await.2.contains("use-volumes");
        stage.until("offered", is_offered).await;
        assert!(stage.all::<Secret>().await.iter().all(|it| it.owner_references().is_empty()));

        let approval = suggested_approval(&stage, USE_VOLUMES_ANNOTATION).await;
        stage.annotate(USE_VOLUMES_ANNOTATION, &approval).await;
        stage.until_settled(3).await;
        assert_eq!(stage.get(2, "kept").await.as_deref(), Some("october"));
        let data = |all: Vec<Secret>| all.into_iter().map(|it| it.data).collect::<Vec<_>>();
        assert!(data(stage.all().await) == data(secrets), "the certificates changed");
        delete_cluster(&stage).await;
        assert!(stage.all::<Secret>().await.is_empty(), "a Secret has no owner");
        assert_eq!(stage.all::<Service>().await.len(), 1, "only Kubernetes' own Service remains");
    });
    run.expect("a simulation");
}

#[test]
fn members_agree_after_a_restore_from_snapshots_of_different_times() {
    for newest in 0..3 {
        let run = simulate(71, async |simulation| {
            let stage = Stage::set(&simulation).await;
            stage.create(3).await;
            stage.until_settled(3).await;
            stage.put(0, "key", "old").await;
            sleep(Duration::from_secs(1)).await;
            let disk =
                |it| stage.sim.pods.persistent_volume_disk(&volume_name(it)).expect("a disk");
            let claims = stage.all::<PersistentVolumeClaim>().await;
            let mut older: Vec<_> =
                claims.iter().map(|it| (disk(it), disk(it).duplicate())).collect();
            older.remove(newest);
            stage.put(0, "key", "new").await;
            sleep(Duration::from_secs(1)).await;
            let deleted = delete_all_but_volumes(&stage).await;
            for (disk, snapshot) in older {
                disk.roll_back_to(&snapshot);
            }
            recreate(&stage, &deleted).await;
            stage.create(3).await;
            let approval = suggested_approval(&stage, USE_VOLUMES_ANNOTATION).await;
            stage.annotate(USE_VOLUMES_ANNOTATION, &approval).await;
            stage.until_settled(3).await;
            // Members 0 and 1 start.
            let expected = if newest < 2 { "new" } else { "old" };
            for ordinal in 0..3 {
                assert_eq!(stage.get(ordinal, "key").await.as_deref(), Some(expected), "{newest}");
            }
        });
        run.expect("a simulation");
    }
}

#[test]
fn a_running_pod_of_the_earlier_cluster_blocks_the_adoption() {
    let run = simulate(72, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(1).await;
        stage.until_settled(1).await;
        let uid = stage.clusters().get("demo").await.expect("a cluster").uid().expect("a UID");
        let sets = stage.objects::<StatefulSet>();
        stage.patch(json!({"metadata": {"annotations": {"etcd.etcd.io/paused": "true"}}})).await;
        sleep(Duration::from_secs(5)).await;
        sets.delete("demo", &DeleteParams::orphan()).await.expect("it was there");
        sleep(Duration::from_secs(5)).await;
        stage.clusters().delete("demo", &DeleteParams::default()).await.expect("it was there");
        sleep(Duration::from_secs(5)).await;
        stage.create(1).await;
        stage.annotate(USE_VOLUMES_ANNOTATION, &uid).await;
        sleep(Duration::from_secs(30)).await;
        let (_, reason, message) = stage.condition("Progressing").await;
        assert!(
            reason == "ObjectNotOwned" && message.contains("deleting the existing Pod"),
            "{message}"
        );
        stage.delete_pod(0).await;
        stage.until_settled(1).await;
    });
    run.expect("a simulation");
}

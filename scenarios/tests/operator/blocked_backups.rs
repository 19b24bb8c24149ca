//! Tests backups that are blocked by a ResourceQuota, unschedulable or failed nodes, or GitOps pruning.

use std::time::Duration;

use k8s_openapi::{
    api::core::v1::{Node, Pod, ResourceQuota},
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams, PostParams},
};
use operator::api::{BackupPhase, EtcdBackup};
use serde_json::{Value, json};
use simulator::{determinism::simulate, kubernetes::kubelet::NodePowerState};
use tokio::time::sleep;

use crate::{
    backups::{
        backup_api, backup_status, create_cluster_with_backup_volume, request_backup, volume_store,
        wait_for_backup,
    },
    one_cluster::Stage,
    restores::wait_up_to_hours,
};

const BACKUP_NAMES: [&str; 3] = ["one", "other", "third"];

async fn active_backup_pods(stage: &Stage) -> usize {
    let params = ListParams::default().labels("etcd.etcd.io/backup");
    let pods = stage.objects::<Pod>().list(&params).await;
    let phase = |pod: &Pod| pod.status.as_ref().and_then(|it| it.phase.clone());
    let pods = pods.expect("an answer").items;
    let at_work = pods.iter().filter(|pod| {
        let phase = phase(pod).unwrap_or_default();
        !["Succeeded", "Failed"].contains(&phase.as_str())
    });
    at_work.count()
}

#[test]
fn exceeded_quota_is_reported_and_queued_backups_run_one_at_a_time() {
    let run = simulate(61, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        let quota = json!({"metadata": {"name": "full"}, "spec": {"hard": {"pods": "1"}}});
        let quota: ResourceQuota = serde_json::from_value(quota).expect("a quota");
        let quotas = stage.objects::<ResourceQuota>();
        let made = quotas.create(&PostParams::default(), &quota).await;
        made.expect("a quota");
        sleep(Duration::from_secs(5)).await;
        for name in BACKUP_NAMES {
            request_backup(&stage, name).await;
        }
        let told = async || {
            let message = backup_status(&stage, "one").await.message;
            message.is_some_and(|it| it.contains("exceeded quota"))
        };
        stage.until("told", told).await;
        let deleted = quotas.delete("full", &DeleteParams::default()).await;
        deleted.expect("it was there");
        let all = async || {
            assert!(active_backup_pods(&stage).await <= 1, "backups must run one at a time");
            let mut complete = true;
            for name in BACKUP_NAMES {
                complete &= backup_status(&stage, name).await.phase == BackupPhase::Completed;
            }
            complete
        };
        stage.until("backed up", all).await;
        // A backup whose pod is always rejected eventually fails.
        let made = quotas.create(&PostParams::default(), &quota).await;
        made.expect("a quota");
        sleep(Duration::from_secs(5)).await;
        request_backup(&stage, "last").await;
        let given_up = async || backup_status(&stage, "last").await.phase == BackupPhase::Failed;
        wait_up_to_hours(&stage, "given up", given_up).await;
    });
    run.expect("a simulation");
}

#[test]
fn older_crd_does_not_block_backups() {
    let run = simulate(66, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        let crds: Api<CustomResourceDefinition> = Api::all(stage.user.clone());
        let name = "etcdbackups.etcd.etcd.io";
        let mut crd = crds.get(name).await.expect("the CRD");
        let schema = crd.spec.versions[0].schema.as_mut();
        let schema = schema.and_then(|it| it.open_api_v3_schema.as_mut());
        let fields = schema.and_then(|it| it.properties.as_mut());
        let status = fields.and_then(|it| it.get_mut("status"));
        let fields = status.and_then(|it| it.properties.as_mut());
        let known = fields.and_then(|it| it.remove("clusterID"));
        assert!(known.is_some(), "an earlier release has no such field");
        let replaced = crds.replace(name, &PostParams::default(), &crd).await;
        replaced.expect("an older CRD");
        request_backup(&stage, "b").await;
        wait_for_backup(&stage, "b").await;
    });
    run.expect("a simulation");
}

#[test]
fn scheduled_backups_do_not_pile_up_while_nodes_are_cordoned() {
    let run = simulate(62, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options = json!({"schedule": "*/10 * * * *", "store": volume_store()});
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": options})).await;
        let nodes: Api<Node> = Api::all(stage.user.clone());
        let cordon = async |full: bool| {
            for node in nodes.list(&ListParams::default()).await.expect("nodes") {
                let change = Patch::Merge(json!({"spec": {"unschedulable": full}}));
                let params = PatchParams::default();
                let patched = nodes.patch(&node.name_any(), &params, &change).await;
                patched.expect("a node");
            }
        };
        cordon(true).await;
        sleep(Duration::from_secs(2 * 3600)).await;
        assert!(active_backup_pods(&stage).await <= 1);
        let waiting = stage.all::<EtcdBackup>().await;
        let waiting =
            waiting.iter().filter(|it| !it.status.as_ref().is_some_and(|it| it.phase.is_final()));
        let waiting = waiting.count();
        assert!(waiting <= 7, "{waiting} backups are pending, more than one hour of the schedule");
        cordon(false).await;
        let fresh = async || stage.condition("BackedUp").await.1 == "Fresh";
        wait_up_to_hours(&stage, "backed up", fresh).await;
    });
    run.expect("a simulation");
}

#[test]
fn deleted_pre_upgrade_backup_is_recreated() {
    let run = simulate(63, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options = json!({"version": "3.5.26", "backup": {"store": volume_store()}});
        create_cluster_with_backup_volume(&stage, 1, options).await;
        stage.sim.pods.set_registry_down(true);
        stage.edit(json!({"version": "3.6.16"})).await;
        let first = async || stage.all::<EtcdBackup>().await.first().cloned();
        let begun = async || first().await.is_some();
        stage.until("begun", begun).await;
        let name = first().await.expect("an EtcdBackup").name_any();
        let deleted = backup_api(&stage).delete(&name, &DeleteParams::default()).await;
        deleted.expect("it was there");
        let other = async || first().await.is_some_and(|it| it.name_any() != name);
        stage.until("asked for again", other).await;
        stage.sim.pods.set_registry_down(false);
        let upgraded = async || stage.status().await["version"] == "3.6.16";
        stage.until("upgraded", upgraded).await;
    });
    run.expect("a simulation");
}

#[test]
fn backups_opt_out_of_gitops_pruning_and_deletion_is_reported() {
    let run = simulate(64, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options = json!({"schedule": "*/10 * * * *", "store": volume_store()});
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": options})).await;
        stage.sim.pods.set_registry_down(true);
        let begun = async || !stage.all::<EtcdBackup>().await.is_empty();
        wait_up_to_hours(&stage, "asked for", begun).await;
        let made = stage.all::<EtcdBackup>().await.remove(0);
        let options = made.annotations().get("argocd.argoproj.io/sync-options");
        assert!(options.is_some_and(|it| it.contains("Prune=false")));
        let (api, name) = (backup_api(&stage), made.name_any());
        let deleted = api.delete(&name, &DeleteParams::default()).await;
        deleted.expect("it was there");
        let told = async || {
            let message = stage.condition("BackedUp").await.2;
            message.contains("was deleted before it was complete")
        };
        stage.until("told", told).await;
    });
    run.expect("a simulation");
}

#[test]
fn drill_pods_do_not_match_a_user_defined_service() {
    let run = simulate(65, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let labels = json!({"metadata": {"labels": {"app": "shop"}}});
        let options = json!({"podTemplate": labels, "backup": {"store": volume_store()}});
        create_cluster_with_backup_volume(&stage, 1, options).await;
        request_backup(&stage, "b").await;
        wait_for_backup(&stage, "b").await;
        stage.edit(json!({"backup": {"drill": "*/5 * * * *"}})).await;
        let pods = stage.objects::<Pod>();
        let drills = async || pods.get_opt("demo-drill-0").await.expect("an answer");
        let begun = async || drills().await.is_some();
        wait_up_to_hours(&stage, "drilled", begun).await;
        let drill = drills().await.expect("a pod");
        assert_eq!(drill.labels().get("app"), None);
        let member = pods.get("demo-0").await.expect("a member");
        assert_eq!(member.labels().get("app").map(String::as_str), Some("shop"));
    });
    run.expect("a simulation");
}

async fn continuous_status(stage: &Stage) -> Value {
    stage.status().await["backup"]["continuous"].clone()
}

async fn wait_until_following(stage: &Stage, expected: bool) {
    let is_reached = async || continuous_status(stage).await["following"] == expected;
    stage.until(&format!("following: {expected}"), is_reached).await;
}

/// Creates a cluster of three members that tolerate every taint, and waits until its writes are archived.
async fn create_with_archiver(stage: &Stage) {
    let options =
        json!({"schedule": "0 0 1 6 *", "store": volume_store(), "continuous": {"interval": "2s"}});
    let template = json!({"tolerations": [{"operator": "Exists"}]});
    create_cluster_with_backup_volume(stage, 3, json!({"podTemplate": template})).await;
    stage.edit(json!({"backup": options})).await;
    wait_until_following(stage, true).await;
    sleep(Duration::from_secs(20)).await;
}

async fn node_of(stage: &Stage, pod: &str) -> Option<String> {
    stage.objects::<Pod>().get_opt(pod).await.expect("an answer")?.spec?.node_name
}

#[test]
fn the_failure_of_the_archivers_node_is_reported_within_30_seconds() {
    let run = simulate(67, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_with_archiver(&stage).await;
        let before = continuous_status(&stage).await;
        let node = node_of(&stage, "demo-follow").await.expect("a node");
        stage.sim.world.set_node_power(&node, NodePowerState::Off);
        sleep(Duration::from_secs(30)).await;
        assert_eq!(continuous_status(&stage).await["following"], false);
        let message = stage.condition("BackedUp").await.2;
        assert!(message.contains("stalled at"), "{message}");
        stage.sim.world.set_node_power(&node, NodePowerState::On);
        wait_until_following(&stage, true).await;
        let after = continuous_status(&stage).await;
        assert_eq!(after["since"], before["since"]);
        assert!(
            after["uninterruptedSince"].as_str() > before["uninterruptedSince"].as_str(),
            "{after}"
        );
    });
    run.expect("a simulation");
}

#[test]
fn an_archiver_that_the_operator_cannot_reach_is_replaced_only_once() {
    let run = simulate(68, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_with_archiver(&stage).await;
        let mut hosts = Vec::new();
        for _ in 0..3000 {
            if let Some(host) = stage.sim.pods.pod_host_id("default", "demo-follow")
                && !hosts.contains(&host)
            {
                stage.sim.world.net().cut(stage.operator.host(), host);
                hosts.push(host);
            }
            sleep(Duration::from_millis(200)).await;
        }
        assert_eq!(hosts.len(), 2);
        assert_eq!(continuous_status(&stage).await["following"], true);
        assert_eq!(stage.condition("BackedUp").await.0, "Unknown");
    });
    run.expect("a simulation");
}

#[test]
fn a_backup_pod_that_tolerates_its_failed_node_is_replaced() {
    let run = simulate(69, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 3, json!({})).await;
        request_backup(&stage, "b").await;
        stage.until("scheduled", async || node_of(&stage, "b-1-backup").await.is_some()).await;
        let node = node_of(&stage, "b-1-backup").await.expect("a node");
        stage.sim.world.set_node_power(&node, NodePowerState::Off);
        // Like the pod of an earlier release.
        let pods = stage.objects::<Pod>();
        let mut pod = pods.get("b-1-backup").await.expect("a pod");
        let tolerations = pod.spec.iter_mut().flat_map(|it| it.tolerations.iter_mut().flatten());
        tolerations.for_each(|it| it.toleration_seconds = Some(86_400));
        pods.replace("b-1-backup", &PostParams::default(), &pod).await.expect("an update");
        sleep(Duration::from_secs(8 * 60)).await;
        assert!(backup_status(&stage, "b").await.attempts > 1);
        request_backup(&stage, "later").await;
        wait_for_backup(&stage, "later").await;
        assert_eq!(node_of(&stage, "b-1-backup").await, None, "it could hold the store's volume");
    });
    run.expect("a simulation");
}

#[test]
fn a_backup_in_the_previous_store_does_not_count() {
    let run = simulate(70, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options = json!({"schedule": "0 0 1 6 *", "store": volume_store()});
        create_cluster_with_backup_volume(&stage, 1, json!({"backup": options})).await;
        request_backup(&stage, "b").await;
        stage.until("fresh", async || stage.condition("BackedUp").await.1 == "Fresh").await;
        stage.edit(json!({"backup": {"store": {"volume": {"subPath": "moved"}}}})).await;
        stage.until("missing", async || stage.condition("BackedUp").await.1 == "NeverYet").await;
    });
    run.expect("a simulation");
}

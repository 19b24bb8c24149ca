//! Tests that default settings neither expose, lose nor damage data.

use std::time::Duration;

use chaos::world::Containers;
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{PersistentVolume, PersistentVolumeClaim},
};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};
use simulator::{determinism::simulate, world::operator_options};
use tokio::time::sleep;

use crate::{
    backups::{
        create_cluster_with_backup_volume, create_from_backup, delete_cluster_and_wait,
        request_backup, volume_store, wait_for_backup,
    },
    one_cluster::Stage,
    restores::{
        create_cluster_and_backup, restore_in_place, wait_for_drill, wait_for_new_cluster_id,
    },
};

fn with_store(more: &Value) -> Value {
    let mut backup = json!({"store": volume_store()});
    json_patch::merge(&mut backup, more);
    json!({"backup": backup})
}

async fn upgrade(stage: &Stage, version: &str) {
    stage.edit(json!({"version": version})).await;
    stage.until(version, async || stage.status().await["version"] == version).await;
    stage.until_settled(1).await;
}

#[test]
fn no_backup_completes_with_the_data_of_a_corrupt_member() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_with_backup_volume(&stage, 3, json!({})).await;
        request_backup(&stage, "intact").await;
        let intact = wait_for_backup(&stage, "intact").await.hash;
        let status = stage.status().await;
        let mut members = status["members"].as_array().into_iter().flatten();
        let follower = members.find(|it| it["role"] == "Follower").expect("a follower");
        let name = follower["name"].as_str().expect("a name");
        assert!(stage.sim.pods.flip_database_bit(name));
        let mut attempts = Vec::new();
        for name in ["a", "b", "c", "d", "e", "f"] {
            request_backup(&stage, name).await;
            let backup = wait_for_backup(&stage, name).await;
            assert_eq!(backup.hash, intact, "{name}");
            attempts.push(backup.attempts);
        }
        assert!(attempts.contains(&2), "no backup began with the corrupt member");
    })
    .unwrap();
}

#[test]
fn the_latest_state_is_not_the_data_that_a_restore_discarded() {
    simulate(2, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, with_store(&json!({}))).await;
        stage.put(0, "kept", "a bad write").await;
        let earlier = restore_in_place(&stage, "b").await;
        wait_for_new_cluster_id(&stage, &earlier).await;
        let has_backup = async || {
            let status = stage.status().await;
            status["backup"]["last"].as_str().is_some_and(|it| it.starts_with("demo-restored-"))
        };
        stage.until("backed up", has_backup).await;
        delete_cluster_and_wait(&stage).await;
        create_from_backup(&stage, 1, json!({"store": volume_store(), "cluster": "default/demo"}))
            .await;
        stage.until_settled(1).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    })
    .unwrap();
}

#[test]
fn a_restore_request_expires_while_the_operator_is_down() {
    simulate(3, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, with_store(&json!({}))).await;
        stage.operator.stop();
        let id = restore_in_place(&stage, "b").await;
        sleep(Duration::from_mins(121)).await;
        let _operator = stage.sim.world.start_operator(operator_options()).expect("a start");
        let is_rejected = async || stage.status().await["restore"]["phase"] == "Rejected";
        stage.until("rejected", is_rejected).await;
        assert_eq!(stage.status().await["clusterID"], id);
    })
    .unwrap();
}

#[test]
fn a_paused_cluster_of_size_0_is_available_and_archived() {
    simulate(4, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let backup = json!({"schedule": "0 0 1 6 *", "continuous": {"interval": "1s"}});
        create_cluster_with_backup_volume(&stage, 1, with_store(&backup)).await;
        let is_archived = async || stage.condition("BackedUp").await.1 == "Continuous";
        stage.until("archived", is_archived).await;
        stage.annotate("etcd.etcd.io/paused", "true").await;
        stage.scale(0).await;
        stage.until("seen", async || stage.status().await["observedGeneration"] == 2).await;
        assert_eq!(stage.condition("Available").await.0, "True");
        assert_eq!(stage.status().await["backup"]["continuous"]["following"], true);
    })
    .unwrap();
}

#[test]
fn a_drill_of_a_plaintext_cluster_requires_client_certificates() {
    simulate(5, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let backup = json!({"schedule": "0 0 1 6 *", "drill": "* * * * *"});
        create_cluster_and_backup(&stage, 1, with_store(&backup)).await;
        let clusters = stage.clusters();
        stage.until("begun", async || clusters.get("demo-drill").await.is_ok()).await;
        let drill = clusters.get("demo-drill").await.expect("a drill");
        assert_eq!(
            drill.data["spec"]["tls"],
            json!({"mode": "Required", "clientCertificates": true})
        );
        assert_eq!(wait_for_drill(&stage).await["passed"], true);
    })
    .unwrap();
}

#[test]
fn only_a_cluster_that_never_ran_3_5_is_upgraded_to_an_early_3_7() {
    for (first, is_refused) in [("3.5.36", true), ("3.6.16", false)] {
        simulate(6, async |simulation| {
            let stage = Stage::set(&simulation).await;
            stage.create_with(json!({"size": 1, "version": first})).await;
            stage.until_settled(1).await;
            upgrade(&stage, "3.6.18").await;
            if is_refused {
                stage.edit(json!({"version": "3.7.3"})).await;
                let refuses = async || stage.condition("Ready").await.1 == "UpgradePathRefused";
                stage.until("refused", refuses).await;
            }
            upgrade(&stage, if is_refused { "3.7.4" } else { "3.7.3" }).await;
        })
        .unwrap();
    }
}

#[test]
fn a_cluster_that_no_operator_has_seen_does_not_look_ready() {
    simulate(7, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.operator.stop();
        stage.create(1).await;
        assert_eq!(stage.status().await["observedGeneration"], -1);
    })
    .unwrap();
}

#[test]
fn empty_values_from_a_chart_keep_the_spread_or_are_named() {
    simulate(8, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let pod = json!({"topologySpreadConstraints": []});
        stage
            .create_with(
                json!({"size": 1, "podTemplate": pod, "storage": {"storageClassName": ""}}),
            )
            .await;
        let names_field = async || stage.condition("Ready").await.2.contains("storageClassName");
        stage.until("named", names_field).await;
        stage.edit(json!({"storage": {"storageClassName": "standard"}})).await;
        stage.until_settled(1).await;
        let set = json!(stage.objects::<StatefulSet>().get("demo").await.expect("a StatefulSet"));
        let spread = &set["spec"]["template"]["spec"]["topologySpreadConstraints"];
        assert_eq!(spread[0]["topologyKey"], "topology.kubernetes.io/zone");
    })
    .unwrap();
}

#[test]
fn a_restore_that_cannot_reach_its_backup_volume_stops_no_member() {
    simulate(9, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, with_store(&json!({}))).await;
        // As with immediate binding, the scheduler has chosen neither volume's node.
        let claims = stage.objects::<PersistentVolumeClaim>();
        for (claim, node) in
            stage.all::<PersistentVolumeClaim>().await.iter().zip(["node-1", "node-2"])
        {
            let rule = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
            let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [rule]}]});
            let tie = Patch::Merge(json!({"spec": {"nodeAffinity": {"required": terms}}}));
            let volume = claim.spec.as_ref().and_then(|it| it.volume_name.as_ref()).expect("bound");
            let (volumes, params) =
                (Api::<PersistentVolume>::all(stage.user.clone()), PatchParams::default());
            volumes.patch(volume, &params, &tie).await.expect("tied");
            let unset =
                json!({"metadata": {"annotations": {"volume.kubernetes.io/selected-node": null}}});
            claims.patch(&claim.name_any(), &params, &Patch::Merge(unset)).await.expect("patched");
        }
        restore_in_place(&stage, "b").await;
        let refuses =
            async || stage.condition("Degraded").await.2.contains("no node can mount both");
        stage.until("refused", refuses).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
    })
    .unwrap();
}

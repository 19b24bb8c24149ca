//! Tests the `kubectl etcd` plugin against a running operator: its output is correct and its requests take effect.

use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, api::DeleteParams};
use kubectl_etcd::{Session, approve, backup, lifecycle, list, report, restore, status};
use operator::api::EtcdClusterStatus;
use serde_json::json;
use simulator::determinism::simulate;

use crate::{
    backups::{backup_api, create_cluster_with_backup_volume, volume_store},
    one_cluster::{IMAGE_VERSION, Stage},
};

pub(crate) fn plugin_session(stage: &Stage) -> Session {
    Session {
        backend: stage.operator.create_api_clients(),
        domain: "cluster.local".to_owned(),
        namespace: "default".to_owned(),
        context: None,
    }
}

#[test]
fn approve_reuses_the_volumes_of_a_deleted_cluster() {
    simulate(81, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let session = plugin_session(&stage);
        let spec = || json!({"size": 3, "version": IMAGE_VERSION});
        stage.create_with(spec()).await;
        stage.until_settled(3).await;
        stage.put(0, "kept", "october").await;
        let refused = approve::approve(&session, "demo", Some("use-volumes")).await;
        let refused = refused.expect_err("nothing waits for that").to_string();
        assert!(refused.contains("has no pending approval named `use-volumes`"), "{refused}");
        let noted = async || {
            let claims = stage.all::<k8s_openapi::api::core::v1::PersistentVolumeClaim>().await;
            claims.iter().all(|it| it.annotations().contains_key("etcd.etcd.io/member"))
        };
        stage.until("the PVCs have member annotations", noted).await;
        stage.clusters().delete("demo", &DeleteParams::default()).await.expect("it was there");
        stage.until("gone", async || stage.all::<Pod>().await.is_empty()).await;
        stage.create_with(spec()).await;

        let offers = async || approve::pending_approvals(&cluster_status(&stage).await).len() == 2;
        stage.until("both approvals are offered", offers).await;
        let told = status::cluster_status(&session, "demo").await.expect("a status");
        assert!(
            told.contains("EarlierClusterKept (condition Degraded has been True for"),
            "{told}"
        );
        assert!(
            told.contains("For details, run: kubectl etcd manual EarlierClusterKept"),
            "{told}"
        );
        assert!(told.contains("use-volumes") && told.contains("start-empty"), "{told}");
        let listed = list::list_as_table(&session, true).await.expect("a list");
        assert!(listed.contains("EarlierClusterKept"), "{listed}");

        approve::approve(&session, "demo", Some("use-volumes")).await.expect("it is waited for");
        stage.until_settled(3).await;
        assert_eq!(stage.get(2, "kept").await.as_deref(), Some("october"));
    })
    .expect("a simulation");
}

async fn cluster_status(stage: &Stage) -> EtcdClusterStatus {
    serde_json::from_value(stage.status().await).unwrap_or_default()
}

#[test]
fn backup_and_in_place_restore_succeed() {
    simulate(82, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let session = plugin_session(&stage);
        let mut said = Vec::new();
        create_cluster_with_backup_volume(&stage, 3, json!({})).await;
        let refused = backup::backup(&session, "demo", &mut said).await.expect_err("no store");
        assert!(refused.to_string().contains("spec.backup.store"), "{refused}");
        stage.edit(json!({"backup": {"store": volume_store()}})).await;

        backup::backup(&session, "demo", &mut said).await.expect("a backup");
        let said = String::from_utf8(said).expect("text");
        assert!(said.contains("has every write up to revision"), "{said}");
        stage.put(0, "kept", "no longer").await;
        let made = backup_api(&stage).list(&Default::default()).await.expect("an answer");
        let name = made.items.first().expect("one").name_any();

        let sure = |_: &str| true;
        restore::restore(&session, "demo", "nonsense", sure).await.expect_err("there is none");
        restore::restore(&session, "demo", &name, |_| false)
            .await
            .expect_err("the user did not confirm");
        restore::restore(&session, "demo", &name, sure).await.expect("it is complete");
        let back = async || stage.get(0, "kept").await.as_deref() == Some("yes");
        stage.until("the backup is back", back).await;
    })
    .expect("a simulation");
}

#[test]
fn a_member_restarts_on_demand_but_not_while_the_cluster_is_paused() {
    simulate(83, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let session = plugin_session(&stage);
        stage.create(3).await;
        stage.until_settled(3).await;
        let uid = async |name: &str| {
            let pods = stage.all::<Pod>().await;
            pods.iter().find(|pod| pod.name_any() == name).and_then(ResourceExt::uid)
        };
        let (first, second) = (uid("demo-1").await, uid("demo-2").await);

        lifecycle::pause(&session, "demo").await.expect("it is written");
        let paused = async || stage.condition("Progressing").await.1 == "Paused";
        stage.until("paused", paused).await;
        let unknown = lifecycle::restart(&session, "demo", Some("7")).await;
        let unknown = unknown.expect_err("there is none").to_string();
        assert!(unknown.contains("Its members are demo-0, demo-1, demo-2"), "{unknown}");
        lifecycle::restart(&session, "demo", Some("1")).await.expect("it is written");
        tokio::time::sleep(std::time::Duration::from_secs(60)).await;
        assert_eq!(uid("demo-1").await, first, "no restart while paused");

        lifecycle::resume(&session, "demo").await.expect("it is written");
        stage.until("restarted", async || uid("demo-1").await != first).await;
        stage.until_settled(3).await;
        assert_eq!(uid("demo-2").await, second, "only the requested member restarts");
    })
    .expect("a simulation");
}

#[test]
fn fenced_member_stays_stopped_while_the_others_serve() {
    simulate(85, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let session = plugin_session(&stage);
        stage.create(3).await;
        stage.until_settled(3).await;
        lifecycle::fence(&session, "demo", "1", true).await.expect("it is written");
        let says = async |words: &str| stage.condition("Degraded").await.2.contains(words);
        stage.until("stopped", async || says("demo-1 is stopped because").await).await;
        stage.put(0, "kept", "meanwhile").await;
        // As in a node drain: the replacement pod stays fenced too.
        let delete = stage.objects::<Pod>().delete("demo-1", &DeleteParams::default()).await;
        delete.expect("it was there");
        tokio::time::sleep(std::time::Duration::from_secs(600)).await;
        assert!(says("demo-1 is stopped because").await, "{:?}", stage.condition("Degraded").await);

        let refused = lifecycle::fence(&session, "demo", "2", true).await;
        refused.expect("it is written, and the operator says why not");
        let waits = async || stage.condition("Progressing").await.1 == "FencingRefused";
        stage.until("refused", waits).await;
        lifecycle::fence(&session, "demo", "2", false).await.expect("it is written");
        lifecycle::fence(&session, "demo", "demo-1", false).await.expect("it is written");
        stage.until_settled(3).await;
        assert_eq!(stage.get(1, "kept").await.as_deref(), Some("meanwhile"));
    })
    .expect("a simulation");
}

#[test]
fn a_report_has_the_objects_and_no_secret() {
    simulate(84, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let variable = json!({"name": "PASSWORD", "value": "hunter2"});
        let template = json!({"spec": {"containers": [{"name": "etcd", "env": [variable]}]}});
        let spec = json!({"size": 1, "version": IMAGE_VERSION, "tls": {}, "podTemplate": template});
        stage.create_with(spec).await;
        stage.until("ready", async || stage.condition("Ready").await.0 == "True").await;
        let text = report::build_diagnostic_report(&plugin_session(&stage), "demo")
            .await
            .expect("a report");
        for part in [
            "==== EtcdCluster ====",
            "==== StatefulSet ====",
            "log of pod demo-0, container etcd",
            "PASSWORD",
        ] {
            assert!(text.contains(part), "no {part} in {text}");
        }
        for secret in ["hunter2", "PRIVATE KEY", "managedFields"] {
            assert!(!text.contains(secret), "{secret} in {text}");
        }
    })
    .expect("a simulation");
}

#[test]
fn a_restore_to_a_time_before_the_first_backup_fails_and_is_withdrawn() {
    simulate(82, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let options =
            json!({"store": volume_store(), "schedule": "0 3 * * *", "continuous": {"interval": "1s"}});
        create_cluster_with_backup_volume(&stage, 1, json!({})).await;
        stage.edit(json!({"backup": options})).await;
        let is_logging = async || stage.status().await["backup"]["continuous"].is_object();
        stage.until("continuous backup runs", is_logging).await;
        let (session, ids) = (plugin_session(&stage), stage.ids().await);
        let result = restore::restore(&session, "demo", "@2001-01-01T00:00:00Z", |_| true).await;
        let error = result.expect_err("an unreachable time").to_string();
        assert!(error.contains("withdrawn") && error.contains("cannot restore"), "{error}");
        stage.until("ready", async || stage.condition("Ready").await.0 == "True").await;
        assert_eq!(stage.ids().await, ids);
    })
    .expect("a simulation");
}

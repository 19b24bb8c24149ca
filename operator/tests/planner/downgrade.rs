//! Tests planning a downgrade to the previous etcd minor release.

use operator::{
    api::MemberStatus,
    cluster::desired::DowngradeTarget,
    etcd::DatabaseStatus,
    observe::Observed,
    plan::{audit::audit, plan},
    validate::{Desired, validate},
};
use serde_json::json;

use super::sketch::{NOW, read};

/// Builds a cluster that is downgrading from 3.6.17 to 3.5.36, with databases in the storage version `format`.
fn downgrading_cluster(sketch: &str, format: &str) -> (Desired, Observed) {
    let (mut desired, mut observed) = read(sketch);
    desired.downgrade = Some(DowngradeTarget {
        to: "3.5.36".parse().expect("a version"),
        image: "etcd:v3.5.36".to_owned(),
    });
    for ordinal in 0..3 {
        let database = DatabaseStatus { format: format.parse().ok(), ..DatabaseStatus::default() };
        observed.databases.insert(ordinal, database);
    }
    (desired, observed)
}

const HEALTHY_CLUSTER: &str = "want 3 on 3.6.17 bootstrapped
    demo-0 leader
    demo-1 voter
    demo-2 voter";

/// Returns the description of the planned action, or else the reason for waiting.
fn describe_next_step(desired: &Desired, observed: &Observed) -> String {
    let plan = plan(desired, observed, NOW);
    assert_eq!(audit(desired, observed, &plan), []);
    let action = plan.action.map(|action| action.to_string());
    action.or(plan.waiting.map(|waiting| waiting.to_string())).unwrap_or_default()
}

#[test]
fn databases_are_prepared_before_any_restart() {
    let (desired, mut observed) = downgrading_cluster(HEALTHY_CLUSTER, "3.6.0");
    let enables = "enable the downgrade to etcd 3.5";
    assert_eq!(describe_next_step(&desired, &observed), enables);
    for database in observed.databases.values_mut() {
        database.back_to = "3.5.0".parse().ok();
    }
    let waits = "downgrading from 3.6.17 to 3.5.36: 0 of 3 members done. demo-2 will be restarted once every member's database has the storage format of etcd 3.5";
    assert_eq!(describe_next_step(&desired, &observed), waits);
}

#[test]
fn downgrade_is_not_enabled_while_a_member_is_down() {
    let sick = HEALTHY_CLUSTER.replace("demo-1 voter", "demo-1 voter down");
    let (desired, observed) = downgrading_cluster(&sick, "3.6.0");
    let told = describe_next_step(&desired, &observed);
    assert!(told.contains("demo-1 is healthy"), "{told}");
}

#[test]
fn reverted_downgrade_is_canceled_in_etcd() {
    let (mut desired, mut observed) = downgrading_cluster(HEALTHY_CLUSTER, "3.5.0");
    desired.downgrade = None;
    assert_eq!(describe_next_step(&desired, &observed), "");
    for database in observed.databases.values_mut() {
        database.back_to = "3.5.0".parse().ok();
    }
    let cancels = "cancel the etcd downgrade";
    assert_eq!(describe_next_step(&desired, &observed), cancels);
}

#[test]
fn no_member_is_restarted_onto_a_newer_database_format() {
    // The status is stale: it still allows a direct rollback to 3.5, but the last member has since moved to 3.6.
    let outdated =
        HEALTHY_CLUSTER.replace("voter", "voter outdated").replace("leader", "leader outdated");
    let (mut desired, observed) = downgrading_cluster(&outdated, "3.6.0");
    desired.downgrade = None;
    desired.version = "3.5.36".parse().expect("a version");
    let told = describe_next_step(&desired, &observed);
    assert!(
        told.ends_with("once every member's database has the storage format of etcd 3.5"),
        "{told}"
    );
}

#[test]
fn downgrade_pauses_while_a_rolled_back_volume_has_the_newer_format() {
    let sketch = "want 3 on 3.5.36 bootstrapped
        demo-0 leader outdated
        demo-1 voter outdated
        demo-2 voter";
    let (mut desired, mut observed) = downgrading_cluster(sketch, "3.5.0");
    desired.downgrade = None;
    for report in observed.reports.values_mut().flatten().take(2) {
        report.version = "3.6.17".to_owned();
    }
    let action = plan(&desired, &observed, NOW).action;
    assert_eq!(action.map(|it| it.name()), Some("RestartPod"));

    observed.databases.get_mut(&1).expect("a database").format = "3.6.0".parse().ok();
    let step = describe_next_step(&desired, &observed);
    assert!(step.ends_with("has the storage format of etcd 3.5"), "{step}");
}

#[test]
fn downgrading_cluster_adds_one_learner_at_a_time() {
    let joins = "want 5 on 3.6.17 bootstrapped
        demo-0 leader
        demo-1 voter
        demo-2 voter
        demo-3 learner started behind
        candidate 4";
    let (mut desired, observed) = downgrading_cluster(joins, "3.6.0");
    assert!(!describe_next_step(&desired, &observed).starts_with("add member 4"));
    desired.downgrade = None;
    assert_eq!(describe_next_step(&desired, &observed), "add member 4 as learner");
}

#[test]
fn a_full_database_does_not_start_a_downgrade_outside_the_window() {
    let (mut desired, mut observed) = downgrading_cluster(HEALTHY_CLUSTER, "3.6.0");
    desired.maintenance = Some(Default::default());
    for report in observed.reports.values_mut().flatten() {
        report.errors = vec!["memberID:17 alarm:NOSPACE ".to_owned()];
    }
    let step = describe_next_step(&desired, &observed);
    assert!(step.starts_with("disarm the NOSPACE alarm"), "{step}");
}

/// Plans the next step of an upgrade from 3.5.26 to 3.6.17 that has reached only the leader, for this `spec`.
fn next_step_of_unfinished_upgrade(
    spec: serde_json::Value,
) -> (Option<&'static str>, Option<&'static str>) {
    let members = ["3.6.17", "3.5.26", "3.5.26"]
        .map(|it| MemberStatus { version: Some(it.to_owned()), ..MemberStatus::default() });
    let cluster = json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": spec,
        "metadata": {"name": "demo", "namespace": "default", "uid": "5f3e1c00-1111"},
        "status": {"clusterID": "c", "version": "3.6.17", "members": members},
    });
    let cluster = serde_json::from_value(cluster).expect("a cluster");
    let (sketched, mut observed) = read(&HEALTHY_CLUSTER.replace("voter", "voter outdated"));
    let validated = validate(&cluster, "cluster.local").expect("a spec");
    let desired = Desired { template_hash: sketched.template_hash, ..validated };
    for report in observed.reports.values_mut().flatten().skip(1) {
        report.version = "3.5.26".to_owned();
    }
    let plan = plan(&desired, &observed, NOW);
    (plan.action.map(|it| it.name()), plan.waiting.map(|it| it.reason()))
}

#[test]
fn a_rejected_rollback_stops_an_unfinished_upgrade() {
    for (version, image, expected) in [
        ("3.6.17", "etcd", (Some("RestartPod"), None)),
        ("3.7.1", "etcd", (Some("RestartPod"), None)),
        ("3.5.25", "etcd", (None, Some("DowngradeRefused"))),
        ("3.5.26", "etcd:v3.6.17", (None, Some("InvalidSpec"))),
    ] {
        let spec =
            json!({"size": 3, "version": version, "image": image, "storage": {"size": "1Gi"}});
        assert_eq!(next_step_of_unfinished_upgrade(spec), expected, "{version} {image}");
    }
}

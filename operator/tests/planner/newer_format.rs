//! Tests for a member that exits because its etcd version is too old for its data.

use operator::{
    etcd::DatabaseStatus,
    plan::{Action, DataLossEvidence, RemovalReason, plan},
};

use super::sketch::{NOW, read};

/// Returns why demo-2, on 3.5.21, is removed (if it is) while the other members run the version `others` and report
/// `database`.
fn removal_reason(others: &str, database: DatabaseStatus) -> Option<RemovalReason> {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped\n demo-0 leader\n demo-1 voter\n demo-2 voter down says no-data",
    );
    let pod = observed.pods.get_mut(&2).expect("a pod");
    pod.image = Some("registry.example.org/etcd:v3.5.21".to_owned());
    pod.last_exit.as_mut().expect("an exit").message =
        "invalid downgrade; server version is lower than determined cluster version".to_owned();
    observed.reports.values_mut().flatten().for_each(|it| it.version = others.to_owned());
    observed.databases.extend([(0, database), (1, database)]);
    match plan(&desired, &observed, NOW).action {
        Some(Action::RemoveMember { why, .. }) => Some(why),
        _ => None,
    }
}

#[test]
fn member_is_replaced_if_cluster_runs_the_same_minor_version() {
    assert_eq!(
        removal_reason("3.5.26", DatabaseStatus::default()),
        Some(RemovalReason::DataLost(DataLossEvidence::NewerFormat))
    );
}

#[test]
fn member_keeps_its_data_if_cluster_runs_a_newer_version() {
    assert_eq!(removal_reason("3.6.17", DatabaseStatus::default()), None);
}

fn database_in_format(format: &str) -> DatabaseStatus {
    DatabaseStatus { format: Some(format.parse().expect("a version")), ..DatabaseStatus::default() }
}

#[test]
fn member_is_replaced_if_cluster_is_being_downgraded_to_its_version() {
    assert_eq!(
        removal_reason("3.6.17", database_in_format("3.5.0")),
        Some(RemovalReason::DataLost(DataLossEvidence::NewerFormat))
    );
}

#[test]
fn member_keeps_its_data_until_the_other_databases_are_converted() {
    assert_eq!(removal_reason("3.6.17", database_in_format("3.6.0")), None);
}

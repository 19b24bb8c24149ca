//! Tests that `restore` waits until the operator accepts or rejects the request.

use serde_json::{Value, json};

use crate::mock::{CLUSTER_ID, MockApiServer, condition};

const RESTORE_COMMAND: &str = "restore demo @latest --yes";

fn pending_conditions() -> Value {
    json!([condition("Progressing", "RestorePending")])
}

fn restoring_conditions() -> Value {
    json!([condition("Progressing", "Restoring")])
}

fn rejected_conditions() -> Value {
    json!([condition("Degraded", "RestoreRejected")])
}

fn accepting_operator(request: Option<&str>) -> Vec<Value> {
    request.map_or(vec![json!([])], |_| vec![pending_conditions(), restoring_conditions()])
}

fn rejecting_operator(request: Option<&str>) -> Vec<Value> {
    request.map_or(vec![json!([])], |_| vec![pending_conditions(), rejected_conditions()])
}

#[tokio::test]
async fn latest_is_restored_without_continuous_backup() {
    let mock = MockApiServer::start(accepting_operator).await;
    let run = mock.run_plugin(RESTORE_COMMAND).await;
    run.assert_succeeded();
    assert!(run.stderr.contains("details of RestorePending"), "{run:?}");
    assert_eq!(mock.annotation("restore"), Some(format!("{CLUSTER_ID}/@latest")));
}

#[tokio::test]
async fn a_rejected_request_is_withdrawn() {
    for line in [RESTORE_COMMAND, "approve demo restore --yes"] {
        let mock = MockApiServer::start(rejecting_operator).await;
        mock.request_approval("restore", &format!("{CLUSTER_ID}/@latest/anyway"));
        mock.run_plugin(line).await.assert_failed(&["details of RestoreRejected", "withdrawn"]);
        assert_eq!(mock.annotation("restore"), None);
    }
}

#[tokio::test]
async fn a_restore_that_started_after_a_rejection_is_not_withdrawn() {
    let mock = MockApiServer::start(|_| vec![rejected_conditions(), restoring_conditions()]).await;
    mock.run_plugin(RESTORE_COMMAND).await.assert_succeeded();
    assert!(mock.annotation("restore").is_some());
}

#[tokio::test]
async fn the_verdict_on_an_earlier_request_is_not_reused() {
    let mock = MockApiServer::start(accepting_operator).await;
    mock.set_restore_annotation(&format!("{CLUSTER_ID}/@latest"));
    mock.set_conditions(rejected_conditions());
    mock.run_plugin(RESTORE_COMMAND).await.assert_succeeded();
}

#[tokio::test]
async fn no_request_is_made_while_an_old_verdict_remains() {
    let mock = MockApiServer::start_idle().await;
    mock.set_conditions(rejected_conditions());
    mock.run_plugin(&format!("{RESTORE_COMMAND} --timeout 2s"))
        .await
        .assert_failed(&["an earlier request"]);
    assert_eq!(mock.annotation("restore"), None);
}

#[tokio::test]
async fn a_running_restore_is_left_alone() {
    let mock = MockApiServer::start(accepting_operator).await;
    mock.set_restore_annotation(&format!("{CLUSTER_ID}/earlier"));
    mock.set_conditions(restoring_conditions());
    mock.run_plugin(RESTORE_COMMAND).await.assert_failed(&["already running"]);
    assert_eq!(mock.annotation("restore"), Some(format!("{CLUSTER_ID}/earlier")));
}

#[tokio::test]
async fn a_timeout_says_how_to_withdraw_the_request() {
    let mock = MockApiServer::start(|_| vec![pending_conditions()]).await;
    let withdraw = "`kubectl annotate etcdcluster demo -n default etcd.etcd.io/restore-`";
    mock.run_plugin(&format!("{RESTORE_COMMAND} --timeout 2s"))
        .await
        .assert_failed(&["still in place", withdraw]);
    assert!(mock.annotation("restore").is_some());
}

#[tokio::test]
async fn a_new_cluster_id_means_that_the_restore_was_accepted() {
    let mock = MockApiServer::start_idle().await;
    let operator = async {
        mock.wait_for_restore_request().await;
        mock.update_cluster(|cluster| cluster["status"]["clusterID"] = json!("48c185c1b7d63837"));
    };
    tokio::join!(mock.run_plugin(RESTORE_COMMAND), operator).0.assert_succeeded();
}

#[tokio::test]
async fn the_request_of_another_client_is_left_alone() {
    let mock = MockApiServer::start_idle().await;
    let other_client = async {
        mock.wait_for_restore_request().await;
        mock.set_restore_annotation(&format!("{CLUSTER_ID}/other"));
        mock.set_conditions(rejected_conditions());
    };
    tokio::join!(mock.run_plugin(RESTORE_COMMAND), other_client)
        .0
        .assert_failed(&["removed or replaced"]);
    assert_eq!(mock.annotation("restore"), Some(format!("{CLUSTER_ID}/other")));
}

#[tokio::test]
async fn the_retry_of_a_running_restore_can_be_approved() {
    let mock = MockApiServer::start_idle().await;
    let retry = format!("{CLUSTER_ID}/b/anyway/outage-20261220T100300Z");
    mock.set_restore_annotation(&format!("{CLUSTER_ID}/b"));
    mock.set_conditions(restoring_conditions());
    mock.update_cluster(|cluster| {
        cluster["status"]["pendingApprovals"] =
            json!([{"annotation": "etcd.etcd.io/restore", "value": retry, "reason": "Restoring"}]);
    });
    mock.run_plugin("approve demo restore --yes").await.assert_succeeded();
    assert_eq!(mock.annotation("restore"), Some(retry));
}

#[tokio::test]
async fn the_user_is_asked_to_start_a_stopped_cluster() {
    let mock = MockApiServer::start(accepting_operator).await;
    mock.update_cluster(|it| it["spec"]["size"] = 0.into());
    let run = mock.run_plugin(RESTORE_COMMAND).await;
    assert!(run.stderr.contains("raise spec.size"), "{run:?}");
}

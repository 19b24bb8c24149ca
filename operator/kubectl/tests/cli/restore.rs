//! Tests that `restore` waits until the operator accepts or rejects the request.

use serde_json::{Value, json};

use crate::mock::{ID, Mock, condition};

const RESTORE: &str = "restore demo @latest --yes";

fn pending() -> Value {
    json!([condition("Progressing", "RestorePending")])
}

fn restoring() -> Value {
    json!([condition("Progressing", "Restoring")])
}

fn rejected() -> Value {
    json!([condition("Degraded", "RestoreRejected")])
}

fn accepts(request: Option<&str>) -> Vec<Value> {
    request.map_or(vec![json!([])], |_| vec![pending(), restoring()])
}

fn rejects(request: Option<&str>) -> Vec<Value> {
    request.map_or(vec![json!([])], |_| vec![pending(), rejected()])
}

#[tokio::test]
async fn latest_is_restored_without_continuous_backup() {
    let mock = Mock::start(accepts).await;
    let run = mock.run(RESTORE).await;
    run.assert_succeeded();
    assert!(run.stderr.contains("details of RestorePending"), "{run:?}");
    assert_eq!(mock.annotation("restore"), Some(format!("{ID}/@latest")));
}

#[tokio::test]
async fn a_rejected_request_is_withdrawn() {
    for line in [RESTORE, "approve demo restore --yes"] {
        let mock = Mock::start(rejects).await;
        mock.offer("restore", &format!("{ID}/@latest/anyway"));
        mock.run(line).await.assert_failed(&["details of RestoreRejected", "withdrawn"]);
        assert_eq!(mock.annotation("restore"), None);
    }
}

#[tokio::test]
async fn a_restore_that_started_after_a_rejection_is_not_withdrawn() {
    let mock = Mock::start(|_| vec![rejected(), restoring()]).await;
    mock.run(RESTORE).await.assert_succeeded();
    assert!(mock.annotation("restore").is_some());
}

#[tokio::test]
async fn the_verdict_on_an_earlier_request_is_not_reused() {
    let mock = Mock::start(accepts).await;
    mock.set_restore_annotation(&format!("{ID}/@latest"));
    mock.set_conditions(rejected());
    mock.run(RESTORE).await.assert_succeeded();
}

#[tokio::test]
async fn no_request_is_made_while_an_old_verdict_remains() {
    let mock = Mock::idle().await;
    mock.set_conditions(rejected());
    mock.run(&format!("{RESTORE} --timeout 2s")).await.assert_failed(&["an earlier request"]);
    assert_eq!(mock.annotation("restore"), None);
}

#[tokio::test]
async fn a_running_restore_is_left_alone() {
    let mock = Mock::start(accepts).await;
    mock.set_restore_annotation(&format!("{ID}/earlier"));
    mock.set_conditions(restoring());
    mock.run(RESTORE).await.assert_failed(&["already running"]);
    assert_eq!(mock.annotation("restore"), Some(format!("{ID}/earlier")));
}

#[tokio::test]
async fn a_timeout_says_how_to_withdraw_the_request() {
    let mock = Mock::start(|_| vec![pending()]).await;
    let withdraw = "`kubectl annotate etcdcluster demo -n default etcd.etcd.io/restore-`";
    mock.run(&format!("{RESTORE} --timeout 2s")).await.assert_failed(&["still in place", withdraw]);
    assert!(mock.annotation("restore").is_some());
}

#[tokio::test]
async fn a_new_cluster_id_means_that_the_restore_was_accepted() {
    let mock = Mock::idle().await;
    let operator = async {
        mock.until_requested().await;
        mock.update(|cluster| cluster["status"]["clusterID"] = json!("48c185c1b7d63837"));
    };
    tokio::join!(mock.run(RESTORE), operator).0.assert_succeeded();
}

#[tokio::test]
async fn the_request_of_another_client_is_left_alone() {
    let mock = Mock::idle().await;
    let other_client = async {
        mock.until_requested().await;
        mock.set_restore_annotation(&format!("{ID}/other"));
        mock.set_conditions(rejected());
    };
    tokio::join!(mock.run(RESTORE), other_client).0.assert_failed(&["another client"]);
    assert_eq!(mock.annotation("restore"), Some(format!("{ID}/other")));
}

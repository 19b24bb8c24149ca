//! Runs the plugin's binary against a mock API server on loopback.

mod connect;
#[path = "../forward.rs"]
mod forward;
mod mock;
mod restore;

use std::{io, process::Stdio};

use kubectl_etcd::{approve::approve_with_confirmation, connect::ConnectOptions};
use serde_json::{Value, json};

use mock::{MockApiServer, condition, run_to_completion};

#[tokio::test]
async fn lists_are_printed_as_json_on_request() {
    let mock = MockApiServer::start_idle().await;
    for line in ["status -A -o json", "status -o json"] {
        let run = mock.run_plugin(line).await;
        let printed: Value = serde_json::from_str(&run.stdout).expect("JSON");
        assert_eq!(printed["items"][0]["name"], "demo");
        assert_eq!(printed["items"][0]["status"]["clusterID"], mock::CLUSTER_ID);
    }
}

#[tokio::test]
async fn a_closed_pipe_does_not_cause_a_panic() {
    let mock = MockApiServer::start_idle().await;
    for (line, code) in [
        ("--help", 0),
        ("status -A", 0),
        ("manual Nonsense", 1),
        ("restore demo @latest", 1),
        ("restore demo @latest --yes --timeout 1s", 1),
    ] {
        let closed = || Stdio::from(io::pipe().expect("a pipe").1);
        let mut command = mock.plugin_command(line);
        let status = command.stdout(closed()).stderr(closed()).status().await;
        assert_eq!(status.expect("it starts").code(), Some(code), "{line}");
    }
}

#[tokio::test]
async fn approvals_that_can_lose_writes_need_confirmation() {
    for (word, needs_confirmation) in [
        ("recover-quorum", true),
        ("restore", true),
        ("start-empty", true),
        ("remove-members", true),
        ("use-volumes", false),
        ("maintenance-approved-at", false),
    ] {
        let mock =
            MockApiServer::start(|_| vec![json!([condition("Progressing", "Restoring")])]).await;
        mock.request_approval(word, "1a/b");
        let mut run = run_to_completion(mock.plugin_command(&format!("approve demo {word}"))).await;
        if needs_confirmation {
            run.assert_failed(&["can lose writes", "--yes"]);
            assert_eq!(mock.annotation(word), None, "{word}");
            run = mock.run_plugin(&format!("approve demo {word} --yes")).await;
            assert!(run.stderr.contains("can lose writes"), "{}", run.stderr);
        }
        run.assert_succeeded();
        assert_eq!(mock.annotation(word).as_deref(), Some("1a/b"), "{word}");
    }
}

#[tokio::test]
async fn an_approval_that_expires_at_the_prompt_is_not_written() {
    for (word, next_word, next_value) in [
        ("recover-quorum", "recover-quorum", "1a/2"),
        ("restore", "recover-quorum", "1a/1"),
        ("remove-members", "recover-quorum", "1a/1"),
    ] {
        let mock =
            MockApiServer::start(|_| vec![json!([condition("Progressing", "Restoring")])]).await;
        mock.request_approval(word, "1a/1");
        let options =
            ConnectOptions { kubeconfig: Some(mock.temp_path("config")), ..Default::default() };
        let session = kubectl_etcd::connect::connect(options).await.expect("a session");
        let confirm_late = |_: &str| {
            mock.request_approval(next_word, next_value);
            true
        };
        let result =
            approve_with_confirmation(&session, "demo", Some(word), confirm_late, |_| {}).await;
        let error = result.expect_err(word).to_string();
        assert!(error.contains("was not approved"), "{error}");
        assert_eq!(mock.annotation(word), None, "{word}");
    }
}

#[tokio::test]
async fn a_closed_pipe_does_not_hide_a_failed_backup() {
    let mock = MockApiServer::start_idle().await;
    mock.run_plugin("backup demo").await.assert_failed(&["the store is full"]);
    let closed = Stdio::from(io::pipe().expect("a pipe").1);
    let mut command = mock.plugin_command("backup demo");
    let status = command.stdout(closed).stderr(Stdio::null()).status().await;
    assert_eq!(status.expect("it starts").code(), Some(1));
}

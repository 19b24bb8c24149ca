//! Tests for kubeconfig loading, proxies and kubectl's global flags.

use std::{env, fs};

use serde_json::json;

use crate::mock::{MockApiServer, run_to_completion};

/// The values of a header in the first request that a server received.
fn first_request_header(mock: &MockApiServer, name: &str) -> Vec<String> {
    let requests = mock.requests.lock().expect("a lock");
    let values = requests.first().expect("a request").1.get_all(name);
    values.iter().map(|it| it.to_str().expect("ASCII").to_owned()).collect()
}

#[tokio::test]
async fn empty_values_are_treated_as_unset() {
    let mock = MockApiServer::start_idle().await;
    // Written by `kubectl config set-context x`.
    let first = "apiVersion: v1\nclusters: null\ncontexts:\n- context:\n    cluster: \"\"\n    user: \"\"\n  name: x\n\
                 current-context: \"\"\nkind: Config\npreferences: {}\nusers: null\n";
    fs::write(mock.temp_path("first"), first).unwrap();
    let list = env::join_paths([mock.temp_path("first"), mock.temp_path("config")]).unwrap();
    for line in ["pause demo", "resume demo --context= --namespace="] {
        let mut command = mock.plugin_command(line);
        command.env("KUBECONFIG", &list);
        run_to_completion(command).await.assert_succeeded();
    }
    let requests = mock.requests.lock().unwrap();
    assert!(requests.iter().all(|(line, _)| line.contains("/namespaces/default/")), "{requests:?}");
}

#[tokio::test]
async fn a_loopback_server_is_reached_directly() {
    let (mock, proxy) = (MockApiServer::start_idle().await, MockApiServer::start_idle().await);
    for variable in ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"] {
        let mut command = mock.plugin_command("status");
        command.env(variable, format!("http://{}", proxy.address));
        run_to_completion(command).await.assert_succeeded();
    }
    assert!(proxy.requests.lock().unwrap().is_empty());
}

#[tokio::test]
async fn malformed_no_proxy_entries_are_ignored() {
    let (mock, proxy) = (MockApiServer::start_idle().await, MockApiServer::start_idle().await);
    for no_proxy in ["a.invalid,", "<local>", " "] {
        let mut command = mock.plugin_command("status");
        command.env("HTTPS_PROXY", format!("http://{}", proxy.address)).env("NO_PROXY", no_proxy);
        run_to_completion(command).await.assert_succeeded();
    }
}

#[tokio::test]
async fn the_proxy_receives_the_credentials_of_its_url() {
    let proxy = MockApiServer::start_idle().await;
    proxy.set_cluster_entry(&json!({"server": "http://api.invalid:6443"}));
    let mut command = proxy.plugin_command("status");
    command.env("HTTP_PROXY", format!("http://user:p@ss@{}", proxy.address));
    let run = run_to_completion(command).await;
    assert!(!run.stderr.contains("user:p"), "{run:?}");
    assert_eq!(first_request_header(&proxy, "proxy-authorization"), ["Basic dXNlcjpwQHNz"]);
}

#[tokio::test]
async fn no_proxy_does_not_apply_to_the_proxy_of_the_kubeconfig() {
    let (mock, proxy) = (MockApiServer::start_idle().await, MockApiServer::start_idle().await);
    let [server, proxy_url] = [&mock, &proxy].map(|it| format!("http://{}", it.address));
    mock.set_cluster_entry(&json!({"server": server, "proxy-url": proxy_url}));
    let mut command = mock.plugin_command("status");
    command.env("NO_PROXY", "127.0.0.1");
    run_to_completion(command).await;
    assert_eq!(first_request_header(&proxy, "host"), [mock.address.as_str()]);
}

#[tokio::test]
async fn users_and_groups_are_impersonated() {
    let mock = MockApiServer::start_idle().await;
    mock.run_plugin("pause demo --as-group a").await.assert_failed(&["add --as"]);
    mock.run_plugin("pause demo --as admin --as-group a --as-group b").await.assert_succeeded();
    assert_eq!(first_request_header(&mock, "impersonate-user"), ["admin"]);
    assert_eq!(first_request_header(&mock, "impersonate-group"), ["a", "b"]);
}

#[tokio::test]
async fn the_request_timeout_ends_a_request_without_a_response() {
    let run = MockApiServer::start_idle()
        .await
        .run_plugin("members unresponsive --request-timeout 200ms")
        .await;
    run.assert_failed(&["did not respond within 200ms"]);
}

#[tokio::test]
async fn suggested_commands_repeat_the_connection_flags() {
    let mock = MockApiServer::start_idle().await;
    mock.request_approval("recover-quorum", "1a/1");
    let kubeconfig = mock.temp_path("config");
    let flags = format!(
        "--context mock --kubeconfig {} --as admin --as-group a --as-group b",
        kubeconfig.display()
    );
    let annotate = format!("etcd.etcd.io/recover-quorum=1a/1 {flags}`");
    let approve = format!("`kubectl etcd approve demo recover-quorum -n default {flags}`");
    let run = mock.run_plugin(&format!("approve demo {flags}")).await;
    assert!(run.stdout.contains(&annotate) && run.stdout.contains(&approve), "{run:?}");

    let unconfirmed = mock.run_plugin(&format!("approve demo recover-quorum {flags}")).await;
    unconfirmed.assert_failed(&[annotate.as_str()]);
    let list = format!("`kubectl get etcdbackups -n default {flags}`");
    mock.run_plugin(&format!("restore demo missing {flags}")).await.assert_failed(&[list.as_str()]);

    let run = mock.run_plugin(&format!("status -o json {flags}")).await;
    assert!(run.stdout.contains("recover-quorum=1a/1`"), "{run:?}");
}

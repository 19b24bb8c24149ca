//! Interrupts `scenarios run --world kube`, which runs against a simulated Kubernetes on loopback.

use std::{fs, io, path::Path, process::Stdio, time::Duration};

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, api::ListParams, config::Kubeconfig};
use serde_json::Value;
use simulator::serve::{ServeOptions, serve};
use tokio::{
    process::Command,
    time::{sleep, timeout},
};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const SCENARIO: &str = "cluster demo: size 1, version 3.5.21, volumes deleted with it
step \"create\"
  create the cluster
  wait 10m
";

/// Starts two runs, sends SIGINT once the first has created a pod, and returns the JSON report.
async fn interrupt_first_run(kubeconfig: &Path, scenario: &Path) -> Value {
    while !kubeconfig.exists() {
        sleep(POLL_INTERVAL).await;
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(["run", "--world", "kube", "--operator", "in-process", "--seeds", "2", "--json"]);
    command.arg("--kubeconfig").args([kubeconfig, scenario]);
    let child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("it starts");
    let config = Kubeconfig::read_from(kubeconfig).expect("a kubeconfig");
    let pods = Api::<Pod>::all(Client::try_from(config).expect("a client"));
    while pods.list(&ListParams::default()).await.expect("a list").items.is_empty() {
        sleep(POLL_INTERVAL).await;
    }
    let id = child.id().expect("it is running").to_string();
    assert!(Command::new("kill").args(["-INT", &id]).status().await.expect("kill runs").success());
    let output = child.wait_with_output().await.expect("it ends");
    serde_json::from_slice(&output.stdout).expect("a report")
}

#[tokio::test]
async fn no_run_starts_after_an_interrupt() {
    let folder = tempfile::tempdir().expect("a folder");
    let scenario = folder.path().join("wait.scenario");
    fs::write(&scenario, SCENARIO).expect("a writable folder");
    let options = ServeOptions {
        listen: "127.0.0.1:0".parse().expect("an address"),
        kubeconfig: folder.path().join("kubeconfig"),
        nodes: 3,
        etcd: Vec::new(),
        seed: 1,
        verbose: false,
    };
    let mut log = io::sink();
    let run =
        timeout(Duration::from_secs(180), interrupt_first_run(&options.kubeconfig, &scenario));
    let report = tokio::select! {
        result = Box::pin(serve(&options, &mut log)) => panic!("the server stopped: {result:?}"),
        report = run => report.expect("the command ends without a second run"),
    };
    assert_eq!(report["runs"].as_array().map(Vec::len), Some(1), "{report}");
}

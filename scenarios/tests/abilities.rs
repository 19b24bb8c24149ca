//! Tests which scenarios each `--world` accepts, and which checks it reports as inactive. No test needs a real etcd.

use std::{
    fs, io,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Output},
    time::Duration,
};

use serde_json::Value;
use simulator::serve::{ServeOptions, serve};
use tempfile::TempDir;

fn scenarios(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_scenarios")).args(arguments).output().expect("it starts")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn path_text(path: &Path) -> &str {
    path.to_str().expect("a UTF-8 path")
}

/// Returns a folder for `--etcd`, with scripts that only print these versions.
fn etcd_folder(versions: &[&str]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    for version in versions {
        for program in ["etcd", "etcdutl"] {
            let path = folder.path().join(format!("{program}-{version}"));
            fs::write(&path, format!("#!/bin/sh\necho 'etcd Version: {version}'\n"))
                .expect("written");
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("executable");
        }
    }
    folder
}

#[cfg(target_os = "linux")]
#[test]
fn the_process_world_lists_what_its_etcd_versions_can_run() {
    let etcd = etcd_folder(&["3.5.21", "3.6.16"]);
    let names = ["upgrade-patch", "disk-is-full", "power-cut", "slow-infrastructure"];
    let options = ["list", "--short", "--world", "process", "--etcd", path_text(etcd.path())];
    let listed = scenarios(&[&options[..], &names].concat());
    let (out, err) = (text(&listed.stdout), text(&listed.stderr));
    let listed: Vec<_> = out.lines().filter_map(|it| it.split(' ').next()).collect();
    assert_eq!(listed, ["power-cut", "slow-infrastructure"], "{err}");
    assert!(err.contains("upgrade-patch: `--world process` cannot run etcd 3.5.26"), "{err}");
    assert!(
        err.contains("disk-is-full: `--world process` cannot make a disk slow or full"),
        "{err}"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn fuzzing_generates_only_what_the_world_can_run() {
    let (etcd, folder) = (etcd_folder(&["3.6.16"]), tempfile::tempdir().expect("a folder"));
    let world = ["--world", "process", "--etcd", path_text(etcd.path())];
    let count_runnable = |generated_for: &[&str]| {
        let files = (1..=20).map(|seed| {
            let (file, seed) = (folder.path().join(format!("{seed}.scenario")), seed.to_string());
            let fuzz = ["fuzz", "--print", "--seeds", "1", "--seed", &seed];
            fs::write(&file, scenarios(&[&fuzz, generated_for].concat()).stdout).expect("written");
            path_text(&file).to_owned()
        });
        let files: Vec<String> = files.collect();
        let files: Vec<&str> = files.iter().map(String::as_str).collect();
        text(&scenarios(&[&["list", "--short"], &world[..], &files].concat()).stdout)
            .lines()
            .count()
    };
    assert_eq!(count_runnable(&world), 20);
    assert!(count_runnable(&[]) < 20, "the seeds no longer test anything");
}

#[cfg(target_os = "linux")]
#[test]
fn fuzzing_rejects_a_fault_or_planted_bug_that_the_world_lacks() {
    let etcd = etcd_folder(&["3.6.16"]);
    let fuzz = ["fuzz", "--print", "--world", "process", "--etcd", path_text(etcd.path())];
    for (option, expected) in [
        (["--only", "fill the disk"], "can inject none of the faults"),
        (["--planted", "half-a-revision"], "cannot intercept the requests of backup pods"),
    ] {
        let ran = scenarios(&[&fuzz[..], &option].concat());
        assert_eq!(ran.status.code(), Some(64));
        assert!(text(&ran.stderr).contains(expected), "{}", text(&ran.stderr));
    }
}

/// Runs `scenarios run --world kube` on a file with this `scenario`, against a simulated Kubernetes on loopback.
async fn run_on_kube(scenario: &str, more: &[&str]) -> Output {
    let folder = tempfile::tempdir().expect("a folder");
    let (file, kubeconfig) = (folder.path().join("a.scenario"), folder.path().join("kubeconfig"));
    fs::write(&file, scenario).expect("written");
    let options = ServeOptions {
        listen: "127.0.0.1:0".parse().expect("an address"),
        kubeconfig: kubeconfig.clone(),
        nodes: 3,
        etcd: Vec::new(),
        seed: 1,
        verbose: false,
    };
    let run = async {
        while !kubeconfig.exists() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_scenarios"));
        command.args(["run", "--world", "kube", "--operator", "in-process"]).args(more);
        command.arg("--kubeconfig").args([&kubeconfig, &file]).output().await.expect("it starts")
    };
    let mut log = io::sink();
    tokio::select! {
        result = Box::pin(serve(&options, &mut log)) => panic!("the server stopped: {result:?}"),
        output = run => output,
    }
}

#[tokio::test]
async fn a_scenario_is_rejected_with_every_missing_ability_before_it_starts() {
    let ran = run_on_kube(include_str!("../files/power-cut.scenario"), &[]).await;
    let message = text(&ran.stderr);
    assert_eq!((ran.status.code(), text(&ran.stdout)), (Some(64), String::new()), "{message}");
    assert!(message.contains("cannot power off a node, for `in 1s: power off"), "{message}");
    assert!(message.contains("cannot damage volumes, for `in 5s: wipe"), "{message}");
}

#[tokio::test]
async fn a_pass_names_its_inactive_checks_and_ignored_lines() {
    let scenario = "cluster demo: size 1, version 3.5.21, volumes deleted with it
        Kubernetes is 2 times slower
        step \"create\"
          create the cluster";
    let check = "no needed copy of the data is removed";
    let report: Value =
        serde_json::from_slice(&run_on_kube(scenario, &["--json"]).await.stdout).expect("a report");
    let run = &report["runs"][0];
    assert_eq!(run["verdict"], "pass", "{run}");
    assert!(run["inactive_checks"].as_array().expect("a list").contains(&check.into()), "{run}");
    assert_eq!(run["ignored_lines"][0], "Kubernetes is 2 times slower");
    let quiet = text(&run_on_kube(scenario, &["--quiet"]).await.stdout);
    assert!(quiet.contains(check) && quiet.contains("PASS"), "{quiet}");
}

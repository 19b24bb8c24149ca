//! A failure keeps its exit code if its output cannot be written, and a pass does not.
#![cfg(target_os = "linux")] // for /dev/full

use std::{
    fs::{self, File},
    io,
    os::unix::fs::symlink,
    process::Stdio,
};

use crate::program::Folder;

const SCENARIO: &str = "cluster demo: size 1, version 3.5.21
traffic: 1 puts and 1 reads per second over 1 keys
step \"create\"
  create the cluster
  expect 1 member within 60s
  wait 2s
";
const BUG: &str = "--planted claim-of-a-member";

fn full_disk() -> Stdio {
    File::options().write(true).open("/dev/full").expect("a device").into()
}

fn closed_pipe() -> Stdio {
    io::pipe().expect("a pipe").1.into()
}

fn exit_code(folder: &Folder, args: &str, stream: fn() -> Stdio) -> Option<i32> {
    let mut command = folder.command(args);
    command.env_remove("GITHUB_STEP_SUMMARY").stdout(stream()).stderr(stream());
    command.status().expect("it starts").code()
}

/// Returns a folder in which every write to one of `names` fails.
fn with_full_files(names: &[&str]) -> Folder {
    let folder = Folder::with(&[("a.scenario", SCENARIO)]);
    names.iter().for_each(|name| symlink("/dev/full", folder.path(name)).expect("a link"));
    folder
}

#[test]
fn run_keeps_the_code_of_a_violation_but_not_of_a_pass() {
    let folder = with_full_files(&["full"]);
    let files = "--history full --junit full --trace full --html full";
    folder.run(&format!("run a.scenario {files}")).expect(3, &["PASS", "failed to write --junit"]);
    assert_eq!(exit_code(&folder, "run a.scenario", full_disk), Some(3));
    assert_eq!(exit_code(&folder, "list", closed_pipe), Some(141));
    assert_eq!(exit_code(&folder, &format!("run a.scenario {BUG} {files}"), full_disk), Some(1));
    assert_eq!(exit_code(&folder, &format!("run a.scenario {BUG}"), closed_pipe), Some(1));
}

#[test]
fn soak_keeps_the_code_of_a_failure() {
    let folder = with_full_files(&["reached.json", "soak.html", "full"]);
    let args = "soak --hours 0.01 --per 5s --generator scripted --longest-stall 1ms --seed 3 --out . --junit full";
    assert_eq!(exit_code(&folder, args, full_disk), Some(2));
}

#[test]
fn fuzz_keeps_the_code_of_a_violation() {
    let folder = with_full_files(&["fuzz-1.html"]);
    let args = format!("fuzz --seeds 1 --no-shrink --html {BUG}");
    assert_eq!(exit_code(&folder, &args, full_disk), Some(1));
}

#[test]
fn ci_keeps_the_code_of_a_violation_if_fuzzing_cannot_start() {
    let folder = with_full_files(&["stories.xml"]);
    let planted = SCENARIO.replacen('\n', "\ninject the bug claim-of-a-member\n", 1);
    fs::write(folder.path("a.scenario"), planted).expect("written");
    assert_eq!(exit_code(&folder, "ci a.scenario --for 1s --out .", full_disk), Some(1));
}

#[test]
fn assess_keeps_the_code_of_an_unmet_requirement() {
    let folder = with_full_files(&["full", "pod-loss.scenario"]);
    let cluster = "{apiVersion: etcd.etcd.io/v1alpha1, kind: EtcdCluster, metadata: {name: a}, spec: {size: 1, version: 3.6.16}}";
    fs::write(folder.path("m.yaml"), cluster).expect("written");
    let args = "assess m.yaml --seeds 1 --only pod-loss --require pod-loss --junit full --html full --save .";
    assert_eq!(exit_code(&folder, args, full_disk), Some(2));
}

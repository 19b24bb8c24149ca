//! No command overwrites a scenario file that the user wrote or edited.

use std::{
    fs,
    io::{BufRead, BufReader},
    process::Stdio,
};

use crate::program::Folder;

const FAILING: &str = "cluster demo: size 1, version 3.5.21
step \"create\"
  create the cluster
  expect 1 member within 10ms
";

#[test]
fn assess_replaces_only_an_unedited_scenario() {
    let cluster = "{apiVersion: etcd.etcd.io/v1alpha1, kind: EtcdCluster, metadata: {name: a}, spec: {size: 1, version: 3.6.16}}";
    let folder = Folder::with(&[("m.yaml", cluster)]);
    let assess = |seed: u64| {
        folder.run(&format!("assess m.yaml --only pod-loss --seeds 1 --seed {seed} --save ."))
    };
    assess(1).expect(0, &[]);
    let first = folder.read("pod-loss.scenario");
    assess(2).expect(0, &[]);
    assert_ne!(folder.read("pod-loss.scenario"), first);
    let edited = first + "  expect p99 write latency below 1s\n";
    fs::write(folder.path("pod-loss.scenario"), &edited).expect("written");
    assess(1).expect(0, &["kept ./pod-loss.scenario", "pod-loss-2.scenario"]);
    assert_eq!(folder.read("pod-loss.scenario"), edited);
}

#[test]
fn shrink_replaces_only_its_own_output() {
    let folder = Folder::with(&[("a.scenario", FAILING)]);
    folder.run("shrink a.scenario --out a.scenario").expect(64, &["would overwrite"]);
    assert_eq!(folder.read("a.scenario"), FAILING);
    folder.run("shrink a.scenario --budget 1 --out b.scenario").expect(0, &[]);
    folder.run("shrink b.scenario --budget 1 --out b.scenario").expect(0, &[]);
}

#[test]
fn soak_keeps_an_edited_episode() {
    let folder = Folder::with(&[("soak-1.scenario", FAILING)]);
    let mut command =
        folder.command("soak --hours 0.01 --per 5s --planted claim-of-a-member --out .");
    let mut soak = command.stdout(Stdio::piped()).spawn().expect("it starts");
    let mut lines = BufReader::new(soak.stdout.take().expect("its output")).lines();
    assert!(lines.any(|line| line.expect("text").starts_with("VIOLATION")));
    soak.kill().and_then(|()| soak.wait()).expect("it ends");
    assert!(folder.path("soak-1-2.scenario").exists());
    assert_eq!(folder.read("soak-1.scenario"), FAILING);
}

#[test]
fn fuzz_keeps_a_scenario_that_is_edited_while_it_shrinks() {
    let folder = Folder::with(&[]);
    let mut command = folder.command("fuzz --seeds 1 --planted claim-of-a-member --shrink-for 3s");
    let mut fuzz = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    let mut lines = BufReader::new(fuzz.stderr.take().expect("its errors")).lines();
    assert!(lines.any(|line| line.expect("text").contains("shrinking for at most")));
    fs::write(folder.path("fuzz-1.scenario"), FAILING).expect("written");
    assert_eq!(fuzz.wait().expect("it ends").code(), Some(1));
    assert_eq!(folder.read("fuzz-1.scenario"), FAILING);
}

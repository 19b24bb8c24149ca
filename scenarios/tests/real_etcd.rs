//! Runs faults, backups and planted bugs on the real etcd in `ETCD_BIN`, `ETCD_BIN_3_6` or `ETCD_BIN_3_7`, and compares
//! each outcome with simulation.

#![cfg(target_os = "linux")]

use std::{env, fs, process::Command};

use serde_json::Value;

const COPIES_ARE_KEPT: &str = "no needed copy of the data is removed";

fn find_etcd() -> Option<String> {
    find_etcd_in(&["ETCD_BIN", "ETCD_BIN_3_6", "ETCD_BIN_3_7"])
}

fn find_etcd_in(variables: &[&str]) -> Option<String> {
    let etcd = variables.iter().filter_map(|it| env::var(it).ok()).find(|it| !it.is_empty());
    if etcd.is_none() {
        crate::skipped::report_skipped(format!("{} is not set", variables[0]));
    }
    etcd
}

/// Returns the report of a scenario that creates three members and then runs `lines`.
fn run(lines: &str, arguments: &[&str]) -> Value {
    let folder = tempfile::tempdir().expect("a folder");
    let scenario = format!(
        "cluster demo: size 3, version 3.6.16, volumes deleted with it
         traffic: 2 puts and 2 reads per second over 8 keys
         step \"create\"
           create the cluster
           expect 3 members within 2m
         step \"test\"
           {lines}
         finally
           expect no invariant was violated"
    );
    let file = folder.path().join("a.scenario");
    fs::write(&file, scenario).expect("written");
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    let ran = command.arg("run").arg(file).arg("--json").args(arguments).output();
    let ran = ran.expect("it starts");
    let report: Value = serde_json::from_slice(&ran.stdout)
        .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&ran.stderr)));
    report["runs"][0].clone()
}

fn assert_passes(lines: &str) {
    let Some(etcd) = find_etcd() else { return };
    let divergences = tempfile::tempdir().expect("a folder");
    let divergences = format!("--divergences={}", divergences.path().display());
    let run = run(lines, &["--strict", "--worlds", "sim,process", "--etcd", &etcd, &divergences]);
    assert_eq!(run["verdict"], "pass", "{}: {}", run["reason"], run["comparison"]);
    assert!(run["inactive_checks"].as_array().is_none_or(Vec::is_empty), "{run}");
}

fn assert_violates(bug: &str, invariant: &str, lines: &str) {
    let Some(etcd) = find_etcd() else { return };
    for world in [&["--world", "sim"][..], &["--world", "process", "--etcd", &etcd]] {
        let run = run(lines, &[world, &["--planted", bug]].concat());
        assert_eq!(run["violations"][0]["invariant"], invariant, "{world:?}: {}", run["reason"]);
    }
}

#[test]
fn members_with_damaged_data_directories_are_replaced() {
    assert_passes(
        "wipe the data of member 1
         expect ready is false within 1m
         expect 3 members within 3m
         corrupt the data of member 2
         expect ready is false within 1m
         expect 3 members within 3m
         expect every acknowledged write is readable",
    );
}

#[test]
fn the_cluster_survives_an_oom_kill_and_a_one_way_partition() {
    assert_passes(
        "watch every member
         pin the clients to members
         compact etcd every 2s
         OOM-kill the leader
         expect 3 members within 2m
         drop traffic to a follower for 10s
         expect degraded within 30s
         expect 3 members within 2m
         expect every acknowledged write is readable",
    );
}

#[test]
fn real_backup_pods_back_up_and_restore() {
    assert_passes(
        "back up the cluster
         expect a complete backup within 2m
         delete the cluster
         expect nothing is left within 1m
         create the cluster from its backup
         expect 3 members within 3m
         expect the backed-up data is readable",
    );
}

#[test]
fn detects_deleted_volume_of_a_current_member() {
    assert_violates("claim-of-a-member", COPIES_ARE_KEPT, "limit memory to 512 MiB\nwait 20s");
}

#[test]
fn detects_removal_before_the_replacement_is_added() {
    assert_violates("remove-before-add", COPIES_ARE_KEPT, "delete the PVC of member 1\nwait 20s");
}

#[test]
fn detects_removal_of_a_member_to_grow_its_volume() {
    // etcd rejects a removal until the members have been connected for five seconds.
    assert_violates("remove-to-grow", COPIES_ARE_KEPT, "wait 6s\ngrow volumes to 2 GiB\nwait 20s");
}

#[test]
fn detects_removal_of_a_member_that_is_only_unready() {
    assert_violates("silence-is-loss", COPIES_ARE_KEPT, "pause a follower for 30s\nwait 30s");
}

#[test]
fn detects_cluster_recreated_without_its_data() {
    assert_violates(
        "made-anew",
        "no empty cluster takes the place of one with data",
        "wait 3s\nlimit memory to 512 MiB\nwait 5s\nexpect 3 members within 2m",
    );
}

#[test]
fn the_database_is_filled_while_a_member_is_unreachable() {
    assert_passes(
        "partition the leader for 15s
         fill the database with 1 MiB
         heal everything
         expect 3 members within 2m",
    );
}

/// Each file names an etcd bug that it reproduces on older releases, also on some of 3.5.
#[test]
fn the_checks_accept_an_etcd_without_the_known_bugs() {
    let Some(etcd) = find_etcd_in(&["ETCD_BIN_3_6", "ETCD_BIN_3_7"]) else { return };
    let files = [
        "applied-write-dropped-by-recovery",
        "old-events-after-a-snapshot",
        "progress-before-events",
    ];
    let files = files.map(|it| format!("tests/etcd_bugs/{it}.scenario"));
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(["run", "--quiet", "--world", "process", "--etcd", &etcd]).args(files);
    let ran = command.output().expect("it starts");
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stdout));
}

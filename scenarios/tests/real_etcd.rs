//! Runs faults, backups and planted bugs on the real etcd in `ETCD_BIN`, `ETCD_BIN_3_6` or `ETCD_BIN_3_7`, and compares
//! each outcome with simulation.

#![cfg(target_os = "linux")]

use std::{env, fs, process::Command};

use serde_json::Value;

const COPIES_ARE_KEPT: &str = "no needed copy of the data is removed";

/// Returns the report of a scenario that creates three members and then runs `lines`, or `None` if there is no etcd.
fn run_in_both_worlds(lines: &str, more: &[&str]) -> Option<Value> {
    let variables = ["ETCD_BIN_3_6", "ETCD_BIN_3_7", "ETCD_BIN"];
    let Some(etcd) = variables.into_iter().filter_map(env::var_os).find(|it| !it.is_empty()) else {
        println!("skipped: ETCD_BIN is not set");
        return None;
    };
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
    fs::write(folder.path().join("a.scenario"), scenario).expect("written");
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(["run", "a.scenario", "--worlds", "sim,process", "--json", "--etcd"]).arg(etcd);
    let ran = command.args(more).current_dir(folder.path()).output().expect("it starts");
    let report: Value = serde_json::from_slice(&ran.stdout)
        .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&ran.stderr)));
    let run = report["runs"][0].clone();
    assert_eq!(
        run["comparison"]["divergence"],
        Value::Null,
        "{}: {}",
        run["reason"],
        run["comparison"]
    );
    Some(run)
}

fn assert_passes(lines: &str) {
    if let Some(run) = run_in_both_worlds(lines, &["--strict"]) {
        assert_eq!(run["verdict"], "pass", "{}", run["reason"]);
    }
}

fn assert_violates(bug: &str, invariant: &str, lines: &str) {
    if let Some(run) = run_in_both_worlds(lines, &["--planted", bug]) {
        assert_eq!(run["violations"][0]["invariant"], invariant, "{}", run["reason"]);
    }
}

#[test]
fn members_with_damaged_data_directories_are_replaced() {
    assert_passes(
        "wipe the data of member 1
         expect degraded within 1m
         expect 3 members within 3m
         corrupt the data of member 2
         expect degraded within 1m
         expect 3 members within 3m
         expect every acknowledged write is readable",
    );
}

#[test]
fn the_cluster_survives_an_oom_kill_and_a_one_way_partition() {
    assert_passes(
        "OOM-kill the leader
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
fn detects_restart_of_a_member_whose_pvc_is_terminating() {
    assert_violates(
        "restart-into-nothing",
        COPIES_ARE_KEPT,
        "delete the PVC of member 1\nwait 20s",
    );
}

#[test]
fn detects_removal_of_a_member_that_is_only_unready() {
    assert_violates("silence-is-loss", COPIES_ARE_KEPT, "pause a follower for 30s\nwait 30s");
}

#[test]
fn detects_cluster_recreated_without_its_data() {
    assert_violates(
        "made-anew",
        "no volume with unique data is deleted",
        "limit memory to 512 MiB\nwait 20s",
    );
}

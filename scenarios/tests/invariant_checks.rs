//! End-to-end tests of the invariant checks: the real operator passes each scenario, and each planted bug fails the
//! check that is meant to catch it.

use std::{io::Write, process::Command};

use serde_json::Value;

const MEMORY_LIMIT_SCENARIO: &str = r#"
cluster demo: size 1, version 3.5.21, volumes deleted with it
traffic: 10 puts and 10 reads per second over 5 keys

step "create"
  create the cluster
  expect 1 member within 60s
  wait 5s

step "change"
  limit memory to 512 MiB
  wait 20s
  expect 1 member within 60s
"#;

/// Scenario: one member is partitioned from the others during a backup.
const BACKUP_SCENARIO: &str = r#"
cluster demo: size 3, version 3.5.21, volumes deleted with it
traffic: 10 puts and 10 reads per second over 5 keys

step "a backup"
  create the cluster
  expect 3 members within 60s
  cut off member 2 for 60s
  wait 5s
  back up the cluster
  expect a complete backup within 60s
  heal everything

step "and back"
  delete the cluster
  expect nothing is left within 60s
  create the cluster from its backup
  expect 3 members within 120s
  expect what was backed up is readable
"#;

/// Scenario: a cluster enables client TLS while plaintext clients are connected.
const ENABLE_TLS_SCENARIO: &str = r#"
cluster demo: size 3, version 3.6.17, volumes deleted with it
traffic: 20 puts and 20 reads per second over 5 keys

step "create"
  create the cluster
  expect 3 members within 60s

step "over TLS as well"
  serve clients over TLS as well
  wait 5s
  expect progressing is false within 30s
  expect 3 members within 10s
  expect no write stalled longer than 500ms
"#;

/// Scenario: the CA is replaced by deleting its Secret, as after a key compromise.
const CA_ROTATION_SCENARIO: &str = r#"
cluster demo: size 3, version 3.6.17, volumes deleted with it
clients connect over TLS

step "create"
  create the cluster
  expect 3 members within 60s

step "another authority"
  delete the Secret of the certificate authority
  wait 310s
  expect 3 members within 10s
"#;

/// Scenario: a cluster is restored in place from its backup and keeps serving.
const IN_PLACE_RESTORE_SCENARIO: &str = r#"
cluster demo: size 1, version 3.6.17, volumes deleted with it
traffic: 10 puts and 4 reads per second over 5 keys

step "a backup"
  create the cluster
  expect 1 member within 60s
  back up the cluster
  expect a complete backup within 60s

step "and back"
  restore the cluster in place
  expect the cluster is restored within 120s
  expect 1 member within 60s
  expect what was backed up is readable
  wait 20s
  expect every acknowledged write is readable
"#;

/// Scenario: a cluster is backed up twice, deleted and recreated from a backup.
const TWO_BACKUPS_SCENARIO: &str = r#"
cluster demo: size 1, version 3.6.17, volumes deleted with it
traffic: 4 puts and 4 reads per second over 5 keys

step "two backups"
  create the cluster
  expect 1 member within 60s
  back up the cluster
  expect a complete backup within 60s
  wait 5s
  back up the cluster
  expect a complete backup within 60s
  wait 150s
  delete the cluster
  expect nothing is left within 60s

step "and back"
  create the cluster from its backup
  expect 1 member within 120s
  expect what was backed up is readable
"#;

/// Scenario: point-in-time recovery of a cluster while one member is partitioned.
const POINT_IN_TIME_SCENARIO: &str = r#"
cluster demo: size 3, version 3.6.17, volumes deleted with it
traffic: 10 puts and 4 reads per second over 5 keys

step "every write is stored"
  create the cluster
  expect 3 members within 60s
  store every write within 5s
  wait 60s
  cut off member 2 for 10m
  wait 10s
  note what the cluster has
  expect what was noted is stored within 5m
  wait 20s

step "back to the moment before"
  restore the cluster to what was noted
  expect the cluster is restored within 5m
  heal everything
  expect 3 members within 180s
"#;

/// Scenario: two point-in-time recoveries to the same target.
const REPEATED_RESTORE_SCENARIO: &str = r#"
cluster demo: size 1, version 3.6.17, volumes deleted with it
traffic: 4 puts and 4 reads per second over 5 keys

step "every write is stored"
  create the cluster
  expect 1 member within 60s
  store every write within 5s
  wait 60s
  note what the cluster has
  expect what was noted is stored within 5m

step "back"
  restore the cluster to what was noted
  expect the cluster is restored within 5m
  expect 1 member within 60s
  wait 60s

step "and back again"
  restore the cluster to what was noted
  expect the cluster is restored within 5m
  expect 1 member within 60s
  wait 10s
"#;

/// Scenario: point-in-time recovery after a quorum recovery, in which the surviving member reuses the lost revision
/// numbers.
const QUORUM_RECOVERY_SCENARIO: &str = include_str!("../files/back-after-a-recovery.scenario");

/// Scenario: drills (restore tests) verify the backups and the writes archived between them.
const LOG_DRILL_SCENARIO: &str = r#"
cluster demo: size 1, version 3.6.17, volumes deleted with it
traffic: 1 puts and 1 reads per second over 5 keys

step "every write is stored, and proven"
  create the cluster
  expect 1 member within 60s
  schedule backups and drills every 5m
  store every write within 5s
  wait 7m
  note what the cluster has
  fill the database with 1 MiB
  delete what fills the database
  wait 5m
  note what the cluster has
  wait 5m
  note what the cluster has
  wait 10m
  expect the status names "Continuous" within 60s
"#;

/// Scenario: two consecutive drills (restore tests).
const TWO_DRILLS_SCENARIO: &str = r#"
cluster demo: size 1, version 3.6.17, volumes deleted with it

step "proven twice"
  create the cluster
  expect 1 member within 60s
  schedule backups and drills every 2m
  expect a drill passes within 5m
  expect a drill passes within 3m
"#;

/// Scenario: a cluster is created while the volumes of a deleted cluster with the same name are retained, and the user
/// has not approved ignoring them.
const RETAINED_VOLUMES_SCENARIO: &str = r#"
cluster demo: size 1, version 3.6.17
traffic: 4 puts and 4 reads per second over 5 keys

step "an earlier cluster"
  create the cluster
  expect 1 member within 60s
  wait 5s
  delete the cluster
  expect only volumes are left within 60s

step "and one of its name"
  create the cluster
  wait 30s
  expect the status names "EarlierClusterKept" within 1s
"#;

/// Runs a scenario, optionally with a planted bug, and returns its JSON report.
fn run_scenario(story: &str, planted: Option<&str>) -> Value {
    let mut file = tempfile::NamedTempFile::with_suffix(".scenario").expect("a file");
    file.write_all(story.as_bytes()).expect("written");
    let ran = Command::new(env!("CARGO_BIN_EXE_scenarios"))
        .arg("run")
        .arg(file.path())
        .arg("--json")
        .args(planted.into_iter().flat_map(|bug| ["--planted", bug]))
        .output()
        .expect("the program starts");
    let document: Value = serde_json::from_slice(&ran.stdout).expect("a document");
    document["runs"][0].clone()
}

/// Runs a scenario and returns the names of the violated invariants.
fn violated_invariants(story: &str, planted: Option<&str>) -> Vec<String> {
    let run = run_scenario(story, planted);
    let violations = run["violations"].as_array();
    let violations = violations.expect("a list").iter();
    let names = violations.filter_map(|it| it["invariant"].as_str());
    names.map(str::to_owned).collect()
}

fn assert_violates(story: &str, planted: &str, rule: &str) {
    let broken = violated_invariants(story, Some(planted));
    assert!(broken.iter().any(|it| it == rule), "{planted}: {broken:?}");
}

#[test]
fn real_operator_passes_all_scenarios() {
    for story in [
        MEMORY_LIMIT_SCENARIO,
        BACKUP_SCENARIO,
        ENABLE_TLS_SCENARIO,
        CA_ROTATION_SCENARIO,
        IN_PLACE_RESTORE_SCENARIO,
        TWO_BACKUPS_SCENARIO,
        RETAINED_VOLUMES_SCENARIO,
        TWO_DRILLS_SCENARIO,
    ] {
        let run = run_scenario(story, None);
        assert_eq!(run["verdict"], "pass", "{run}");
    }
}

#[test]
fn detects_deleted_volume_of_a_current_member() {
    assert_violates(
        MEMORY_LIMIT_SCENARIO,
        "claim-of-a-member",
        "no needed copy of the data is removed",
    );
    assert_violates(
        MEMORY_LIMIT_SCENARIO,
        "claim-of-a-member",
        "no volume with unique data is deleted",
    );
}

#[test]
fn detects_cluster_recreated_without_its_data() {
    assert_violates(
        MEMORY_LIMIT_SCENARIO,
        "made-anew",
        "no empty cluster takes the place of one with data",
    );
}

#[test]
fn detects_adoption_of_an_unowned_object() {
    assert_violates(MEMORY_LIMIT_SCENARIO, "adopts-anything", "unowned objects are not changed");
}

fn assert_fails_expectation(story: &str, planted: &str, expectation: &str) {
    let run = run_scenario(story, Some(planted));
    let reason = run["reason"].as_str().expect("a reason");
    assert!(reason.contains(expectation), "{planted}: {reason}");
}

#[test]
fn detects_backup_without_acknowledged_writes() {
    assert_violates(BACKUP_SCENARIO, "reads-any-member", BACKUP_CONTENT_INVARIANT);
}

#[test]
fn detects_certificate_used_before_its_ca_is_trusted() {
    // The bug restarts a pod in a loop, which is slow to simulate, so stop after the first rolling restart.
    let scenario = CA_ROTATION_SCENARIO.replace("wait 310s", "wait 30s");
    assert_eq!(run_scenario(&scenario, None)["verdict"], "pass");
    assert_fails_expectation(&scenario, "signed-before-trusted", "3 members");
}

#[test]
fn detects_address_advertised_before_its_listener() {
    assert_fails_expectation(
        ENABLE_TLS_SCENARIO,
        "address-before-listener",
        "progressing is false",
    );
}

#[test]
fn detects_plaintext_clients_locked_out_early() {
    assert_fails_expectation(ENABLE_TLS_SCENARIO, "locks-clients-out", "no write stalled");
}

#[test]
fn detects_manifest_written_before_the_snapshot() {
    assert_violates(BACKUP_SCENARIO, "notes-down-first", "a stored backup is complete");
}

#[test]
fn detects_revision_decrease_after_a_restore() {
    assert_violates(BACKUP_SCENARIO, "revisions-go-back", "revisions keep rising after a restore");
}

const BACKUP_CONTENT_INVARIANT: &str = "a backup matches its metadata";

#[test]
fn detects_pre_restore_backup_taken_too_late() {
    assert_violates(IN_PLACE_RESTORE_SCENARIO, "backed-up-too-late", BACKUP_CONTENT_INVARIANT);
}

#[test]
fn detects_backup_marked_complete_too_early() {
    assert_violates(IN_PLACE_RESTORE_SCENARIO, "complete-when-it-begins", BACKUP_CONTENT_INVARIANT);
}

#[test]
fn detects_backup_that_replaces_earlier_backups() {
    assert_violates(TWO_BACKUPS_SCENARIO, "one-backup-for-all", BACKUP_CONTENT_INVARIANT);
}

#[test]
fn detects_backup_that_is_never_reported() {
    assert_fails_expectation(TWO_BACKUPS_SCENARIO, "no-word-of-backups", "a complete backup");
}

#[test]
fn detects_backups_deleted_with_their_cluster() {
    assert_fails_expectation(TWO_BACKUPS_SCENARIO, "backups-go-with-the-cluster", "1 member");
}

#[test]
fn detects_restore_of_the_latest_instead_of_the_named_backup() {
    // The agent fetches the wrong backup, and the operator's unmodified code rejects it.
    assert_fails_expectation(
        IN_PLACE_RESTORE_SCENARIO,
        "latest-of-anybody",
        "the cluster is restored",
    );
}

#[test]
fn detects_restore_request_applied_repeatedly() {
    let run = run_scenario(IN_PLACE_RESTORE_SCENARIO, Some("restored-for-ever"));
    assert_ne!(run["verdict"], "pass", "{run}");
}

#[test]
fn detects_bootstrap_despite_retained_volumes() {
    assert_fails_expectation(
        RETAINED_VOLUMES_SCENARIO,
        "takes-its-own-advice",
        "EarlierClusterKept",
    );
}

#[test]
fn detects_drills_that_never_run() {
    assert_fails_expectation(TWO_DRILLS_SCENARIO, "no-word-of-backups", "a drill passes within 5m");
}

#[test]
fn a_drill_that_has_passed_does_not_count_again() {
    let run = run_scenario(&TWO_DRILLS_SCENARIO.replace("within 3m", "within 30s"), None);
    let reason = run["reason"].as_str().expect("a reason");
    assert!(reason.contains("a drill passes within 30s"), "{reason}");
}

const RESTORED_EXPECTATION: &str = "the cluster is restored";

#[test]
fn detects_restore_past_the_target() {
    assert_fails_expectation(POINT_IN_TIME_SCENARIO, "later-than-asked", RESTORED_EXPECTATION);
}

#[test]
fn detects_writes_archived_without_leases() {
    assert_fails_expectation(POINT_IN_TIME_SCENARIO, "forgets-leases", RESTORED_EXPECTATION);
}

#[test]
fn detects_partially_archived_transactions() {
    assert_fails_expectation(POINT_IN_TIME_SCENARIO, "half-a-revision", RESTORED_EXPECTATION);
}

#[test]
fn detects_gaps_in_the_archived_log() {
    assert_fails_expectation(POINT_IN_TIME_SCENARIO, "passes-over-gaps", RESTORED_EXPECTATION);
}

#[test]
fn detects_archiving_from_a_partitioned_member() {
    assert_violates(POINT_IN_TIME_SCENARIO, "follows-any-member", BACKUP_CONTENT_INVARIANT);
}

#[test]
fn detects_writes_archived_out_of_order() {
    // Which drills replay the log depends on the keys written, so try several key counts. The single writer owns every
    // fourth key.
    let keys = [9, 13, 17, 21, 5].into_iter();
    let mut stories =
        keys.map(|keys| LOG_DRILL_SCENARIO.replace("5 keys", &format!("{keys} keys")));
    let rule = "every backup can be restored".to_owned();
    assert!(
        stories.any(|story| violated_invariants(&story, Some("in-another-order")).contains(&rule))
    );
}

#[test]
fn detects_mixed_logs_from_before_and_after_quorum_recovery() {
    assert_fails_expectation(QUORUM_RECOVERY_SCENARIO, "one-history-for-all", RESTORED_EXPECTATION);
}

#[test]
fn detects_deleted_base_backup_of_a_restore_target() {
    assert_violates(POINT_IN_TIME_SCENARIO, "one-backup-for-all", BACKUP_CONTENT_INVARIANT);
}

#[test]
fn detects_revision_decrease_after_a_second_restore() {
    let good = run_scenario(REPEATED_RESTORE_SCENARIO, None);
    assert_eq!(good["verdict"], "pass", "{good}");
    assert_violates(
        REPEATED_RESTORE_SCENARIO,
        "same-distance-again",
        "revisions keep rising after a restore",
    );
}

#[test]
fn detects_clients_of_a_joined_cluster_that_are_locked_out() {
    let scenario = include_str!("../files/joins-with-the-old-ca.scenario");
    assert_fails_expectation(scenario, "forgets-the-joined-ca", "failed to read back");
}

#[test]
fn detects_a_wrong_join_password() {
    let scenario = include_str!("../files/joins-with-a-password.scenario");
    assert_fails_expectation(scenario, "wrong-join-password", "OthersStay");
}

const SHRINK_SCENARIO: &str = r#"
cluster demo: size 1, version 3.6.16
step "shrink"
  create the cluster with {storage: {size: 2Gi}}
  expect 1 member within 1m
  patch the spec with {storage: {size: 1Gi}}
  expect 1 member within 2m
"#;

#[test]
fn detects_an_ignored_volume_shrink() {
    assert_eq!(run_scenario(SHRINK_SCENARIO, None)["verdict"], "pass");
    assert_fails_expectation(SHRINK_SCENARIO, "ignores-volume-shrink", "expected 1Gi");
}

/// Slow endpoint updates make a missing drain fail many more requests than are in flight on the four removed members.
const SLOW_ENDPOINTS_SCENARIO: &str = r#"
cluster demo: size 5, version 3.6.16
Kubernetes is 20 times slower
traffic: 10 puts and 10 reads per second over 16 keys
step "create"
  create the cluster
  expect 5 members within 5m
  wait 5s
step "scale down"
  scale to 1
  expect 1 member within 5m
  expect at most 4 failed requests
"#;

#[test]
fn detects_a_member_that_is_removed_without_a_drain() {
    assert_eq!(run_scenario(SLOW_ENDPOINTS_SCENARIO, None)["verdict"], "pass");
    // How many requests fail depends on which members the clients are connected to, so one seed may miss the bug.
    let is_detected = (1..=4).any(|seed| {
        let story = format!("seed {seed}{SLOW_ENDPOINTS_SCENARIO}");
        let run = run_scenario(&story, Some("skips-drain"));
        run["reason"].as_str().is_some_and(|it| it.contains("at most 4 failed requests"))
    });
    assert!(is_detected, "no seed detects skips-drain");
}

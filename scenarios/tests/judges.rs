//! End-to-end tests of the invariant checks: the real operator passes each scenario, and each planted bug fails the
//! check that is meant to catch it.

use std::{io::Write, process::Command};

use serde_json::Value;

const STORY: &str = r#"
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
const BACKUP: &str = r#"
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
const TLS: &str = r#"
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
const AUTHORITY: &str = r#"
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
const BACK: &str = r#"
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
const TWO: &str = r#"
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
const MOMENT: &str = r#"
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
const TWICE: &str = r#"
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
const SURVIVOR: &str = include_str!("../files/back-after-a-recovery.scenario");

/// Scenario: drills (restore tests) verify the backups and the writes archived between them.
const PROVEN: &str = r#"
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
const DRILLED: &str = r#"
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
const KEPT: &str = r#"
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
fn run(story: &str, planted: Option<&str>) -> Value {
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
fn broken(story: &str, planted: Option<&str>) -> Vec<String> {
    let run = run(story, planted);
    let violations = run["violations"].as_array();
    let violations = violations.expect("a list").iter();
    let names = violations.filter_map(|it| it["invariant"].as_str());
    names.map(str::to_owned).collect()
}

fn breaks(story: &str, planted: &str, rule: &str) {
    let broken = broken(story, Some(planted));
    assert!(broken.iter().any(|it| it == rule), "{planted}: {broken:?}");
}

#[test]
fn the_good_operator_breaks_none() {
    for story in [STORY, BACKUP, TLS, AUTHORITY, BACK, TWO, KEPT, DRILLED] {
        let run = run(story, None);
        assert_eq!(run["verdict"], "pass", "{run}");
    }
}

#[test]
fn the_volume_of_a_member_that_is_still_one() {
    breaks(STORY, "claim-of-a-member", "no copy of the data is taken away that is needed");
    breaks(STORY, "claim-of-a-member", "no volume is deleted that has what no other has");
}

#[test]
fn a_cluster_that_is_made_anew() {
    breaks(STORY, "made-anew", "no empty cluster takes the place of one with data");
}

#[test]
fn an_object_of_somebody_else() {
    breaks(STORY, "adopts-anything", "what belongs to somebody else is left alone");
}

fn fails(story: &str, planted: &str, expectation: &str) {
    let run = run(story, Some(planted));
    let reason = run["reason"].as_str().expect("a reason");
    assert!(reason.contains(expectation), "{planted}: {reason}");
}

#[test]
fn a_backup_that_lacks_what_was_acknowledged() {
    breaks(BACKUP, "reads-any-member", PROMISE);
}

#[test]
fn members_that_do_not_trust_each_other() {
    fails(AUTHORITY, "signed-before-trusted", "3 members");
}

#[test]
fn members_that_are_told_of_an_address_where_nobody_listens() {
    fails(TLS, "address-before-listener", "progressing is false");
}

#[test]
fn clients_that_are_refused_before_they_have_moved() {
    fails(TLS, "locks-clients-out", "no write stalled");
}

#[test]
fn a_backup_that_is_noted_down_too_early() {
    breaks(BACKUP, "notes-down-first", "what counts as a backup is whole");
}

#[test]
fn a_restore_after_which_revisions_go_back() {
    breaks(BACKUP, "revisions-go-back", "revisions go on after a restore");
}

const PROMISE: &str = "a backup has what it promises";

#[test]
fn a_backup_of_what_was_there_that_has_what_was_restored() {
    breaks(BACK, "backed-up-too-late", PROMISE);
}

#[test]
fn a_backup_that_is_called_complete_before_it_is() {
    breaks(BACK, "complete-when-it-begins", PROMISE);
}

#[test]
fn a_backup_that_took_the_place_of_all_others() {
    breaks(TWO, "one-backup-for-all", PROMISE);
}

#[test]
fn a_backup_that_nobody_hears_of() {
    fails(TWO, "no-word-of-backups", "a complete backup");
}

#[test]
fn backups_that_go_with_their_cluster() {
    fails(TWO, "backups-go-with-the-cluster", "1 member");
}

#[test]
fn the_youngest_backup_in_place_of_the_one_that_is_named() {
    // The agent fetches the wrong backup, and the operator's unmodified code rejects it.
    fails(BACK, "latest-of-anybody", "the cluster is restored");
}

#[test]
fn a_word_that_counts_again_and_again() {
    let run = run(BACK, Some("restored-for-ever"));
    assert_ne!(run["verdict"], "pass", "{run}");
}

#[test]
fn a_cluster_that_begins_beside_volumes_that_are_kept() {
    fails(KEPT, "takes-its-own-advice", "EarlierClusterKept");
}

#[test]
fn drills_that_never_come() {
    fails(DRILLED, "no-word-of-backups", "a drill passes within 5m");
}

#[test]
fn a_drill_that_has_passed_does_not_count_again() {
    let run = run(&DRILLED.replace("within 3m", "within 30s"), None);
    let reason = run["reason"].as_str().expect("a reason");
    assert!(reason.contains("a drill passes within 30s"), "{reason}");
}

const MOMENT_IS_BACK: &str = "the cluster is restored";

#[test]
fn a_moment_that_comes_back_with_what_was_written_later() {
    fails(MOMENT, "later-than-asked", MOMENT_IS_BACK);
}

#[test]
fn writes_that_were_stored_without_their_leases() {
    fails(MOMENT, "forgets-leases", MOMENT_IS_BACK);
}

#[test]
fn transactions_of_which_half_was_stored() {
    fails(MOMENT, "half-a-revision", MOMENT_IS_BACK);
}

#[test]
fn writes_that_were_never_stored() {
    fails(MOMENT, "passes-over-gaps", MOMENT_IS_BACK);
}

#[test]
fn writes_that_a_member_never_heard_of() {
    breaks(MOMENT, "follows-any-member", PROMISE);
}

#[test]
fn writes_that_were_stored_in_another_order() {
    // Which drills replay the log depends on the keys written, so try several key counts. The single writer owns every
    // fourth key.
    let keys = [9, 13, 17, 21, 5].into_iter();
    let mut stories = keys.map(|keys| PROVEN.replace("5 keys", &format!("{keys} keys")));
    let rule = "what was backed up can be restored".to_owned();
    assert!(stories.any(|story| broken(&story, Some("in-another-order")).contains(&rule)));
}

#[test]
fn writes_of_before_a_recovery_among_those_since() {
    fails(SURVIVOR, "one-history-for-all", MOMENT_IS_BACK);
}

#[test]
fn a_full_backup_that_went_before_its_moments() {
    breaks(MOMENT, "one-backup-for-all", PROMISE);
}

#[test]
fn a_second_way_back_that_takes_revisions_back() {
    let good = run(TWICE, None);
    assert_eq!(good["verdict"], "pass", "{good}");
    breaks(TWICE, "same-distance-again", "revisions go on after a restore");
}

//! End-to-end tests of checks that no planted bug states as its own.

use crate::program::Folder;

const TWO_DRILLS: &str = r#"
cluster demo: size 1, version 3.6.17, volumes deleted with it

step "proven twice"
  create the cluster
  expect 1 member within 60s
  schedule backups and drills every 2m
  expect a drill passes within 5m
  expect a drill passes within 3m
"#;

#[test]
fn each_drill_expectation_needs_a_new_drill() {
    let hasty = TWO_DRILLS.replace("within 3m", "within 30s");
    let folder = Folder::with(&[("a.scenario", TWO_DRILLS), ("hasty.scenario", &hasty)]);
    folder.run("run a.scenario").expect(0, &[]);
    folder.run("run hasty.scenario").expect(2, &["`expect a drill passes within 30s`"]);
    let output = folder.run("run a.scenario --planted no-word-of-backups");
    output.expect(2, &["`expect a drill passes within 5m`"]);
}

#[test]
fn detects_deleted_base_backup_of_a_restore_target() {
    let output =
        Folder::with(&[]).run("run moment-beside-a-partition --planted one-backup-for-all");
    output.expect(1, &["a backup matches its metadata"]);
}

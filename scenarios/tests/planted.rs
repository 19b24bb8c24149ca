//! A planted bug fails the check that it states, in the step that it states.
//!
//! These tests check ten bugs. The nightly job runs them all, with `scenarios planted --seeds 0`.

use crate::program::Folder;

fn verify(bugs: &str) {
    Folder::with(&[]).run(&format!("planted --seeds 0 {bugs}")).expect(0, &["5 of 5 found"]);
}

#[test]
fn bugs_in_managing_members_are_caught_as_stated() {
    verify(
        "voter-instead-of-learner pod-goes-first claim-of-a-member adopts-anything heeds-no-pause",
    );
}

#[test]
fn bugs_in_backups_and_restores_are_caught_as_stated() {
    verify(
        "backed-up-too-late restored-for-ever complete-when-it-begins notes-down-first half-a-revision",
    );
}

#[test]
fn pod_goes_first_does_not_break_a_scale_up() {
    Folder::with(&[]).run("run three-grow-to-five --planted pod-goes-first").expect(0, &["PASS"]);
}

#[test]
fn a_liveness_report_says_why_the_stuck_member_exits() {
    let output = Folder::with(&[]).run("run walk-1-3-5-3-1 --planted wrong-peer-url");
    output.expect(2, &["member: demo-1 last exited with code 1", "error validating peerURLs"]);
}

//! Every planted bug fails the check that it states, in the step that it states.

use crate::program::Folder;

fn verify(shard: &str) {
    let output = Folder::with(&[]).run(&format!("planted --seeds 0 --shard {shard}"));
    output.expect(0, &["caught by"]);
}

#[test]
fn the_first_half_is_caught_as_stated() {
    verify("1/2");
}

#[test]
fn the_second_half_is_caught_as_stated() {
    verify("2/2");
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

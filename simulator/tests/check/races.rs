//! Runs without a fault may differ in a choice, but not in whether the controller has done its work.

use super::{Language::Python, Outcome, check, check_fault};

/// These faults restart no process, and each trial runs step 1 without a fault.
const LATE_FAULTS: &str = "step 2: 500";
const RACE: &str = "Finding 1: a race makes runs without a fault differ in";

/// Checks a controller that has the bug `rare` in one of `period` runs, and otherwise `usual`.
fn check_race(period: usize, [usual, rare]: [&str; 2], fault: &str) -> Option<Outcome> {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let bug = format!("race:{period}:{}/calls:{usual}:{rare}", folder.path().display());
    check_fault(Python, &bug, fault, &[])
}

fn assert_race(period: usize, bugs: [&str; 2], fault: &str, shows: &str) {
    let Some(outcome) = check_race(period, bugs, fault) else { return };
    outcome.assert(1, &[RACE, "fault: none", shows]);
}

#[test]
fn an_edit_that_some_reference_runs_miss_is_a_finding() {
    assert_race(3, ["", "misses-edit"], "none", "/data/title: \"Blog\"");
}

#[test]
fn a_race_that_the_reference_runs_do_not_show_is_a_finding() {
    let Some(outcome) = check_race(7, ["", "extra-pod"], LATE_FAULTS) else { return };
    outcome.assert(1, &[RACE, "fault: none", "+   count: 3"]);
    let counts = outcome.text.split_once("seen in: ").unwrap().1.split(' ').step_by(2);
    let counts: Vec<usize> = counts.take(2).map(|it| it.parse().unwrap()).collect();
    assert!(counts[0] < counts[1], "{}", outcome.text);
}

#[test]
fn a_race_that_skips_the_write_of_a_fault_is_no_pass() {
    let fault = "step 2: 500 for patch configmaps";
    assert_race(4, ["", "misses-edit"], fault, "+   /data/title: \"Blog\"");
}

#[test]
fn a_password_that_only_some_runs_replace_is_a_finding() {
    assert_race(3, ["", "rotates-password"], "none", "<a new random value>");
}

#[test]
fn a_readiness_that_depends_on_the_run_is_a_finding() {
    assert_race(3, ["ready", "unready"], "none", "/status/site/ready: false");
}

#[test]
fn a_command_that_some_runs_skip_is_a_finding() {
    assert_race(3, ["two-users", "one-user"], "none", "exec blog-*****: grant bob <varies>");
}

#[test]
fn a_choice_between_two_values_passes() {
    let Some(outcome) = check_race(7, ["east", "west"], LATE_FAULTS) else { return };
    outcome.assert(0, &["Website default/blog /status/zone"]);
}

#[test]
fn a_value_that_only_has_another_place_passes() {
    for bugs in [["a-leads", "b-leads"], ["random-ids"; 2], ["one-node", "two-nodes"]] {
        let Some(outcome) = check_race(3, bugs, "none") else { return };
        outcome.assert(0, &["Website default/blog /status/"]);
    }
}

#[test]
fn a_timer_that_only_the_longer_runs_reach_is_no_race() {
    let options = ["--quiet-period", "1m", "--fault", "step 2: 500 for patch configmaps"];
    let Some(outcome) = check(Python, "ages", &options) else { return };
    outcome.assert(0, &["Website default/blog /status/old"]);
}

//! The correct controllers pass, and each planted bug is found with the right kind of finding.

use serde_json::Value;

use super::{
    Language::{self, Go, Python},
    Outcome, check, check_fault,
};

fn search(language: Language, bug: &str, fault: &str) -> Option<Outcome> {
    match std::env::var_os("ALL_FAULTS") {
        Some(_) => check(language, bug, &["--json"]),
        None => check_fault(language, bug, fault, &["--json"]),
    }
}

/// Asserts a finding of `kind` for `fault`, whose difference mentions `shows`.
fn assert_found(language: Language, bug: &str, fault: &str, (kind, shows): (&str, &str)) {
    let Some(outcome) = search(language, bug, fault) else { return };
    outcome.assert(1, &[]);
    let is_expected = |it: &Value| {
        let faults = format!("{} {}", it["fault"].as_str().unwrap_or("none"), it["other_faults"]);
        it["kind"] == kind && faults.contains(fault) && it["difference"].to_string().contains(shows)
    };
    assert!(
        outcome.json()["findings"].as_array().unwrap().iter().any(is_expected),
        "{}",
        outcome.text
    );
}

#[test]
fn the_correct_go_controller_passes_every_fault_with_its_webhook() {
    let Some(outcome) = check(Go, "", &["--install", "webhook.yaml", "--json"]) else { return };
    outcome.assert(0, &[]);
    let report = outcome.json();
    assert!(report["faults_injected"].as_u64().unwrap() > 60, "{report}");
    assert_eq!(report["missed_faults"], serde_json::json!([]));
}

#[test]
fn the_correct_python_controller_passes_although_its_password_is_random() {
    let Some(outcome) = search(Python, "", "step 2") else { return };
    outcome.assert(0, &[]);
    assert_eq!(
        outcome.json()["varying_fields"],
        serde_json::json!(["Secret default/blog /data/password"])
    );
}

#[test]
fn a_crash_shows_work_that_is_marked_done_too_early() {
    let fault = "step 2: crash before patch configmaps";
    assert_found(Python, "done-too-early", fault, ("state", "/data/title"));
}

#[test]
fn a_lost_reply_shows_a_count_that_is_kept_in_the_status() {
    assert_found(Python, "counts-in-status", "lost reply to create pods #1", ("state", "count: 3"));
}

#[test]
fn a_crash_shows_a_command_that_is_never_run() {
    let fault = "step 2: crash before create pods/exec";
    assert_found(Python, "exec-after-status", fault, ("exec", "- exec blog-*****: load-News"));
}

#[test]
fn a_restart_shows_a_password_that_is_generated_again() {
    assert_found(Python, "new-password", "step 2: restart before", ("state", "a new random value"));
}

#[test]
fn a_server_error_shows_an_uncaught_exception() {
    assert_found(Python, "uncaught-error", "500 for create secrets", ("panic", "ApiError: POST"));
}

#[test]
fn an_object_without_an_owner_is_left_behind() {
    assert_found(Python, "no-owner", "none", ("left-behind", "ConfigMap default/blog"));
}

#[test]
fn a_counter_in_the_status_never_settles() {
    let Some(outcome) = check_fault(Python, "never-settles", "none", &[]) else { return };
    outcome.assert(1, &["the controller never settles", "patch websites/status default/blog"]);
}

#[test]
fn a_timestamp_that_is_written_without_a_pause_is_a_loop() {
    assert_found(Python, "write-loop", "none", ("write-loop", "patch websites/status"));
}

#[test]
fn a_crash_shows_a_finalizer_that_is_removed_too_early() {
    let fault = "step 3: crash after patch websites";
    assert_found(Go, "finalizer-first", fault, ("state", "+ ConfigMap default/blog"));
}

#[test]
fn a_conflict_shows_a_panic() {
    assert_found(Go, "panics", "step 1: 409 for patch websites", ("panic", "Conflict"));
}

#[test]
fn a_server_error_shows_a_missing_retry() {
    assert_found(Go, "no-retry", "step 2: 500 for patch configmaps", ("state", "/data/title"));
}

#[test]
fn a_lagging_watch_shows_pods_that_are_counted_in_the_cache() {
    let fault = "step 1: lagging watch after create pods";
    assert_found(Go, "counts-cached-pods", fault, ("recreation", "Pod default/blog-*****"));
}

#[test]
fn an_expired_watch_shows_a_controller_that_ignores_lists() {
    assert_found(
        Go,
        "ignores-lists",
        "step 2: expired watch of websites",
        ("state", "/data/title"),
    );
}

#[test]
fn an_edit_during_downtime_shows_a_cleanup_that_relies_on_memory() {
    let fault = "step 3: edit while the controller is down";
    assert_found(Go, "cleanup-from-memory", fault, ("state", "+ ConfigMap default/blog"));
}

#[test]
fn a_stale_cache_shows_a_deletion_by_name() {
    let fault = "step 4: restart onto a stale cache, from before the first write";
    assert_found(Go, "trusts-cache", fault, ("recreation", "ConfigMap default/blog"));
}

#[test]
fn a_random_name_hides_no_other_object() {
    let fault = "step 2: crash before patch configmaps";
    assert_found(Python, "random-name", fault, ("state", "/data/title"));
}

#[test]
fn the_next_step_shows_a_controller_that_an_error_has_stopped() {
    let fault = "step 1: lost reply to patch websites/status default/blog #3";
    assert_found(Python, "stops-after-error", fault, ("state", "/data/title"));
}

#[test]
fn a_stale_cache_shows_a_controller_that_returns_to_the_previous_spec() {
    let fault = "step 2: restart onto a stale cache of websites, from before the edit";
    assert_found(Go, "trusts-cache", fault, ("recreation", "Pod default/blog-*****"));
}

#[test]
fn a_field_that_is_random_in_one_step_is_compared_in_the_next() {
    let fault = "step 2: crash before patch configmaps";
    assert_found(Python, "random-at-first", fault, ("state", "/data/title: \\\"News"));
}

#[test]
fn the_rest_of_a_text_with_a_random_word_is_compared() {
    let fault = "step 2: crash before patch configmaps";
    assert_found(Python, "random-word", fault, ("state", "/data/title: <varies> News"));
}

#[test]
fn a_random_argument_hides_no_missing_command() {
    let fault = "step 2: crash before create pods/exec";
    assert_found(Python, "random-command", fault, ("exec", "- exec blog-*****: load-News "));
}

#[test]
fn a_command_with_a_random_argument_hides_no_similar_one() {
    let fault = "step 2: crash after patch websites/status";
    assert_found(Python, "two-users", fault, ("exec", "- exec blog-*****: grant bob <varies>"));
    assert_found(Python, "random-users", fault, ("exec", "count: 1"));
}

#[test]
fn a_random_argument_does_not_keep_an_extra_command_from_being_confirmed() {
    let fault = "step 2: 500 for patch configmaps";
    assert_found(Python, "resets", fault, ("exec", "+ exec blog-*****: reset "));
    let Some(outcome) = check_fault(Python, "resets", fault, &["--ignore", "exec:reset"]) else {
        return;
    };
    outcome.assert(0, &[]);
}

#[test]
fn an_object_with_a_random_name_is_left_behind() {
    assert_found(Python, "random-leftover", "none", ("left-behind", "ConfigMap default/"));
}

#[test]
fn a_heartbeat_that_is_more_frequent_than_the_quiet_period_settles() {
    let Some(outcome) = check_fault(Python, "heartbeat", "step 2: 500", &[]) else { return };
    outcome.assert(0, &[]);
}

#[test]
fn a_variable_must_stay_before_the_one_that_refers_to_it() {
    let fault = "step 1: 500 for create secrets";
    assert_found(Python, "reorders-variables", fault, ("state", "referencesToLaterVariables"));
}

#[test]
fn a_removal_counts_in_an_object_that_only_kubernetes_manages() {
    let fault = "step 1: 500 for create secrets";
    assert_found(Python, "removes-label", fault, ("state", "/metadata/labels/tier"));
}

#[test]
fn a_timer_that_a_fault_has_started_gets_the_whole_quiet_period() {
    let options = ["--quiet-period", "2m", "--fault", "step 2: 500 for patch configmaps"];
    let Some(outcome) = check(Python, "late-rollback", &options) else { return };
    outcome.assert(1, &["the deletion and recreation of Secret default/blog"]);
}

/// Checks a controller that stops after one in `period` errors.
fn check_rare_bug(period: usize) -> Option<Outcome> {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let bug = format!("rare:{period}:{}/calls", folder.path().display());
    check_fault(Python, &bug, "step 2: 500 for patch configmaps", &[])
}

#[test]
fn a_bug_that_needs_a_race_is_repeated_until_it_is_confirmed() {
    let Some(outcome) = check_rare_bug(4) else { return };
    outcome.assert(1, &["Finding 1: the settled state differs", "seen in: 3 of 10 trials"]);
}

#[test]
fn an_alarm_that_never_recurs_is_no_pass() {
    let Some(outcome) = check_rare_bug(1000) else { return };
    let says =
        ["Unconfirmed alarm 1: ", "seen in: 1 of 13 trials", "/data/title", "UNDECIDED  a trial"];
    outcome.assert(5, &says);
}

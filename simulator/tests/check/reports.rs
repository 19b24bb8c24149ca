//! The verdicts other than a finding, the options, and the formats of the report.

use std::{fs, net::UdpSocket};

use serde_json::json;

use super::{
    Language::{Go, Python},
    check, check_fault, run_simulator,
};

const ONE_FAULT: &str = "step 1: crash after create configmaps";

#[test]
fn a_controller_that_does_nothing_is_undecided() {
    let Some(outcome) = check_fault(Python, "idle", "crash", &[]) else { return };
    outcome.assert(5, &["UNDECIDED  the controller changed no object", "started in system"]);
}

#[test]
fn a_denied_request_is_named_and_is_no_pass() {
    let Some(outcome) = check_fault(Python, "reads-nodes", "crash", &[]) else { return };
    outcome.assert(
        5,
        &[
            "UNDECIDED  RBAC denied",
            "\"system:serviceaccount:system:websites\" cannot list resource \"nodes\"",
        ],
    );
}

#[test]
fn a_program_that_exits_at_once_is_undecided() {
    let arguments = [
        "check",
        "--install",
        "install.yaml",
        "--steps",
        "steps",
        "--",
        "sh",
        "-c",
        "echo no; exit 3",
    ];
    let Some(outcome) = run_simulator(&arguments) else { return };
    outcome.assert(5, &["does not start: it ended with exit status: 3", "  no\n"]);
}

#[test]
fn each_failed_connection_is_named_and_those_of_the_start_allow_a_pass() {
    let Some(outcome) = check_fault(Python, "dials", ONE_FAULT, &["--json"]) else { return };
    outcome.assert(0, &[]);
    let mut expected = vec![
        "10.244.9.9:6379",
        "127.0.0.1:9000",
        "[2001:db8::1]:443",
        "database.test",
        "udp:10.244.9.9:7946",
        "udp:127.0.0.1:8125",
        "udp:[2001:db8::2]:123",
        "unix:/run/agent.dgram",
        "unix:/run/agent.sock",
        "unix:/run/notify",
        "unix:@agent",
        "unix:closed.sock",
    ];
    let has_ipv6 = UdpSocket::bind("[::1]:0").is_ok();
    expected.retain(|it| has_ipv6 || !it.contains('['));
    assert_eq!(outcome.json()["failed_connections"], json!(expected));
}

#[test]
fn a_connection_that_a_step_needs_is_no_pass_unless_it_is_ignored() {
    let Some(outcome) = check_fault(Python, "needs-database", ONE_FAULT, &[]) else { return };
    outcome.assert(5, &["UNDECIDED  the controller could not connect to database.test"]);
    let options = ["--ignore-connection", "database.test"];
    check_fault(Python, "needs-database", ONE_FAULT, &options)
        .unwrap()
        .assert(0, &["  database.test"]);
}

#[test]
fn a_sidecar_that_does_not_run_is_no_pass() {
    let Some(outcome) = check_fault(Python, "needs-sidecar", ONE_FAULT, &[]) else { return };
    outcome.assert(5, &["UNDECIDED  the controller could not connect to pod-ip:9000"]);
}

#[test]
fn a_unix_socket_that_a_step_needs_is_no_pass_unless_it_is_ignored() {
    let bug = "needs-agent";
    let Some(outcome) = check_fault(Python, bug, "none", &[]) else { return };
    outcome.assert(5, &["UNDECIDED  the controller could not connect to unix:/run/agent.sock,"]);
    let options = ["--ignore-connection", "unix:"];
    check_fault(Python, bug, "none", &options).unwrap().assert(0, &["Not watched"]);
}

#[test]
fn a_filter_that_matches_no_fault_is_no_pass() {
    let Some(outcome) = check_fault(Go, "", "flood", &[]) else { return };
    outcome.assert(5, &["no fault matches --fault"]);
}

#[test]
fn an_invariant_is_checked_while_a_watch_is_held() {
    let fault = "step 1: expired watch of pods";
    let options = [
        "--ignore",
        "Pod",
        "--invariant",
        "pods.filter(p, p.metadata.namespace == 'default').size() <= 2",
    ];
    let Some(ignored) = check_fault(Go, "counts-cached-pods", fault, &options[..2]) else { return };
    ignored.assert(0, &[]);
    let Some(outcome) = check_fault(Go, "counts-cached-pods", fault, &options) else { return };
    outcome.assert(1, &["an invariant is violated", fault]);
}

#[test]
fn all_reports_show_the_finding_and_its_command_repeats_it() {
    let folder = tempfile::tempdir().unwrap();
    let [junit, html] =
        ["r.xml", "new/r.html"].map(|it| folder.path().join(it).display().to_string());
    let options = ["--json", "--junit", &junit, "--html", &html, "--jobs", "2"];
    let Some(outcome) = check_fault(Go, "no-retry", "step 2: 500", &options) else { return };
    outcome.assert(1, &[]);
    let finding = &outcome.json()["findings"][0];
    assert!(finding["log"].to_string().contains("Internal Server Error"), "{finding}");
    assert!(finding["requests"].to_string().contains("--- step 2: 500 for"), "{finding}");
    let summary = finding["summary"].as_str().unwrap();
    for (path, mark) in [(junit, "<failure message=\""), (html, "<h2>Finding 1: ")] {
        assert!(fs::read_to_string(path).unwrap().contains(&format!("{mark}{summary}")));
    }
    let command = shlex::split(finding["reproduce"].as_str().unwrap()).unwrap();
    let arguments: Vec<&str> = command[1..].iter().map(String::as_str).collect();
    run_simulator(&arguments).unwrap().assert(1, &[summary, "FAIL  1 finding"]);
}

#[test]
fn real_time_finds_the_same_bug_and_says_so() {
    let options =
        ["--real-time", "--quiet-period", "1s", "--fault", "step 3: crash after patch websites"];
    let Some(outcome) = check(Go, "finalizer-first", &options) else { return };
    outcome
        .assert(1, &["clock: real time, because --real-time is set", "+ ConfigMap default/blog"]);
}

#[test]
fn a_controller_with_a_timer_of_the_kernel_runs_in_real_time() {
    let options = ["--quiet-period", "1s", "--fault", "none"];
    let Some(outcome) = check(Python, "uses-timerfd", &options) else { return };
    assert!(
        outcome.text.contains("real time, because the controller uses timerfd"),
        "{}",
        outcome.text
    );
}

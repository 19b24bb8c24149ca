//! Short `scenarios run` tests in the simulated world, which check that faults and CLI options behave as documented.

use std::{collections::BTreeSet, fs, process::Command};

use chaos::history::linearizable::SearchBudget;
use scenarios::{report::Verdict, scenario::parse, sim, worlds::RunRequest};
use serde_json::Value;

/// Runs a scenario that creates three members and then executes `lines`. Returns the JSON report of each run.
fn run_steps(lines: &str, options: &[&str]) -> Vec<Value> {
    let text = format!(
        "cluster demo: size 3, version 3.5.21\ntraffic: 4 puts and 0 reads per second over 4 keys\n\
         step \"a\"\ncreate the cluster\nexpect 3 members\nstep \"b\"\n{lines}\n"
    );
    run_scenario_text(&text, options)
}

fn run_scenario_text(text: &str, options: &[&str]) -> Vec<Value> {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(file.path(), text).expect("written");
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    let output = command.args(["run", "--json"]).arg(file.path()).args(options).output();
    let output = output.expect("the program starts");
    let document: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    document["runs"].as_array().expect("runs").clone()
}

fn run_steps_strict(lines: &str) -> Value {
    run_steps(lines, &["--strict"]).remove(0)
}

#[test]
fn diverged_member_data_is_detected() {
    let same = "expect all members have the same data";
    let run = run_steps_strict(&format!(
        "wait 2s\n{same}\nstep \"c\"\nflip a bit in the database of member 1\n{same}"
    ));
    assert_eq!(run["verdict"], "safety", "{run}");
    assert!(run["steps"][2]["failed"].to_string().contains("the hashes are demo-0 "), "{run}");
}

#[test]
fn no_pod_is_created_while_writes_are_rejected() {
    for who in ["a webhook", "the API server"] {
        let run = run_steps_strict(&format!(
            "let {who} refuse writes for 11s\ndelete the pod of member 2\nwait 10s\nstep \"c\"\nexpect 3 members"
        ));
        let meanwhile = run["steps"][1]["timeline"].to_string();
        assert!(meanwhile.contains("demo-2 is gone") && !meanwhile.contains("is created"), "{run}");
        assert_eq!(run["verdict"], "pass", "{run}");
    }
}

#[test]
fn a_link_is_cut_both_ways_and_nothing_else() {
    let trace = tempfile::NamedTempFile::new().expect("a file");
    let lines = "cut the link between demo-0 and demo-2 for 1s\nwait 2s";
    run_steps(lines, &["--trace", &trace.path().to_string_lossy()]);
    let trace = fs::read_to_string(trace.path()).expect("a trace");
    let cuts: Vec<_> = trace.lines().filter(|line| line.contains(" partitioned: ")).collect();
    assert_eq!(cuts.len(), 2, "{cuts:?}");
    assert!(cuts.iter().all(|it| it.contains("demo-0") && it.contains("demo-2")), "{cuts:?}");
}

#[test]
fn api_server_delay_matches_the_fault() {
    let verdict = |delay| {
        let lines = format!(
            "slow down the API server by {delay} for 1m\nscale to 4\nexpect 4 members within 20s"
        );
        run_steps_strict(&lines)["verdict"].clone()
    };
    assert_eq!([verdict("10ms"), verdict("15s")], ["pass", "liveness"]);
}

#[test]
fn traffic_multiplier_lasts_for_the_given_duration() {
    let run = run_steps_strict("multiply the traffic by 10 for 5s\nwait 15s");
    let writes = run["traffic"]["acknowledged"].as_u64().expect("a count");
    assert!((180..300).contains(&writes), "40 a second for 5 s and 4 for 10 s, not {writes}");
}

#[test]
fn fault_without_a_target_fails_a_strict_run() {
    let run = run_steps_strict("in 1s: kill a learner\nwait 2s");
    assert_eq!(
        run["reason"],
        "the fault `kill a learner` found no target when it was due. No check failed. To accept such \
         a run, use `scenarios run --allow-untested`"
    );
}

#[test]
fn jobs_and_timeout_do_not_change_traces_or_their_order() {
    let hashes = |options: &[&str]| {
        let runs = run_steps("kill the leader\nwait 3s", options).into_iter();
        runs.map(|run| run["trace_hash"].as_str().expect("a hash").to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(hashes(&["--seeds=3", "--jobs=3", "--timeout=1h"]), hashes(&["--seeds=3"]));
}

#[test]
fn a_run_that_takes_too_long_is_a_crash_and_the_next_one_begins() {
    let runs = run_steps("wait 24h", &["--seeds=2", "--timeout=1ms"]);
    assert_eq!([&runs[0]["verdict"], &runs[1]["verdict"]], ["crash"; 2]);
    assert!(runs[1]["reason"].to_string().contains("did not finish within 1ms"));
}

/// The start of a scenario that creates a one-member cluster with client traffic.
const SINGLE_MEMBER_SCENARIO: &str = "cluster demo: size 1, version 3.5.21\n\
    traffic: 6 puts and 2 reads per second over 4 keys\nstep \"a\"\ncreate the cluster\n";

#[test]
fn a_run_without_an_acknowledged_write_is_one_long_stall_and_fails_strict() {
    let text = format!("{SINGLE_MEMBER_SCENARIO}use an image that nobody has\nwait 5s\n");
    let lenient = run_scenario_text(&text, &["--allow-untested"]).remove(0);
    assert_eq!(
        (&lenient["verdict"], &lenient["traffic"]["acknowledged"]),
        (&"pass".into(), &0.into())
    );
    assert!(lenient["traffic"]["longest_stall_ms"].as_u64() >= Some(5_000), "{lenient}");
    let strict = run_scenario_text(&text, &[]).remove(0);
    assert_eq!(strict["verdict"], "undecided", "{strict}");
    assert!(strict["reason"].to_string().contains("no write was acknowledged"), "{strict}");
}

#[test]
fn the_exported_histories_have_every_run_and_every_kind_of_operation() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let options = ["--seeds=2", "--history", &file.path().to_string_lossy()];
    let runs = run_scenario_text(
        &format!("{SINGLE_MEMBER_SCENARIO}expect 1 member\nwait 15s\n"),
        &options,
    );
    assert!(runs.iter().all(|run| run["verdict"] == "pass"), "{runs:?}");
    let text = fs::read_to_string(file.path()).expect("an export");
    let lines: Vec<Value> =
        text.lines().map(|it| serde_json::from_str(it).expect("JSON")).collect();
    let seeds: Vec<_> = lines.iter().filter_map(|line| line["seed"].as_u64()).collect();
    assert_eq!(seeds, [1, 2]);
    let succeeded = lines.iter().filter(|line| line["outcome"] == "ok");
    let kinds: BTreeSet<_> = succeeded.filter_map(|line| line["op"].as_str()).collect();
    let all = ["compare_and_swap", "delete", "get", "grant", "put", "revoke", "swap"];
    assert_eq!(kinds, all.into());
    assert!(lines.iter().any(|line| line["op"] == "swap" && line["lease"].is_i64()));
    let overlap = |pair: &[Value]| {
        pair[0]["key"] == pair[1]["key"]
            && pair.iter().all(|line| line["value"].is_string())
            && pair[1]["call_ns"].as_u64() < pair[0]["return_ns"].as_u64()
    };
    assert!(lines.windows(2).any(overlap), "two clients write one key at the same time");
}

#[test]
fn a_run_whose_check_runs_out_of_budget_is_undecided() {
    simulator::determinism::prepare_process().expect("no hash keys were generated before");
    let text = format!(
        "{SINGLE_MEMBER_SCENARIO}expect 1 member\nwait 2s\nfinally\nexpect no invariant was violated\n"
    );
    let request = RunRequest::new(parse(&text).expect("a scenario"), 1);
    let request = RunRequest { check_budget: SearchBudget { steps_per_operation: 0 }, ..request };
    let outcome = sim::run(&request, &mut drop).expect("the simulation starts").outcome;
    assert_eq!((outcome.verdict, outcome.violations), (Verdict::Undecided, vec![]));
    assert!(outcome.reason.is_some_and(|it| it.starts_with("could not decide")));
}

#[test]
fn a_closed_standard_error_causes_no_panic() {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(["run", "nonesuch"]).stderr(std::io::pipe().expect("a pipe").1);
    assert_eq!(command.status().expect("it starts").code(), Some(141));
}

//! Short runs of the program in the simulated world: a fault does what its sentence says, and so does an option.

use std::{fs, process::Command};

use serde_json::Value;

/// The runs of a story that goes on like this once three members are there.
fn runs(lines: &str, options: &[&str]) -> Vec<Value> {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let text = format!(
        "cluster demo: size 3, version 3.5.21\ntraffic: 4 puts and 0 reads per second over 4 keys\n\
         step \"a\"\ncreate the cluster\nexpect 3 members\nstep \"b\"\n{lines}\n"
    );
    fs::write(file.path(), text).expect("written");
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    let output = command.args(["run", "--json"]).arg(file.path()).args(options).output();
    let output = output.expect("the program starts");
    let document: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    document["runs"].as_array().expect("runs").clone()
}

fn run(lines: &str) -> Value {
    runs(lines, &["--strict"]).remove(0)
}

#[test]
fn a_member_with_other_data_is_found() {
    let same = "expect all members have the same data";
    let run = run(&format!(
        "wait 2s\n{same}\nstep \"c\"\nflip a bit in the database of member 1\n{same}"
    ));
    assert_eq!(run["verdict"], "safety", "{run}");
    assert!(run["steps"][2]["failed"].to_string().contains("the hashes are demo-0 "), "{run}");
}

#[test]
fn no_pod_is_made_while_writes_are_refused() {
    for who in ["a webhook", "the API server"] {
        let run = run(&format!(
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
    runs(lines, &["--trace", &trace.path().to_string_lossy()]);
    let trace = fs::read_to_string(trace.path()).expect("a trace");
    let cuts: Vec<_> = trace.lines().filter(|line| line.contains(" cut: ")).collect();
    assert_eq!(cuts.len(), 2, "{cuts:?}");
    assert!(cuts.iter().all(|it| it.contains("demo-0") && it.contains("demo-2")), "{cuts:?}");
}

#[test]
fn a_new_pod_does_not_mend_a_link() {
    let run =
        run("cut the link between demo-0 and demo-2 for 1m\ndelete the pod of member 2\nwait 9s\n\
         heal everything\nexpect 3 members");
    assert!(run["steps"][1]["timeline"].to_string().contains("goes on with the new pod"), "{run}");
    assert_eq!(run["verdict"], "pass", "{run}");
}

#[test]
fn an_api_server_is_as_slow_as_was_said() {
    let verdict = |delay| {
        let lines = format!(
            "slow down the API server by {delay} for 1m\nscale to 4\nexpect 4 members within 20s"
        );
        run(&lines)["verdict"].clone()
    };
    assert_eq!([verdict("10ms"), verdict("15s")], ["pass", "liveness"]);
}

#[test]
fn clients_do_more_for_as_long_as_was_said() {
    let run = run("multiply the traffic by 10 for 5s\nwait 15s");
    let writes = run["traffic"]["acknowledged"].as_u64().expect("a count");
    assert!((180..300).contains(&writes), "40 a second for 5 s and 4 for 10 s, not {writes}");
}

#[test]
fn a_fault_that_hit_nobody_has_tested_nothing() {
    let run = run("in 1s: kill a learner\nwait 2s");
    assert_eq!(run["reason"], "found nobody to hit when it was due: `kill a learner`");
}

#[test]
fn jobs_and_a_timeout_change_no_run_and_not_their_order() {
    let hashes = |options: &[&str]| {
        let runs = runs("kill the leader\nwait 3s", options).into_iter();
        runs.map(|run| run["trace_hash"].as_str().expect("a hash").to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(hashes(&["--seeds=3", "--jobs=3", "--timeout=1h"]), hashes(&["--seeds=3"]));
}

#[test]
fn a_run_that_takes_too_long_is_a_crash_and_the_next_one_begins() {
    let runs = runs("wait 24h", &["--seeds=2", "--timeout=1ms"]);
    assert_eq!([&runs[0]["verdict"], &runs[1]["verdict"]], ["crash"; 2]);
    assert!(runs[1]["reason"].to_string().contains("did not end within 1ms"));
}

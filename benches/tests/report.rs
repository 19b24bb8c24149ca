//! The report as people run it, with small numbers: timings are not judged here.

use std::process::Command;

use benches::idle::IdleBenchmarkMeasurements;
use scenarios::scenario::parse;

#[test]
fn clusters_that_idle_cost_the_api_server_nothing() {
    let output = Command::new(env!("CARGO_BIN_EXE_report"))
        .args(["idle", "--clusters", "3", "--members", "1"])
        .args(["--minutes", "2", "--changes", "4"])
        .output()
        .expect("it starts");
    let told = String::from_utf8_lossy(&output.stderr);
    let took: IdleBenchmarkMeasurements =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{told}"));
    assert_eq!(took.writes, 0, "{took:?}");
    assert!(took.etcd_calls > 0, "it looks at them: {took:?}");
    assert_eq!(took.answers_ms.len(), 4, "{took:?}");
}

#[test]
fn the_walk_beside_the_script_is_a_scenario() {
    let walk = parse(include_str!("../by-hand/walk.scenario"));
    assert_eq!(walk.map(|walk| walk.steps.len()), Ok(5));
}

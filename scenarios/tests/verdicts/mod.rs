//! PASS means that the scenario was tested. The cases are in the YAML files beside this one.

use std::{collections::BTreeSet, fs, path::Path};

use chaos::faults::Fault;
use scenarios::scenario::{Action, Instruction, parse};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use crate::program::Folder;

/// A cluster that is up, and the lines that follow.
#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Case {
    size: Option<u32>,
    /// Replaces `version 3.6.17` in the `cluster` line.
    cluster: Option<String>,
    header: String,
    /// Comes before the lines under test.
    given: String,
    lines: String,
    options: String,
    verdict: String,
    /// A part of the reason or of the timeline.
    says: String,
    /// The sentence pattern of the expectation that fails.
    sentence: String,
    fault: String,
    /// A fault with a shared effect that ends first. By default, the same fault with a short duration.
    overlapping: Option<String>,
    /// Restarts the fault's target.
    restart: String,
    /// The verdict without the fault. By default, a pass.
    control: Option<String>,
}

fn read_cases<T: DeserializeOwned>(file: &str) -> T {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/verdicts").join(file);
    serde_saphyr::from_str(&fs::read_to_string(path).expect("a file")).expect("valid cases")
}

impl Case {
    fn text(&self, lines: &str) -> String {
        let Self { header, given, .. } = self;
        let size = self.size.unwrap_or(1);
        let cluster = self.cluster.as_deref().unwrap_or("version 3.6.17");
        let traffic = "traffic: 2 puts and 1 reads per second over 2 keys";
        let traffic = if header.contains("traffic:") { "" } else { traffic };
        let text = format!(
            "cluster demo: size {size}, {cluster};{traffic};{header};step \"create\";create the \
             cluster;expect {size} members;wait 2s;{given};step \"test\";{lines}"
        );
        text.replace(';', "\n")
    }

    fn run(&self, lines: &str) -> Value {
        let folder = Folder::with(&[("a.scenario", &self.text(lines))]);
        let output = folder.run(format!("run --json a.scenario {}", self.options).trim_end());
        assert_ne!(output.code, Some(64), "{}", output.text);
        output.json()["runs"][0].clone()
    }

    /// Returns the lines of a fault's case, with `fault` or as the control without it.
    fn lines_with(&self, fault: &str) -> String {
        let short = self.fault.strip_suffix("10m").map(|it| format!("{it}1s"));
        let short = self.overlapping.clone().or(short).filter(|it| !it.is_empty());
        let short = short.map(|it| format!("{it};wait 8s")).unwrap_or_default();
        format!("{fault};{short};{};wait 1ms;step \"probe\";{}", self.restart, self.lines)
    }
}

fn describe(run: &Value) -> String {
    format!("{} ({})", run["verdict"], run["reason"])
}

fn check_verdicts(file: &str) {
    let wrong = read_cases::<Vec<Case>>(file).into_iter().filter_map(|case| {
        let run = case.run(&case.lines);
        let is_right = run["verdict"] == case.verdict && run.to_string().contains(&case.says);
        (!is_right).then(|| format!("{}: {}", case.lines, describe(&run)))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_run_that_did_not_test_its_lines_is_not_a_pass() {
    check_verdicts("untested.yaml");
}

#[test]
fn the_simulated_user_takes_the_needed_steps_and_no_others() {
    check_verdicts("advice.yaml");
}

#[test]
fn every_fault_changes_a_verdict_after_a_restart_and_an_overlapping_fault() {
    let wrong = read_cases::<Vec<Case>>("faults.yaml").into_iter().filter_map(|case| {
        let [with, control] = [&*case.fault, ""].map(|it| case.run(&case.lines_with(it)));
        let verdict = if case.verdict.is_empty() { "liveness" } else { &case.verdict };
        let is_right = with["verdict"] == verdict
            && control["verdict"] == case.control.as_deref().unwrap_or("pass");
        let (with, control) = (describe(&with), describe(&control));
        (!is_right).then(|| format!("{}: {with}, and without it {control}", case.fault))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_fault_has_a_case() {
    let tested = read_cases::<Vec<Case>>("faults.yaml").into_iter().map(|case| {
        let scenario = parse(&case.text(&case.fault)).expect("a scenario");
        match scenario.steps.last().and_then(|it| it.instructions.first()) {
            Some(Instruction::Do(Action::InjectFault(it))) => it.fault.definition().syntax,
            _ => panic!("`{}` is not a fault", case.fault),
        }
    });
    let all = Fault::one_of_each_kind().into_iter().map(|it| it.definition().syntax);
    assert_eq!(tested.collect::<BTreeSet<_>>(), all.collect());
}

#[test]
fn every_expectation_can_fail() {
    let cases: Vec<Case> = read_cases("expectations.yaml");
    let wrong = cases.iter().filter_map(|case| {
        let run = case.run(&case.lines);
        let failed = run["steps"].as_array().and_then(|it| it.last()?["failed"].as_str());
        let words = case.lines.rsplit(';').next().unwrap_or_default().split(' ');
        let start = words.take(2).collect::<Vec<_>>().join(" ");
        let is_right = ["safety", "liveness"].iter().any(|it| run["verdict"] == *it)
            && failed.is_some_and(|it| it.contains(start.trim()));
        (!is_right).then(|| format!("{}: {}", case.sentence, describe(&run)))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    let language = Folder::with(&[]).run("language").stdout;
    let lines: Vec<&str> = language.lines().collect();
    // An older sentence has no description of its own.
    let described = lines.windows(2).filter(|it| it[1].starts_with("      "));
    let all = described.filter_map(|it| it[0].strip_prefix("  expect "));
    let tested: BTreeSet<&str> = cases.iter().map(|it| it.sentence.as_str()).collect();
    assert_eq!(tested, all.collect());
}

#[test]
fn a_campaign_without_a_run_is_not_a_pass() {
    let output = Folder::with(&[]).run("fuzz --for 1ms");
    assert_eq!(output.code, Some(5), "{}", output.text);
}

//! CLI tests of unscripted fuzzing: the documented example, determinism and the list of known failures.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

fn workspace_root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate is in the workspace")
}

fn read_workspace_file(path: &str) -> String {
    fs::read_to_string(workspace_root().join(path)).expect("a readable file")
}

fn run_scenarios(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_scenarios")).args(arguments).output();
    String::from_utf8(output.expect("the program starts").stdout).expect("UTF-8")
}

/// Runs a scenario and returns its JSON report.
fn run_scenario_text(text: &str, options: &[&str]) -> Value {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(file.path(), text).expect("a writable file");
    let path = file.path().to_string_lossy();
    let output = run_scenarios(&[&["run", "--json", &path], options].concat());
    let document: Value = serde_json::from_str(&output).expect("a JSON report");
    document["runs"][0].clone()
}

#[test]
fn the_example_in_the_manual_passes() {
    let page = read_workspace_file("docs/harness/search.md");
    let example = page.split("```").find_map(|block| block.strip_prefix("scenario\n"));
    let report = run_scenario_text(example.expect("an example"), &["--strict"]);
    assert_eq!(report["verdict"], "pass", "{report}");
}

#[test]
fn a_generated_scenario_has_the_same_trace_in_every_process() {
    let text =
        run_scenarios(&["fuzz", "--generator=unscripted", "--print", "--seed=7", "--seeds=1"]);
    assert!(text.lines().any(|line| line == "unscripted"), "{text}");
    let [first, second] =
        [(); 2].map(|()| run_scenario_text(&text, &["--seed=7"])["trace_hash"].clone());
    assert!(!first.is_null());
    assert_eq!(first, second);
}

#[test]
fn every_prefix_reaches_the_rule_or_action_that_it_names() {
    let table: Value =
        serde_saphyr::from_str(&read_workspace_file("scenarios/src/inputs/table.yaml"))
            .expect("YAML");
    let prefixes = table["prefixes"].as_array().expect("a list");
    assert!(!prefixes.is_empty());
    for prefix in prefixes {
        let lines = prefix["lines"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let text = format!(
            "unscripted\ncluster demo: size {}, version 3.6.17\nthe quota follows the volumes\n\
             traffic: 1 puts and 1 reads per second over 4 keys\nstep \"a\"\ncreate the cluster with {}\n{}\n",
            prefix["spec"]["size"],
            prefix["spec"],
            lines.collect::<Vec<_>>().join("\n")
        );
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        fs::write(file.path(), &text).expect("a writable file");
        let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
        let output = command.arg("run").arg(file.path()).env("RUST_LOG", "operator=debug").output();
        let log = String::from_utf8(output.expect("the program starts").stderr).expect("UTF-8");
        let name = prefix["reaches"].as_str().expect("a name");
        let is_logged = |field| log.contains(&format!(" {field}={name:?}"));
        assert!(
            ["rule", "action", "waiting"].into_iter().any(is_logged),
            "`{name}` is not reached by:\n{text}"
        );
    }
}

#[test]
fn the_track_record_lists_exactly_the_known_failures() {
    let files =
        fs::read_dir(workspace_root().join("scenarios/regressions")).expect("the saved scenarios");
    let known: BTreeSet<PathBuf> = files
        .map(|file| Path::new("scenarios/regressions").join(file.expect("a file").file_name()))
        .filter(|path| read_workspace_file(&path.to_string_lossy()).contains("\nknown to fail: "))
        .collect();
    let page = read_workspace_file("docs/reference/test-results.md");
    let (_, open) = page.split_once("\n## Open failures\n").expect("the section");
    let open = open.split("\n## ").next().unwrap_or_default();
    // Every row of the table counts, so that a failure without a file cannot be listed.
    let rows = open.lines().filter(|line| line.starts_with('|')).skip(2);
    let file_of = |row: &str| Some(PathBuf::from(row.split_once("](../../")?.1.split_once(')')?.0));
    let listed: BTreeSet<PathBuf> = rows
        .map(|row| file_of(row).unwrap_or_else(|| panic!("no regression file in {row}")))
        .collect();
    assert_eq!(listed, known);
}

/// Checks that a full run reports oracle violations. The oracles' unit tests cover the individual rules.
#[test]
fn the_oracles_detect_planted_bugs() {
    let upgrade = "unscripted\ncluster demo: size 1, version 3.6.16\nstep \"a\"\n\
                   create the cluster with {maintenance: {windows: []}}\nwait 40s\n\
                   patch the spec with {version: \"3.6.17\"}\nwait 20s\n";
    let loss = "unscripted\ncluster demo: size 1, version 3.6.16\n\
                traffic: 1 puts and 1 reads per second over 4 keys\nstep \"a\"\n\
                create the cluster with {}\nwait 20s\nlose the data of member 0\nwait 30s\n";
    for (report, rule) in [
        (
            run_scenario_text(upgrade, &["--planted", "heeds-no-window"]),
            "an upgrade waits for the maintenance window",
        ),
        (
            run_scenario_text(loss, &["--planted", "new-for-ever"]),
            "acknowledged writes are lost only at the user's request",
        ),
    ] {
        assert_eq!(report["verdict"], "safety", "{report}");
        assert!(report.to_string().contains(rule), "{report}");
    }
}

/// The loop that this guards against stays below the rate limit of the write storm invariant.
#[test]
fn failing_status_writes_do_not_rewrite_the_pvc_annotation() {
    let text = r#"unscripted
cluster demo: size 1, version 3.6.16
Kubernetes is 10 times slower

step "upgrade"
  create the cluster
  expect the cluster converges within 5m
  patch the spec with {version: "3.6.17"}
  wait 5s
  let the API server return conflicts for 40s
  wait 45s

finally
  expect no invariant was violated
"#;
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let report = run_scenario_text(text, &["--trace", &file.path().to_string_lossy()]);
    assert_eq!(report["verdict"], "pass", "{report}");
    let trace = fs::read_to_string(file.path()).expect("a trace");
    let patches = trace.matches("PATCH /api/v1/namespaces/default/persistentvolumeclaims/").count();
    assert!((1..=10).contains(&patches), "{patches} patches");
}

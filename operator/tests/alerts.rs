//! Tests that alerts fire when they should and use only metrics that exist.
//!
//! Needs `promtool` on the PATH, or its path in `PROMTOOL`. The cases are in `alerts/cases.yaml`.

use std::{
    collections::BTreeSet,
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

fn crate_dir() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn read_crate_file(path: &str) -> String {
    fs::read_to_string(crate_dir().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Returns all alert rule groups in the format of a Prometheus rule file.
fn alert_rules() -> Value {
    let mut groups = Vec::new();
    for file in ["alerts.yaml", "etcd-alerts.yaml"] {
        let text = read_crate_file(&format!("../kind-config/{file}"));
        for document in text.split("\n---\n") {
            let object: Value = serde_saphyr::from_str(document).expect("YAML");
            groups.extend(object["spec"]["groups"].as_array().into_iter().flatten().cloned());
        }
    }
    assert_eq!(groups.len(), 2);
    json!({"groups": groups})
}

#[test]
fn alerts_fire_as_expected() {
    let promtool = env::var("PROMTOOL").unwrap_or_else(|_| "promtool".to_owned());
    if Command::new(&promtool).arg("--version").output().is_err() {
        crate::skipped::report_skipped("promtool is not installed");
        return;
    }
    let scratch = tempfile::tempdir().expect("a folder");
    let file = |name: &str| scratch.path().join(name);
    fs::write(file("rules.yaml"), alert_rules().to_string()).expect("to write");
    fs::write(file("cases.yaml"), read_crate_file("tests/alerts/cases.yaml")).expect("to write");
    for (task, name) in [("check", "rules.yaml"), ("test", "cases.yaml")] {
        let output = Command::new(&promtool).args([task, "rules"]).arg(file(name)).output();
        let output = output.expect("it starts");
        let told =
            String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{told}");
    }
}

/// Returns the operator metrics that `text` refers to, without their `etcd_operator_` prefix.
fn referenced_metrics(text: &str) -> BTreeSet<String> {
    let names = text.split("etcd_operator_").skip(1);
    let is_of_name = |it: char| it.is_ascii_alphanumeric() || it == '_';
    let names = names.map(|rest| rest.split(|it| !is_of_name(it)).next().unwrap_or_default());
    names.map(str::to_owned).collect()
}

fn read_sources(folder: &Path) -> String {
    let entries = fs::read_dir(folder).expect("a folder").map(|it| it.expect("an entry").path());
    let texts = entries.map(|path| match path.is_dir() {
        true => read_sources(&path),
        false => fs::read_to_string(&path).expect("a source file"),
    });
    texts.collect()
}

#[test]
fn alerts_and_dashboard_use_only_existing_metrics() {
    let code = read_sources(&crate_dir().join("src/metrics"));
    let page = read_crate_file("../docs/reference/metrics.md");
    let texts = alert_rules().to_string() + &read_crate_file("../kind-config/dashboard.json");
    let asked = referenced_metrics(&texts);
    assert!(asked.len() > 10, "{asked:?}");
    for name in asked {
        assert!(code.contains(&format!("\"{name}\"")), "etcd_operator_{name}");
        assert!(page.contains(&format!("| `etcd_operator_{name}` |")), "etcd_operator_{name}");
    }
}

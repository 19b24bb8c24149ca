//! Checks that `docs/reference/` lists every CRD field and condition reason, and that no released interface is removed.
//!
//! After changing a field, run `RECORD=1 cargo test --workspace --test integration reference::`.

use std::{fs, path::PathBuf, process::Command};

use serde_json::Value;

const API_PAGE: &str = "docs/reference/api.md";
const CONDITIONS_PAGE: &str = "docs/reference/conditions-and-events.md";

/// Fields with the same schema as `spec.backup.store`, which is the only store that the tables expand.
const REPEATED_STORES: [&str; 3] = ["spec.bootstrap.restore.store", "spec.store", "status.store"];

fn page_path(page: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..").join(page)
}

/// Appends a Markdown table row for every field below `path`. Kubernetes types have no descriptions in the schema and
/// are not expanded.
fn append_field_rows(path: &str, schema: &Value, rows: &mut Vec<String>) {
    let Some(fields) = schema["properties"].as_object() else {
        return;
    };
    for (name, field) in fields {
        let path = format!("{path}.{name}");
        let text = field["description"].as_str().unwrap_or_default();
        let text = text.replace('\n', " ").replace('|', "\\|");
        let default = match &field["default"] {
            Value::Null => String::new(),
            Value::Object(_) => String::new(),
            default => format!("`{default}`").replace('"', ""),
        };
        rows.push(format!("| `{path}` | {} | {default} | {text} |", field_type_name(field)));
        let inner = if field["type"] == "array" {
            (format!("{path}[]"), &field["items"])
        } else {
            (path, field)
        };
        let is_documented = inner.1["properties"].as_object().is_some_and(|fields| {
            let mut fields = fields.values();
            fields.any(|field| field["description"].is_string())
        });
        if is_documented && name != "conditions" && !REPEATED_STORES.contains(&inner.0.as_str()) {
            self::append_field_rows(&inner.0, inner.1, rows);
        }
    }
}

fn field_type_name(field: &Value) -> String {
    if let Some(words) = field["enum"].as_array() {
        let words = words.iter().filter_map(Value::as_str);
        return words.collect::<Vec<_>>().join(", ");
    }
    match field["type"].as_str() {
        Some("array") => "list".to_owned(),
        Some(kind) => kind.to_owned(),
        None => "any".to_owned(),
    }
}

fn field_table(of: usize, below: &str) -> String {
    let mut crd = serde_json::to_value(&operator::api::crds()[of]).expect("a CRD is JSON");
    let schemas = &mut crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"];
    // Use the full spec schema: the CRD's own is more permissive.
    schemas["spec"] = operator::api::strict_spec_schemas()[of].take();
    let schema = &schemas[below];
    let mut rows = Vec::new();
    self::append_field_rows(below, schema, &mut rows);
    format!("| Field | Type | Default | Description |\n|---|---|---|---|\n{}\n", rows.join("\n"))
}

/// Returns `page` with each field table regenerated between its two markers.
fn regenerate_tables(mut page: String) -> String {
    let tables = [("", 0), ("backup ", 1), ("user ", 2)];
    let tables = tables.into_iter().flat_map(|of| [(of, "spec"), (of, "status")]);
    for ((kind, of), below) in tables {
        let (open, close) =
            (format!("<!-- {kind}{below} -->\n"), format!("<!-- end of {kind}{below} -->"));
        let from = page.find(&open).expect("a marker") + open.len();
        let to = page.find(&close).expect("a marker");
        page.replace_range(from..to, &field_table(of, below));
    }
    page
}

#[test]
fn field_tables_are_up_to_date() {
    let page = fs::read_to_string(page_path(API_PAGE)).expect("the reference");
    let filled = regenerate_tables(page.clone());
    if std::env::var_os("RECORD").is_some() {
        fs::write(page_path(API_PAGE), filled).expect("to write the reference");
        return;
    }
    assert_eq!(page, filled, "{API_PAGE} is out of date; rerun with RECORD=1 to update it");
}

/// Returns the condition reasons in a source file: the string literals that are one capitalized word.
fn reasons_in_file(file: &str) -> Vec<String> {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src").join(file);
    let code = fs::read_to_string(path).expect("a source file");
    let words = code.split('"').skip(1).step_by(2).filter(|it| it.starts_with(char::is_uppercase));
    let reasons = words.filter(|it| it.chars().all(char::is_alphanumeric));
    let others = ["StatefulSet", "True", "False", "Maintenance", "TLS"];
    reasons.filter(|word| !others.contains(word)).map(str::to_owned).collect()
}

#[test]
fn every_reason_is_listed() {
    let page = fs::read_to_string(page_path(CONDITIONS_PAGE)).expect("the reference");
    let files = [
        "plan/waiting/reason.rs",
        "plan/action.rs",
        "api/version.rs",
        "report/conditions/certificates.rs",
        "report/conditions/degraded.rs",
        "report/conditions/mod.rs",
        "execute/outcome.rs",
    ];
    for file in files {
        let reasons = reasons_in_file(file);
        assert!(reasons.len() > 1, "{file}");
        for reason in reasons {
            assert!(
                page.contains(&format!("`{reason}`")),
                "reason {reason} from {file} is missing from {CONDITIONS_PAGE}"
            );
        }
    }
}

fn help_text(command: &str) -> String {
    let program = env!("CARGO_BIN_EXE_operator");
    let output = Command::new(program).args([command, "--help"]).output();
    String::from_utf8_lossy(&output.expect("the program starts").stdout).into_owned()
}

/// Whether the field, flag, metric, annotation, label or condition on a line of `offered.txt` still exists.
fn interface_exists(line: &str) -> bool {
    let (kind, what) = line.split_once(' ').expect("a kind and a name");
    let code = || {
        let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src");
        let files = [
            "cluster/identity.rs",
            "resources/pod.rs",
            "api/conditions.rs",
            "metrics/mod.rs",
            "metrics/clusters.rs",
        ];
        let files = files.into_iter();
        let texts = files.map(|file| fs::read_to_string(folder.join(file)).expect("a source file"));
        texts.collect::<String>()
    };
    match kind {
        "field" => {
            let table =
                field_table(0, what.split('.').next().unwrap_or_default()).replace("[]", "");
            table.contains(&format!("| `{what}` |"))
        }
        "flag" => {
            let (command, flag) = what.split_once(' ').expect("a command and a flag");
            help_text(command).split_whitespace().any(|word| word == flag)
        }
        "metric" => {
            let name = what.strip_prefix("etcd_operator_").expect("our prefix");
            code().contains(&format!("\"{name}\""))
        }
        "annotation" | "label" | "condition" => code().contains(&format!("\"{what}\"")),
        _ => panic!("unknown kind in offered.txt: {kind}"),
    }
}

#[test]
fn released_interfaces_still_exist() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/format-1/offered.txt");
    let offered = fs::read_to_string(path).expect("the list");
    let gone: Vec<&str> = offered.lines().filter(|line| !interface_exists(line)).collect();
    assert_eq!(gone, [""; 0]);
    assert!(!interface_exists("field spec.colour"));
}

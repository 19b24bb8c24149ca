//! Checks that the input table matches the CRD and `docs/reference/api.md`.

use chaos::json_path::is_within;
use serde_json::{Value, json};

use super::{INPUT_TABLE, SpecValidity::*};

/// Returns the dotted paths of all leaf fields of a schema, descending into the items of object lists.
fn leaf_paths(schema: &Value, path: &str) -> Vec<String> {
    let properties = schema["properties"].as_object().or(schema["items"]["properties"].as_object());
    let Some(properties) = properties else { return vec![path.to_owned()] };
    let child = |key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
    properties.iter().flat_map(|(key, schema)| leaf_paths(schema, &child(key))).collect()
}

fn crd_fields() -> Vec<String> {
    let crd = json!(operator::api::cluster_crd());
    leaf_paths(&crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"], "")
}

/// Whether `value`, or one of its array items, sets the field at `path`.
fn sets_field(value: &Value, path: &str) -> bool {
    match (value, path.split_once('.')) {
        (Value::Array(items), _) => items.iter().any(|it| sets_field(it, path)),
        (_, Some((key, rest))) => sets_field(&value[key], rest),
        (_, None) => !value[path].is_null(),
    }
}

fn has_table_entry(field: &str) -> bool {
    INPUT_TABLE.fields.iter().any(|(path, row)| match field.strip_prefix(&format!("{path}.")) {
        None => is_within(path, field) && !row.valid.is_empty(),
        Some(rest) => {
            let is_copied = |source: &String| has_table_entry(&format!("{source}.{rest}"));
            row.opaque
                || row.valid.iter().any(|value| sets_field(value, rest))
                || row.copies.iter().any(is_copied)
        }
    })
}

#[test]
fn every_crd_field_has_a_row_or_an_exemption() {
    let fields = crd_fields();
    assert!(fields.len() > 100, "{fields:?}");
    let is_exempt = |field: &str| INPUT_TABLE.exemptions.keys().any(|path| is_within(field, path));
    let missing: Vec<_> = fields.iter().filter(|it| has_table_entry(it) == is_exempt(it)).collect();
    assert!(missing.is_empty(), "table.yaml needs either a row or an exemption for {missing:?}");
    assert!(!has_table_entry("options.newField"));
    assert!(!has_table_entry("maintenance.windows.newField"));
}

#[test]
fn every_row_and_exemption_is_a_crd_field() {
    let fields = crd_fields();
    for path in INPUT_TABLE.fields.keys().chain(INPUT_TABLE.exemptions.keys()) {
        assert!(fields.iter().any(|it| is_within(it, path) || is_within(path, it)), "{path}");
    }
    for (path, row) in &INPUT_TABLE.fields {
        for other in row.needs.iter().chain(&row.excludes).chain(&row.copies) {
            let is_listed = INPUT_TABLE.fields_under(other).next().is_some();
            assert!(is_listed, "{path} refers to {other}, which is not in table.yaml");
        }
        assert!(row.prepare.iter().all(|it| INPUT_TABLE.prerequisites.contains_key(it)), "{path}");
    }
}

#[test]
fn every_documented_annotation_has_a_row() {
    let page = include_str!("../../../docs/reference/api.md");
    let section = page.split("## Annotations of an EtcdCluster").nth(1).expect("the section");
    let rows = section.lines().take_while(|line| !line.starts_with("## "));
    let mut documented: Vec<&str> = rows.filter_map(|row| row.split('`').nth(1)).collect();
    documented.sort_unstable();
    assert_eq!(INPUT_TABLE.annotations.keys().collect::<Vec<_>>(), documented);
}

#[test]
fn a_spec_is_valid_only_if_the_table_says_so() {
    let store = json!({"volume": {"claimName": "backups"}});
    let restore = json!({"cluster": "default/demo", "store": store, "to": "2026-12-20T10:03:00Z"});
    let compaction = json!({"autoCompactionMode": "revision", "autoCompactionRetention": "1m"});
    let cases = [
        (json!({"size": 3, "tls": {}}), Valid),
        (json!({"backup": {"store": store}, "bootstrap": {"restore": restore}}), Valid),
        (json!({"size": 4}), Unknown),
        (json!({"size": 3, "colour": "red"}), Unknown),
        (json!({"size": 3, "tls": {"issuerRef": {}}}), Unknown),
        (json!({"backup": {"store": store, "continuous": {}}}), Unknown),
        (json!({"size": 12, "colour": "red"}), Invalid),
        (json!({"options": compaction}), Invalid),
    ];
    for (spec, expected) in cases {
        assert_eq!(INPUT_TABLE.validity_of_spec(&spec), expected, "{spec}");
    }
}

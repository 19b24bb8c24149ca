//! Compares the table with Kubernetes' schemas and with the manual.

use std::collections::BTreeSet;

use super::*;

#[test]
fn the_table_has_each_field_of_the_schemas_once() {
    let schemas = builtin_openapi_schemas();
    let roots = schemas.kinds.iter().filter(|((_, kind), _)| KINDS.contains(&kind.as_str()));
    let mut pending: Vec<&str> = roots.map(|(_, schema)| schema.as_str()).collect();
    let mut reached = BTreeSet::new();
    while let Some(schema) = pending.pop() {
        let Some(properties) = schemas.definitions[schema]["properties"].as_object() else {
            continue;
        };
        let support = find_type(schema).unwrap_or_else(|| panic!("add {schema} to the table"));
        let mut expected: Vec<&str> = properties.keys().map(String::as_str).collect();
        expected.retain(|it| {
            !["apiVersion", "kind", "metadata", "status"].contains(it)
                || support.name == "ObjectFieldSelector"
        });
        let lists = [support.modelled, support.without_effect, support.unmodelled];
        let (values, mut listed): (Vec<&str>, Vec<&str>) =
            lists.iter().flat_map(|it| it.split_whitespace()).partition(|it| it.contains('='));
        listed.sort_unstable();
        assert_eq!(listed, expected, "the fields of {schema}");
        for (field, _) in values.iter().filter_map(|it| it.split_once('=')) {
            assert!(support.modelled.split_whitespace().any(|it| it == field), "{schema}.{field}");
        }
        reached.insert(support.name);
        pending.extend(
            support.modelled.split_whitespace().filter_map(|it| schema_of_field(schema, it)),
        );
    }
    assert!(TABLE.iter().map(|it| it.name).eq(reached), "the table has an unused type");
}

/// `RECORD=1` rewrites the page.
#[test]
fn the_manual_shows_the_table() {
    const HEADER: &str = "| Type | Not modelled | No effect |\n|---|---|---|\n";
    let cell = |list: &str| {
        list.split_whitespace().map(|it| format!("`{it}`")).collect::<Vec<_>>().join(", ")
    };
    let limited =
        TABLE.iter().filter(|it| !it.unmodelled.is_empty() || !it.without_effect.is_empty());
    let rows = limited.map(|it| {
        format!("| {} | {} | {} |", it.name, cell(it.unmodelled), cell(it.without_effect))
    });
    let rows = rows.collect::<Vec<_>>().join("\n");

    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/harness/simulator-limits.md");
    let page = std::fs::read_to_string(path).unwrap();
    let (before, rest) = page.split_once(HEADER).unwrap();
    let (shown, after) = rest.split_once("\n\n").unwrap();
    if std::env::var_os("RECORD").is_some() {
        return std::fs::write(path, format!("{before}{HEADER}{rows}\n\n{after}")).unwrap();
    }
    assert_eq!(shown, rows, "run this test with RECORD=1");
}

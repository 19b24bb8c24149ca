//! Records the OpenAPI schemas of the built-in kinds from a real API server.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::{
    real::Server,
    tables::{check_or_record, stable_api_paths},
};

const GVK_EXTENSION: &str = "x-kubernetes-group-version-kind";
const REF_PREFIX: &str = "#/components/schemas/";

type Schemas = BTreeMap<String, Value>;

#[test]
fn the_types_of_built_in_kinds_are_those_of_a_real_server() {
    check_or_record("schema/types/kubernetes-1.34.json", |server| {
        serialize_schemas(fetch_schemas(server))
    });
}

/// Fetches the schemas of the stable kinds and of all types that they reference, by name.
fn fetch_schemas(server: &Server) -> Schemas {
    let mut all = Schemas::new();
    for root in stable_api_paths(server) {
        let document = server.document(&format!("/openapi/v3{root}"));
        for (name, schema) in document["components"]["schemas"].as_object().into_iter().flatten() {
            all.entry(name.clone()).or_insert_with(|| schema.clone());
        }
    }
    let mut needed = Schemas::new();
    for (name, schema) in &all {
        let is_object = schema["properties"]["metadata"].is_object();
        let is_list = schema["properties"]["items"].is_object();
        if single_gvk(schema).is_some() && is_object && !is_list {
            include_with_references(name, &all, &mut needed);
        }
    }
    needed
}

fn single_gvk(schema: &Value) -> Option<Value> {
    match schema[GVK_EXTENSION].as_array()?.as_slice() {
        [kind] => Some(kind.clone()),
        _ => None,
    }
}

fn include_with_references(name: &str, all: &Schemas, needed: &mut Schemas) {
    if needed.insert(name.to_owned(), all[name].clone()).is_none() {
        referenced_names(&all[name])
            .iter()
            .for_each(|name| include_with_references(name, all, needed));
    }
}

fn referenced_names(schema: &Value) -> Vec<String> {
    match schema {
        Value::Object(fields) => {
            let own = fields.get("$ref").and_then(Value::as_str);
            let own = own.map(|it| it.trim_start_matches(REF_PREFIX).to_owned());
            own.into_iter().chain(fields.values().flat_map(referenced_names)).collect()
        }
        Value::Array(items) => items.iter().flat_map(referenced_names).collect(),
        _ => Vec::new(),
    }
}

/// Serializes the schemas one per line, for readable diffs. Fields common to all kinds are written once.
fn serialize_schemas(mut schemas: Schemas) -> String {
    let common = &schemas["io.k8s.api.core.v1.ConfigMap"]["properties"];
    let common =
        ["apiVersion", "kind", "metadata"].map(|name| (name.to_owned(), common[name].clone()));
    let common = Map::from_iter(common);
    for schema in schemas.values_mut().filter(|schema| single_gvk(schema).is_some()) {
        let fields = schema["properties"].as_object_mut().expect("fields");
        fields.retain(|name, field| common.get(name) != Some(field));
    }
    let lines = schemas.iter().map(|(name, schema)| format!("{}:{schema}", json!(name)));
    let lines = lines.collect::<Vec<_>>().join(",\n");
    let text = format!("{{\"object\":{},\n\"definitions\":{{\n{lines}\n}}}}\n", json!(common));
    text.replace(&format!(r#""$ref":"{REF_PREFIX}"#), r#""$ref":""#)
}

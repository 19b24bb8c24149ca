//! Checks that the recorded OpenAPI schemas of the built-in kinds match a real API server. Set `RECORD=1` to record
//! them again.

use std::{collections::BTreeMap, env, fs, path::PathBuf};

use serde_json::{Map, Value, json};
use simulator::kubernetes::api::resource::BUILT_INS;

use crate::real::Server;

const GVK_EXTENSION: &str = "x-kubernetes-group-version-kind";
const REF_PREFIX: &str = "#/components/schemas/";
/// Kinds that appear only in subresource requests and have no collection.
const SUBRESOURCE_KINDS: [(&str, &str); 3] =
    [("", "Binding"), ("autoscaling", "Scale"), ("policy", "Eviction")];

type Schemas = BTreeMap<String, Value>;

#[test]
fn the_types_of_built_in_kinds_are_those_of_a_real_server() {
    let Some(server) = Server::asked_for(false) else {
        println!("skipped: {}", crate::HOW);
        return;
    };
    let file = "kubernetes/src/schema/types/kubernetes-1.34.json";
    let file = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(file);
    let described = serialize_schemas(fetch_schemas(&server));
    if env::var_os("RECORD").is_some() {
        fs::write(&file, &described).expect("written");
    }
    let known = fs::read_to_string(&file).expect("the recorded schemas are readable");
    let differs = described.lines().zip(known.lines()).find(|(real, known)| real != known);
    assert_eq!(differs, None);
}

/// Fetches the schemas of the simulated kinds and of all types that they reference, by name.
fn fetch_schemas(server: &Server) -> Schemas {
    let roots = BUILT_INS.iter().map(|r| r.api_path());
    let mut all = Schemas::new();
    for root in roots.chain(["/apis/autoscaling/v1".to_owned()]) {
        let document = server.document(&format!("/openapi/v3{root}"));
        let schemas = document["components"]["schemas"].as_object().cloned();
        all.extend(schemas.into_iter().flatten());
    }
    let mut needed = Schemas::new();
    for (name, schema) in &all {
        if single_gvk(schema).is_some_and(|kind| is_simulated_kind(&kind)) {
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

fn is_simulated_kind(kind: &Value) -> bool {
    let built_in = BUILT_INS.iter().map(|r| (r.group.as_ref(), r.kind.as_ref()));
    let mut known = built_in.chain(SUBRESOURCE_KINDS);
    kind["version"] == "v1"
        && known.any(|(group, name)| kind["group"] == group && kind["kind"] == name)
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

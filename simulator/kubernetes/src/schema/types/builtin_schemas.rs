//! The OpenAPI schemas of the built-in kinds, recorded from a real API server.
//!
//! The test `simulator/tests/kubernetes/types.rs` makes the recording from the server's OpenAPI documents (licensed
//! under Apache-2.0). The recording keeps their format and schema names.

use std::{collections::BTreeMap, sync::OnceLock};

use serde::Deserialize;
use serde_json::{Map, Value};
use simulator_net::determinism::run_with_fixed_entropy;

const REF_PREFIX: &str = "#/components/schemas/";

#[derive(Deserialize)]
pub(crate) struct BuiltinSchemas {
    /// The schemas of the top-level fields that every Kubernetes object has, such as `metadata`, by field name.
    pub(crate) object: Map<String, Value>,
    pub(crate) definitions: BTreeMap<String, Value>,
    /// Maps each `(apiVersion, kind)` to the name of its schema in `definitions`.
    #[serde(skip)]
    pub(crate) kinds: BTreeMap<(String, String), String>,
}

/// Returns the schemas of the built-in kinds, parsing them on first use.
pub(crate) fn builtin_openapi_schemas() -> &'static BuiltinSchemas {
    static PARSED_SCHEMAS: OnceLock<BuiltinSchemas> = OnceLock::new();
    PARSED_SCHEMAS.get_or_init(|| run_with_fixed_entropy(parse_schemas))
}

fn parse_schemas() -> BuiltinSchemas {
    // To save space, the file omits the `$ref` prefix and stores the common object fields only once.
    let text = include_str!("kubernetes-1.34.json");
    let text = text.replace(r#""$ref":""#, &format!(r#""$ref":"{REF_PREFIX}"#));
    let mut record: BuiltinSchemas =
        serde_json::from_str(&text).expect("the embedded OpenAPI schemas are valid JSON");
    for (name, schema) in &mut record.definitions {
        let kind = &schema["x-kubernetes-group-version-kind"][0];
        let text = |field: &str| kind[field].as_str().unwrap_or_default().to_owned();
        let (group, version) = (text("group"), text("version"));
        if version.is_empty() {
            continue;
        }
        let api_version = if group.is_empty() { version } else { format!("{group}/{version}") };
        record.kinds.insert((api_version, text("kind")), name.clone());
        if let Some(fields) = schema["properties"].as_object_mut() {
            for (name, field) in &record.object {
                fields.entry(name).or_insert_with(|| field.clone());
            }
        }
    }
    record
}

pub(crate) fn referenced_schema_name(schema: &Value) -> Option<&str> {
    let reference = schema.get("$ref").or_else(|| schema.get("allOf")?.get(0)?.get("$ref"))?;
    reference.as_str()?.strip_prefix(REF_PREFIX)
}

//! Builds a [`TypeSchema`], which says how to merge fields, from an OpenAPI schema. For validation, see `structural`.
//!
//! Reads these `x-kubernetes-*` extensions: `list-type`, `list-map-keys`, `map-type`, `patch-strategy`,
//! `patch-merge-key` and `preserve-unknown-fields`. The `metadata` of custom and embedded resources always has the
//! standard schema.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::{Map, Value};

use super::{
    ListMapKey, MergeShape, PatchStrategy, Scalar, TypeNode, TypeSchema,
    builtin_schemas::{builtin_openapi_schemas, referenced_schema_name},
};

/// Timestamp fields that appear in a serialized object even when they are unset. OpenAPI marks them as optional, but
/// they are structs in Go, and Go's `omitempty` never omits a struct.
const ALWAYS_SERIALIZED_TIME_FIELDS: [&str; 5] = [
    "eventTime",
    "firstTimestamp",
    "lastTimestamp",
    "deprecatedFirstTimestamp",
    "deprecatedLastTimestamp",
];

pub(super) fn custom_resource_type_schema(schema: &Value) -> TypeSchema {
    let preserve_unknown = preserves_unknown_fields(schema);
    let mut fields = build_property_types(schema, preserve_unknown);
    add_standard_object_fields(&mut fields);
    let rest = undeclared_field_type(schema, preserve_unknown);
    let root = TypeNode::new(MergeShape::Map { fields, rest });
    TypeSchema { root, zero: Value::Object(Map::new()), status_subresource: false }
}

pub(super) fn builtin_type_schema(schema: &Value) -> TypeSchema {
    TypeSchema {
        root: build_type_node(schema, false),
        zero: go_zero_value(schema),
        status_subresource: schema.pointer("/properties/status").is_some(),
    }
}

fn go_zero_value(schema: &Value) -> Value {
    let properties = schema["properties"].as_object().into_iter().flatten();
    let required = |name: &String| {
        let mut required = schema["required"].as_array().into_iter().flatten();
        required.any(|it| it == name) || ALWAYS_SERIALIZED_TIME_FIELDS.contains(&name.as_str())
    };
    let written = properties.filter_map(|(name, property)| {
        let value = match property.get("default") {
            Some(Value::Object(_)) => go_zero_value(resolve_ref(property)),
            // Any other default is set by defaulting, and so is not part of the zero value.
            Some(zero) if *zero == 0 || *zero == "" || *zero == false => zero.clone(),
            Some(_) => return None,
            None if required(name) => Value::Null,
            None => return None,
        };
        Some((name.clone(), value))
    });
    Value::Object(written.collect())
}

fn resolve_ref(schema: &Value) -> &Value {
    referenced_schema_name(schema)
        .and_then(|name| builtin_openapi_schemas().definitions.get(name))
        .unwrap_or(schema)
}

fn add_standard_object_fields(fields: &mut BTreeMap<String, Arc<TypeNode>>) {
    let common = builtin_openapi_schemas().object.iter();
    fields.extend(common.map(|(name, schema)| (name.clone(), build_type_node(schema, false))));
}

/// Converts an OpenAPI `schema` to a [`TypeNode`].
///
/// `preserve_unknown` is true if an enclosing schema sets `x-kubernetes-preserve-unknown-fields`. It is passed down
/// because server-side apply, unlike pruning, applies that setting to nested schemas too.
fn build_type_node(schema: &Value, preserve_unknown: bool) -> Arc<TypeNode> {
    let shape = infer_merge_shape(schema, preserve_unknown);
    Arc::new(TypeNode { shape, patch: patch_strategy(schema) })
}

fn infer_merge_shape(schema: &Value, preserve_unknown: bool) -> MergeShape {
    let preserve_unknown = preserve_unknown || preserves_unknown_fields(schema);
    let of = resolve_ref(schema);
    // For example a timestamp, a quantity or arbitrary JSON.
    let is_opaque = referenced_schema_name(schema).is_some() && of.get("properties").is_none();
    let is_atomic = |it: &&Value| string_keyword(it, "x-kubernetes-map-type") == Some("atomic");
    if is_opaque || [schema, of].iter().any(is_atomic) {
        return MergeShape::Leaf;
    }
    match string_keyword(of, "type") {
        Some("object") => object_merge_shape(of, preserve_unknown),
        Some("array") => array_merge_shape(of, preserve_unknown),
        Some("boolean") => MergeShape::Scalar(Scalar::Boolean),
        Some("integer" | "number") => MergeShape::Scalar(Scalar::Numeric),
        Some("string") => MergeShape::Scalar(Scalar::String),
        Some(_) => MergeShape::Leaf,
        // Even if the schema declares properties, the value need not be an object.
        None if preserves_unknown_fields(of) => MergeShape::Open,
        None if of.get("properties").is_some() => object_merge_shape(of, preserve_unknown),
        None => MergeShape::Open,
    }
}

fn object_merge_shape(schema: &Value, preserve_unknown: bool) -> MergeShape {
    let mut fields = build_property_types(schema, preserve_unknown);
    let mut rest = undeclared_field_type(schema, preserve_unknown);
    if schema.get("x-kubernetes-embedded-resource") == Some(&Value::Bool(true)) {
        if fields.is_empty() {
            rest = Some(TypeNode::schemaless());
        }
        add_standard_object_fields(&mut fields);
    }
    MergeShape::Map { fields, rest }
}

fn build_property_types(schema: &Value, preserve_unknown: bool) -> BTreeMap<String, Arc<TypeNode>> {
    let properties = schema["properties"].as_object().into_iter().flatten();
    properties
        .map(|(name, schema)| (name.clone(), build_type_node(schema, preserve_unknown)))
        .collect()
}

fn undeclared_field_type(schema: &Value, preserve_unknown: bool) -> Option<Arc<TypeNode>> {
    match schema.get("additionalProperties") {
        Some(entries @ Value::Object(_)) => Some(build_type_node(entries, preserve_unknown)),
        Some(Value::Bool(true)) => Some(TypeNode::schemaless()),
        // A schema that declares no properties allows any.
        None if preserve_unknown || schema.get("properties").is_none() => {
            Some(TypeNode::schemaless())
        }
        _ => None,
    }
}

fn array_merge_shape(schema: &Value, preserve_unknown: bool) -> MergeShape {
    match string_keyword(schema, "x-kubernetes-list-type") {
        Some("set") => MergeShape::Set,
        Some("map") => {
            let keys = parse_list_map_keys(schema);
            let item = schema.get("items").map(|items| build_type_node(items, preserve_unknown));
            MergeShape::Keyed { keys, item: item.unwrap_or_else(TypeNode::schemaless) }
        }
        _ => MergeShape::Leaf,
    }
}

fn parse_list_map_keys(schema: &Value) -> Vec<ListMapKey> {
    let names = schema.get("x-kubernetes-list-map-keys").and_then(Value::as_array);
    let items = schema.get("items").map(resolve_ref);
    let default = |name: &str| items?.get("properties")?.get(name)?.get("default").cloned();
    let names = names.into_iter().flatten().filter_map(Value::as_str);
    names.map(|name| ListMapKey { name: name.to_owned(), default: default(name) }).collect()
}

/// Reads the `x-kubernetes-patch-*` keywords, which control strategic merge patches. Only built-in kinds have them.
fn patch_strategy(schema: &Value) -> PatchStrategy {
    let strategy = string_keyword(schema, "x-kubernetes-patch-strategy").unwrap_or_default();
    let does = |what: &str| strategy.split(',').any(|it| it == what);
    let key = string_keyword(schema, "x-kubernetes-patch-merge-key").unwrap_or_default();
    PatchStrategy {
        merge_key: does("merge").then(|| key.to_owned()),
        retain_keys: does("retainKeys"),
        replace: does("replace"),
    }
}

fn preserves_unknown_fields(schema: &Value) -> bool {
    schema.get("x-kubernetes-preserve-unknown-fields") == Some(&Value::Bool(true))
}

fn string_keyword<'a>(schema: &'a Value, keyword: &str) -> Option<&'a str> {
    schema.get(keyword).and_then(Value::as_str)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn node_at<'a>(node: &'a TypeNode, path: &str) -> &'a TypeNode {
        path.split('.').fold(node, |node, step| match step {
            "[]" => node.list_item_type(),
            field => node.field_type(field).unwrap(),
        })
    }

    #[test]
    fn containers_are_keyed_by_name_and_their_ports_by_port_and_protocol() {
        let schema = TypeSchema::builtin("apps", "StatefulSet");
        let containers = node_at(&schema.root, "spec.template.spec.containers");
        assert_eq!(containers.patch.merge_key.as_deref(), Some("name"));
        let ports = node_at(containers, "[].ports");
        let MergeShape::Keyed { keys, .. } = &ports.shape else { panic!("{ports:?}") };
        assert_eq!(keys[0].name, "containerPort");
        assert_eq!(keys[1].default, Some(Value::from("TCP")));
    }

    #[test]
    fn claim_templates_selectors_and_tolerations_are_atomic() {
        let schema = TypeSchema::builtin("apps", "StatefulSet");
        let tolerations = "spec.template.spec.tolerations";
        for path in ["spec.volumeClaimTemplates", "spec.selector", tolerations] {
            let shape = &node_at(&schema.root, path).shape;
            assert!(matches!(shape, MergeShape::Leaf), "{path}: {shape:?}");
        }
    }

    #[test]
    fn zero_value_has_structs_and_required_lists() {
        let schema = TypeSchema::builtin("apps", "Deployment");
        let template = json!({"metadata": {}, "spec": {"containers": null}});
        let spec = json!({"selector": null, "strategy": {}, "template": template});
        assert_eq!(schema.zero, json!({"metadata": {}, "spec": spec, "status": {}}));
    }
}

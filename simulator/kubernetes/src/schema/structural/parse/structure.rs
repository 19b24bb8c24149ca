//! Checks that a schema is structural: every field has a type, and all defaults and CEL rules match their schema.

use serde_json::{Map, Value};

use super::{SchemaPath, SchemaPosition, SchemaResult};
use crate::schema::structural::{
    defaults,
    schema::{JsonType, ListType, Schema},
    values,
};

/// The JSON Schema keywords that make the API server reject a CRD. Keywords that the server does not know at all are
/// silently dropped instead.
const FORBIDDEN_KEYWORDS: &[&str] =
    &["$ref", "additionalItems", "definitions", "dependencies", "patternProperties"];

pub(super) fn reject_forbidden_keywords(
    fields: &Map<String, Value>,
    path: &SchemaPath,
) -> SchemaResult<()> {
    if fields.get("uniqueItems") == Some(&Value::Bool(true)) {
        let detail = "uniqueItems cannot be set to true since the runtime complexity becomes \
                      quadratic";
        return Err(path.child_field("uniqueItems").forbidden_error(detail));
    }
    let forbidden = FORBIDDEN_KEYWORDS.iter().find(|keyword| fields.contains_key(**keyword));
    let Some(name) = forbidden else { return Ok(()) };
    Err(path.child_field(name).forbidden_error(&format!("{name} is not supported")))
}

pub(super) fn check_structure(
    schema: &Schema,
    path: &SchemaPath,
    level: SchemaPosition,
) -> SchemaResult<()> {
    let is_array = schema.kind == Some(JsonType::Array);
    if is_array && schema.items.is_none() && level != SchemaPosition::Limits {
        return Err(path.child_field("items").required_field_error("must be specified"));
    }
    let any_type = schema.int_or_string || schema.preserves_unknown;
    if level == SchemaPosition::Structure && schema.kind.is_none() && !any_type {
        let detail = "must not be empty for specified object fields";
        return Err(path.child_field("type").required_field_error(detail));
    }
    if schema.embedded_resource && schema.properties.is_empty() && !schema.preserves_unknown {
        let detail = "must not be empty if x-kubernetes-embedded-resource is true without \
                      x-kubernetes-preserve-unknown-fields";
        return Err(path.child_field("properties").required_field_error(detail));
    }
    if let ListType::Map(keys) = &schema.list {
        check_list_map_keys(keys, schema.items.as_deref(), path)?;
    }
    check_default_is_valid(schema, path)
}

/// Checks that the schema's CEL rules refer only to fields that exist.
pub(super) fn check_cel_rule_fields(
    schema: &Schema,
    path: &SchemaPath,
    level: SchemaPosition,
) -> SchemaResult<()> {
    let path = path.child_field("x-kubernetes-validations");
    let is_object = level == SchemaPosition::Root || schema.embedded_resource;
    let mut rules = schema.rules.iter().enumerate();
    rules.try_for_each(|(i, rule)| {
        rule.check_referenced_fields(schema, is_object, &path.child_key(&i.to_string()))
    })
}

/// Checks that each key of a keyed list is an item property that is required or has a default.
fn check_list_map_keys(
    keys: &[String],
    item: Option<&Schema>,
    path: &SchemaPath,
) -> SchemaResult<()> {
    let property = |key: &String| item.and_then(|item| item.properties.get(key));
    if keys.iter().any(|key| property(key).is_none()) {
        let detail = "entries must all be names of item properties";
        let path = path.child_field("x-kubernetes-list-map-keys");
        return Err(path.invalid_value_error(keys.to_vec(), detail));
    }
    let required = |key: &String| item.is_some_and(|item| item.limits.required.contains(key));
    let missing = keys.iter().find(|key| {
        let default = property(key).and_then(|property| property.default.as_ref());
        default.is_none() && !required(key)
    });
    let Some(key) = missing else { return Ok(()) };
    let detail = "this property is in x-kubernetes-list-map-keys, so it must have a default or be \
                  a required property";
    let key_path = path.child_field("items").child_field("properties").child_key(key);
    Err(key_path.child_field("default").required_field_error(detail))
}

fn check_default_is_valid(schema: &Schema, path: &SchemaPath) -> SchemaResult<()> {
    let Some(default) = &schema.default else { return Ok(()) };
    let mut filled = default.clone();
    defaults::apply_defaults(&mut filled, schema);
    match values::validate(&filled, None, schema).into_iter().next() {
        None => Ok(()),
        Some(error) => Err(path.child_field("default").field_error_to_schema_error(error)),
    }
}

//! Parses an `openAPIV3Schema` recursively. Unsupported features are rejected, never skipped.

mod error;
mod keywords;
mod structure;

use std::collections::BTreeMap;

use serde_json::{Map, Value};

pub use error::SchemaError;

pub(super) use error::SchemaPath;

use self::{
    keywords::KeywordReader,
    structure::{check_rules, check_structure, reject_forbidden_keywords},
};
use super::schema::{AdditionalProperties, JsonType, Schema};

/// The role of a subschema: the root, part of the structure, or only a value constraint (as in `allOf`).
#[derive(Clone, Copy, PartialEq, Eq)]
enum SchemaLevel {
    Root,
    Structure,
    Limits,
}

pub(super) fn parse_root(schema: &Value) -> Result<Schema, SchemaError> {
    let place = SchemaPath::root();
    let parsed = parse_schema(schema, &place, SchemaLevel::Root)?;
    match parsed.kind {
        Some(JsonType::Object) => Ok(parsed),
        Some(other) => Err(place.child("type").invalid(other.name(), "must be object at the root")),
        None => Err(place.child("type").required("must not be empty at the root")),
    }
}

fn parse_schema(
    schema: &Value,
    place: &SchemaPath,
    level: SchemaLevel,
) -> Result<Schema, SchemaError> {
    let Some(fields) = schema.as_object() else {
        return Err(place.invalid(schema.clone(), "must be a schema"));
    };
    reject_forbidden_keywords(fields, place)?;
    let reader = KeywordReader { fields, place };
    let parsed = Schema {
        kind: reader.parse_type()?,
        nullable: reader.get_bool("nullable"),
        default: fields.get("default").filter(|value| !value.is_null()).cloned(),
        properties: parse_properties(fields, place, level)?,
        entries: parse_additional_properties(fields, place, level)?,
        items: parse_subschema(fields, "items", place, level)?,
        preserves_unknown: reader.get_bool("x-kubernetes-preserve-unknown-fields"),
        embedded_resource: reader.get_bool("x-kubernetes-embedded-resource"),
        int_or_string: reader.get_bool("x-kubernetes-int-or-string"),
        list: reader.parse_list_type()?,
        limits: reader.parse_constraints()?,
        all_of: parse_subschema_list(fields, "allOf", place)?,
        any_of: parse_subschema_list(fields, "anyOf", place)?,
        one_of: parse_subschema_list(fields, "oneOf", place)?,
        not: parse_subschema(fields, "not", place, SchemaLevel::Limits)?,
        rules: reader.parse_rules()?,
    };
    check_structure(&parsed, place, level)?;
    if level != SchemaLevel::Limits {
        check_rules(&parsed, place, level)?;
    }
    Ok(parsed)
}

fn parse_properties(
    fields: &Map<String, Value>,
    place: &SchemaPath,
    level: SchemaLevel,
) -> Result<BTreeMap<String, Schema>, SchemaError> {
    let place = place.child("properties");
    let properties = fields.get("properties").and_then(Value::as_object);
    properties
        .into_iter()
        .flatten()
        .map(|(name, schema)| {
            let below = child_level(level);
            // A schema may constrain the root `metadata`, but does not define its structure.
            let level = match (level, name.as_str()) {
                (SchemaLevel::Root, "metadata") => SchemaLevel::Limits,
                _ => below,
            };
            Ok((name.clone(), parse_schema(schema, &place.key(name), level)?))
        })
        .collect()
}

fn child_level(level: SchemaLevel) -> SchemaLevel {
    match level {
        SchemaLevel::Root => SchemaLevel::Structure,
        level => level,
    }
}

fn parse_additional_properties(
    fields: &Map<String, Value>,
    place: &SchemaPath,
    level: SchemaLevel,
) -> Result<AdditionalProperties, SchemaError> {
    match fields.get("additionalProperties") {
        None => Ok(AdditionalProperties::Unspecified),
        Some(Value::Bool(true)) => Ok(AdditionalProperties::Any),
        Some(Value::Bool(false)) => Ok(AdditionalProperties::None),
        Some(schema) => {
            let place = place.child("additionalProperties");
            Ok(AdditionalProperties::Of(Box::new(parse_schema(
                schema,
                &place,
                child_level(level),
            )?)))
        }
    }
}

fn parse_subschema(
    fields: &Map<String, Value>,
    keyword: &str,
    place: &SchemaPath,
    level: SchemaLevel,
) -> Result<Option<Box<Schema>>, SchemaError> {
    let schema = fields.get(keyword).filter(|schema| !schema.is_null());
    schema
        .map(|schema| parse_schema(schema, &place.child(keyword), child_level(level)).map(Box::new))
        .transpose()
}

fn parse_subschema_list(
    fields: &Map<String, Value>,
    keyword: &str,
    place: &SchemaPath,
) -> Result<Vec<Schema>, SchemaError> {
    let alternatives = fields.get(keyword).and_then(Value::as_array);
    let alternatives = alternatives.into_iter().flatten().enumerate();
    alternatives
        .map(|(i, schema)| {
            parse_schema(schema, &place.child(keyword).key(&i.to_string()), SchemaLevel::Limits)
        })
        .collect()
}

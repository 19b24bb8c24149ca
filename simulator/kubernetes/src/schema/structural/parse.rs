//! Parses an `openAPIV3Schema` recursively. Unsupported features are rejected, never skipped.

mod error;
mod keywords;
mod structure;

use std::collections::BTreeMap;

use serde_json::Value;

pub(crate) use error::SchemaError;

pub(super) use error::{SchemaPath, SchemaResult};

use self::{
    keywords::KeywordReader,
    structure::{check_cel_rule_fields, check_structure, reject_forbidden_keywords},
};
use super::schema::{AdditionalProperties, JsonType, Schema};

#[derive(Clone, Copy, PartialEq, Eq)]
enum SchemaPosition {
    Root,
    /// The schema of a field or list item.
    Structure,
    /// A schema inside `allOf`, `anyOf`, `oneOf` or `not`.
    Limits,
}

pub(super) fn parse_root(schema: &Value) -> SchemaResult<Schema> {
    let path = SchemaPath::root();
    let parsed = parse_schema(schema, &path, SchemaPosition::Root)?;
    let at = path.child_field("type");
    match parsed.kind {
        Some(JsonType::Object) => Ok(parsed),
        Some(other) => Err(at.invalid_value_error(other.name(), "must be object at the root")),
        None => Err(at.required_field_error("must not be empty at the root")),
    }
}

fn parse_schema(schema: &Value, path: &SchemaPath, level: SchemaPosition) -> SchemaResult<Schema> {
    let Some(fields) = schema.as_object() else {
        return Err(path.invalid_value_error(schema.clone(), "must be a schema"));
    };
    reject_forbidden_keywords(fields, path)?;
    let reader = KeywordReader { fields, path };
    let parsed = Schema {
        kind: reader.parse_type()?,
        nullable: reader.get_bool("nullable"),
        default: fields.get("default").filter(|value| !value.is_null()).cloned(),
        properties: reader.parse_properties(level)?,
        entries: reader.parse_additional_properties(level)?,
        items: reader.parse_subschema("items", level)?,
        preserves_unknown: reader.get_bool("x-kubernetes-preserve-unknown-fields"),
        embedded_resource: reader.get_bool("x-kubernetes-embedded-resource"),
        int_or_string: reader.get_bool("x-kubernetes-int-or-string"),
        list: reader.parse_list_type()?,
        limits: reader.parse_constraints()?,
        all_of: reader.parse_subschemas("allOf")?,
        any_of: reader.parse_subschemas("anyOf")?,
        one_of: reader.parse_subschemas("oneOf")?,
        not: reader.parse_subschema("not", SchemaPosition::Limits)?,
        rules: reader.parse_rules()?,
    };
    check_structure(&parsed, path, level)?;
    if level != SchemaPosition::Limits {
        check_cel_rule_fields(&parsed, path, level)?;
    }
    Ok(parsed)
}

impl KeywordReader<'_> {
    fn parse_properties(&self, level: SchemaPosition) -> SchemaResult<BTreeMap<String, Schema>> {
        let path = self.path.child_field("properties");
        let properties = self.fields.get("properties").and_then(Value::as_object);
        let parsed = properties.into_iter().flatten().map(|(name, schema)| {
            // A schema may constrain the root `metadata`, but does not define its structure.
            let level = match (level, name.as_str()) {
                (SchemaPosition::Root, "metadata") => SchemaPosition::Limits,
                _ => child_schema_position(level),
            };
            Ok((name.clone(), parse_schema(schema, &path.child_key(name), level)?))
        });
        parsed.collect()
    }

    fn parse_additional_properties(
        &self,
        level: SchemaPosition,
    ) -> SchemaResult<AdditionalProperties> {
        Ok(match self.fields.get("additionalProperties") {
            None => AdditionalProperties::Unspecified,
            Some(Value::Bool(true)) => AdditionalProperties::Any,
            Some(Value::Bool(false)) => AdditionalProperties::None,
            Some(schema) => {
                let path = self.path.child_field("additionalProperties");
                let entries = parse_schema(schema, &path, child_schema_position(level))?;
                AdditionalProperties::Of(Box::new(entries))
            }
        })
    }

    fn parse_subschema(
        &self,
        key: &str,
        level: SchemaPosition,
    ) -> SchemaResult<Option<Box<Schema>>> {
        let schema = self.fields.get(key).filter(|schema| !schema.is_null());
        let parsed = schema
            .map(|it| parse_schema(it, &self.path.child_field(key), child_schema_position(level)));
        Ok(parsed.transpose()?.map(Box::new))
    }

    fn parse_subschemas(&self, keyword: &str) -> SchemaResult<Vec<Schema>> {
        let path = |i: usize| self.path.child_field(keyword).child_key(&i.to_string());
        let schemas = self.get_list(keyword).iter().enumerate();
        schemas.map(|(i, schema)| parse_schema(schema, &path(i), SchemaPosition::Limits)).collect()
    }
}

fn child_schema_position(level: SchemaPosition) -> SchemaPosition {
    if level == SchemaPosition::Root { SchemaPosition::Structure } else { level }
}

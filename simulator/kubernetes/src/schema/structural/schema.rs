//! The parsed form of a structural schema, built by `parse`.
//!
//! Invariants: all patterns and CEL rules are compiled, including those of nested schemas.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::Value;

use super::{field_error::FieldPath, formats::StringFormat, rules::Rule};
use crate::go_regex::GoRegex;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JsonType {
    Array,
    Boolean,
    Integer,
    Number,
    Object,
    String,
}

impl JsonType {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Array => "array",
            Self::Boolean => "boolean",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::Object => "object",
            Self::String => "string",
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Schema {
    pub(super) kind: Option<JsonType>,
    pub(super) nullable: bool,
    pub(super) default: Option<Value>,
    pub(super) properties: BTreeMap<String, Schema>,
    pub(super) entries: AdditionalProperties,
    pub(super) items: Option<Box<Schema>>,
    pub(super) preserves_unknown: bool,
    pub(super) embedded_resource: bool,
    pub(super) int_or_string: bool,
    pub(super) list: ListType,
    pub(super) limits: ValueConstraints,
    pub(super) all_of: Vec<Schema>,
    pub(super) any_of: Vec<Schema>,
    pub(super) one_of: Vec<Schema>,
    pub(super) not: Option<Box<Schema>>,
    pub(super) rules: Vec<Rule>,
}

#[derive(Debug, Default)]
pub(super) enum AdditionalProperties {
    #[default]
    Unspecified,
    Any,
    /// No additional property is allowed (`false`).
    None,
    Of(Box<Schema>),
}

impl AdditionalProperties {
    pub(super) fn schema(&self) -> Option<&Schema> {
        match self {
            Self::Of(schema) => Some(schema),
            _ => None,
        }
    }

    /// Whether additional properties are allowed and thus survive pruning.
    pub(super) fn is_allowed(&self) -> bool {
        matches!(self, Self::Any | Self::Of(_))
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum ListType {
    #[default]
    Atomic,
    Set,
    Map(Vec<String>),
}

/// The value constraints of a schema. Numeric bounds are compared as floats.
#[derive(Debug, Default)]
pub(super) struct ValueConstraints {
    pub(super) required: Vec<String>,
    pub(super) one_of_values: Vec<Value>,
    pub(super) maximum: Option<NumericBound>,
    pub(super) minimum: Option<NumericBound>,
    pub(super) multiple_of: Option<f64>,
    pub(super) max_length: Option<u64>,
    pub(super) min_length: Option<u64>,
    pub(super) pattern: Option<Arc<GoRegex>>,
    pub(super) format: Option<StringFormat>,
    pub(super) max_items: Option<u64>,
    pub(super) min_items: Option<u64>,
    pub(super) max_properties: Option<u64>,
    pub(super) min_properties: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct NumericBound {
    pub(super) value: f64,
    pub(super) exclusive: bool,
}

impl Schema {
    /// Returns the schema of the property `name`, falling back to `additionalProperties`.
    pub(super) fn field_schema(&self, name: &str) -> Option<&Schema> {
        self.properties.get(name).or(self.entries.schema())
    }

    /// Returns the schema and path of the field `name`: `parent.name` for a property, `parent[name]` for a map entry.
    pub(super) fn field_schema_and_path(
        &self,
        name: &str,
        parent: &FieldPath,
    ) -> Option<(&Self, FieldPath)> {
        match self.properties.get(name) {
            Some(property) => Some((property, parent.child_field(name))),
            None => Some((self.entries.schema()?, parent.child_key(name))),
        }
    }

    /// Returns all direct subschemas, including those of `allOf`, `anyOf`, `oneOf` and `not`.
    pub(super) fn subschemas(&self) -> impl Iterator<Item = &Schema> {
        let alternatives = self.all_of.iter().chain(&self.any_of).chain(&self.one_of);
        (self.properties.values())
            .chain(self.entries.schema())
            .chain(self.items.as_deref())
            .chain(self.not.as_deref())
            .chain(alternatives)
    }
}

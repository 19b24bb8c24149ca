//! Fills in the default values from a CRD's schema, and drops nulls from fields that are not `nullable`.
//!
//! A missing field gets its default. So does a null field that is not `nullable`. Defaults are also applied to the
//! fields inside a default value.

use serde_json::Value;

use super::schema::Schema;

pub(super) fn apply_defaults(value: &mut Value, schema: &Schema) {
    match value {
        Value::Object(fields) => {
            for (name, property) in &schema.properties {
                let Some(default) = &property.default else { continue };
                if fields.get(name).is_none_or(|value| value.is_null() && !property.nullable) {
                    fields.insert(name.clone(), default.clone());
                }
            }
            for (name, value) in fields {
                if let Some(below) = schema.field_schema(name) {
                    replace_null_with_default(value, below);
                    apply_defaults(value, below);
                }
            }
        }
        Value::Array(items) => {
            let Some(below) = &schema.items else { return };
            for item in items {
                replace_null_with_default(item, below);
                apply_defaults(item, below);
            }
        }
        _ => {}
    }
}

fn replace_null_with_default(value: &mut Value, schema: &Schema) {
    if let (true, false, Some(default)) = (value.is_null(), schema.nullable, &schema.default) {
        *value = default.clone();
    }
}

/// Recursively removes null fields. Keeps a field if it is nullable, has a default, or is not in the schema.
pub(super) fn drop_nulls(value: &mut Value, schema: Option<&Schema>) {
    match value {
        Value::Object(fields) => {
            let below = |name: &str| schema.and_then(|schema| schema.field_schema(name));
            fields.retain(|name, value| {
                let stays = |schema: &Schema| schema.nullable || schema.default.is_some();
                !value.is_null() || below(name).is_none_or(stays)
            });
            for (name, value) in fields {
                drop_nulls(value, below(name));
            }
        }
        Value::Array(items) => {
            let below = schema.and_then(|schema| schema.items.as_deref());
            items.iter_mut().for_each(|item| drop_nulls(item, below));
        }
        _ => {}
    }
}

//! Validates that the items of sets and keyed lists (`x-kubernetes-list-type`) are unique.
//!
//! Each duplicate is reported once, at its second occurrence. Duplicates that existed before an update are reported
//! too; the caller decides whether to ignore them.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::{
    field_error::{ErrorKind, FieldError, FieldPath},
    schema::{ListType, Schema},
};

/// Returns an error for each duplicate list item in `value`, recursively.
pub(super) fn check_unique_list_items(
    value: &Value,
    schema: &Schema,
    path: &FieldPath,
) -> Vec<FieldError> {
    match value {
        Value::Object(fields) => {
            let nested = fields.iter().filter_map(|(name, value)| {
                let (below, path) = schema.field_schema_and_path(name, path)?;
                Some(check_unique_list_items(value, below, &path))
            });
            nested.flatten().collect()
        }
        Value::Array(items) => {
            let mut errors = find_duplicates(items, schema, path);
            if let Some(below) = &schema.items {
                for (i, item) in items.iter().enumerate() {
                    errors.extend(check_unique_list_items(item, below, &path.child_index(i)));
                }
            }
            errors
        }
        _ => Vec::new(),
    }
}

fn find_duplicates(items: &[Value], schema: &Schema, path: &FieldPath) -> Vec<FieldError> {
    match &schema.list {
        ListType::Atomic => Vec::new(),
        ListType::Set => duplicate_item_errors(items, path),
        ListType::Map(keys) => {
            let odd = items.iter().position(|item| !item.is_object() && !item.is_null());
            if let Some(i) = odd {
                let detail = "must be an object for an array of list-type map";
                let path = path.child_index(i);
                return vec![FieldError::new(&path, ErrorKind::Invalid, items[i].clone(), detail)];
            }
            let keys: Vec<Value> = items.iter().map(|item| item_key_fields(item, keys)).collect();
            duplicate_item_errors(&keys, path)
        }
    }
}

pub(super) fn item_key_fields(item: &Value, keys: &[String]) -> Value {
    let fields = keys.iter().filter_map(|key| Some((key.clone(), item.get(key)?.clone())));
    Value::Object(fields.collect::<Map<_, _>>())
}

fn duplicate_item_errors(values: &[Value], path: &FieldPath) -> Vec<FieldError> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let mut second =
        |i: usize| *counts.entry(values[i].to_string()).and_modify(|it| *it += 1).or_insert(1) == 2;
    (0..values.len())
        .filter(|i| second(*i))
        .map(|i| FieldError::new(&path.child_index(i), ErrorKind::Duplicate, values[i].clone(), ""))
        .collect()
}

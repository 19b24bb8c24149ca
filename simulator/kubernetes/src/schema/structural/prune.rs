//! Removes fields that a CRD's schema does not declare. `metadata` is handled separately, in `object_meta`.
//!
//! An object marked `x-kubernetes-preserve-unknown-fields` keeps its undeclared fields. Its declared fields do not
//! inherit the mark, so their contents are pruned as usual.

use serde_json::Value;

use super::{field_error::FieldPath, schema::Schema};

/// Top-level fields that every object has, even if its schema does not declare them.
const ALWAYS_ALLOWED_FIELDS: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// Removes unknown fields from an object and returns their sorted paths.
pub(super) fn prune_unknown_fields(object: &mut Value, root: &Schema) -> Vec<String> {
    let mut pruned = Vec::new();
    prune(object, Some(root), &FieldPath::root(), true, &mut pruned);
    pruned.sort();
    pruned
}

/// Prunes `value` recursively, and adds the paths of the removed fields to `pruned`.
fn prune(
    value: &mut Value,
    schema: Option<&Schema>,
    path: &FieldPath,
    is_root: bool,
    pruned: &mut Vec<String>,
) {
    let preserve = schema.is_some_and(|schema| schema.preserves_unknown);
    let is_resource = is_root || schema.is_some_and(|schema| schema.embedded_resource);
    match value {
        Value::Object(fields) => {
            let names: Vec<String> = fields.keys().cloned().collect();
            for name in names {
                if is_resource && ALWAYS_ALLOWED_FIELDS.contains(&name.as_str()) {
                    continue;
                }
                let below = schema.and_then(|schema| schema.field_schema(&name));
                if below.is_some() {
                    prune(&mut fields[&name], below, &path.child_field(&name), false, pruned);
                } else if !preserve && !schema.is_some_and(|schema| schema.entries.is_allowed()) {
                    fields.remove(&name);
                    pruned.push(path.child_field(&name).to_string());
                }
            }
        }
        Value::Array(items) => {
            let below = schema.and_then(|schema| schema.items.as_deref());
            if preserve && below.is_none() {
                return;
            }
            for (i, item) in items.iter_mut().enumerate() {
                prune(item, below, &path.child_index(i), false, pruned);
            }
        }
        _ => {}
    }
}

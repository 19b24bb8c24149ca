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
    let mut pruner = UnknownFieldPruner::default();
    pruner.visit(object, Some(root), &FieldPath::root(), true);
    pruner.pruned.sort();
    pruner.pruned
}

#[derive(Default)]
struct UnknownFieldPruner {
    pruned: Vec<String>,
}

impl UnknownFieldPruner {
    /// Prunes `value` recursively. `is_resource_root` is true if `value` is the whole object or an embedded resource.
    fn visit(
        &mut self,
        value: &mut Value,
        schema: Option<&Schema>,
        path: &FieldPath,
        is_resource_root: bool,
    ) {
        let preserve = schema.is_some_and(|schema| schema.preserves_unknown);
        match value {
            Value::Object(fields) => {
                let names: Vec<String> = fields.keys().cloned().collect();
                for name in names {
                    if is_resource_root && ALWAYS_ALLOWED_FIELDS.contains(&name.as_str()) {
                        continue;
                    }
                    let known = schema.is_some_and(|schema| {
                        schema.properties.contains_key(&name) || schema.entries.is_allowed()
                    });
                    let below = schema.and_then(|schema| schema.field_schema(&name));
                    if let (true, Some(value)) = (known, fields.get_mut(&name)) {
                        if below.is_some() {
                            self.prune_child(value, below, &path.child_field(&name));
                        }
                    } else if !preserve {
                        fields.remove(&name);
                        self.pruned.push(path.child_field(&name).to_string());
                    }
                }
            }
            Value::Array(items) => {
                let below = schema.and_then(|schema| schema.items.as_deref());
                if preserve && below.is_none() {
                    return;
                }
                for (i, item) in items.iter_mut().enumerate() {
                    self.prune_child(item, below, &path.child_index(i));
                }
            }
            _ => {}
        }
    }

    fn prune_child(&mut self, value: &mut Value, schema: Option<&Schema>, path: &FieldPath) {
        self.visit(value, schema, path, schema.is_some_and(|schema| schema.embedded_resource));
    }
}

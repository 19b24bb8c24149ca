//! Removes all fields that `ObjectMeta` v1 does not define from the `metadata` of custom and embedded resources. Also
//! checks that each embedded resource has an `apiVersion` and a `kind`. Names and labels are not validated here.

use serde_json::Value;

use super::{
    field_error::{ErrorKind, FieldError, FieldPath},
    schema::Schema,
};

const OBJECT_META_FIELDS: &[&str] = &[
    "annotations",
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "finalizers",
    "generateName",
    "generation",
    "labels",
    "managedFields",
    "name",
    "namespace",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];

/// Drops unknown fields from the `metadata` of `object` and of any resources embedded in it. Returns the paths of the
/// dropped fields.
pub(super) fn prune_all_metadata(object: &mut Value, root: &Schema) -> Vec<String> {
    let mut pruned = prune_unknown_metadata_fields(object, &FieldPath::root());
    prune_embedded_resource_metadata(object, root, &FieldPath::root(), &mut pruned);
    pruned
}

fn prune_embedded_resource_metadata(
    value: &mut Value,
    schema: &Schema,
    path: &FieldPath,
    pruned: &mut Vec<String>,
) {
    if schema.embedded_resource {
        pruned.extend(prune_unknown_metadata_fields(value, path));
    }
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                if let Some(below) = schema.field_schema(name) {
                    prune_embedded_resource_metadata(value, below, &path.child_field(name), pruned);
                }
            }
        }
        Value::Array(items) => {
            let Some(below) = &schema.items else { return };
            for (i, item) in items.iter_mut().enumerate() {
                prune_embedded_resource_metadata(item, below, &path.child_index(i), pruned);
            }
        }
        _ => {}
    }
}

fn prune_unknown_metadata_fields(object: &mut Value, path: &FieldPath) -> Vec<String> {
    let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else {
        return Vec::new();
    };
    let unknown = metadata.keys().filter(|name| !OBJECT_META_FIELDS.contains(&name.as_str()));
    let unknown: Vec<String> = unknown.cloned().collect();
    metadata.retain(|name, _| !unknown.contains(name));
    let path = path.child_field("metadata");
    unknown.into_iter().map(|name| path.child_field(&name).to_string()).collect()
}

/// Checks that every embedded resource has an `apiVersion` and a `kind`.
pub(super) fn validate_embedded_resources(
    value: &Value,
    schema: &Schema,
    path: &FieldPath,
) -> Vec<FieldError> {
    let mut errors = Vec::new();
    match value {
        Value::Object(fields) => {
            if schema.embedded_resource {
                for name in ["apiVersion", "kind"] {
                    let path = path.child_field(name);
                    errors.extend(validate_type_meta_field(fields.get(name), &path));
                }
            }
            for (name, value) in fields {
                if let Some((below, path)) = schema.field_schema_and_path(name, path) {
                    errors.extend(validate_embedded_resources(value, below, &path));
                }
            }
        }
        Value::Array(items) => {
            let Some(below) = &schema.items else { return errors };
            for (i, item) in items.iter().enumerate() {
                errors.extend(validate_embedded_resources(item, below, &path.child_index(i)));
            }
        }
        _ => {}
    }
    errors
}

fn validate_type_meta_field(value: Option<&Value>, path: &FieldPath) -> Option<FieldError> {
    let Some(value) = value else {
        return Some(FieldError::new(path, ErrorKind::Required, Value::Null, ""));
    };
    let why = match value.as_str() {
        Some("") => "must not be empty",
        Some(_) => return None,
        None => "must be a string",
    };
    Some(FieldError::new(path, ErrorKind::Invalid, value.clone(), why))
}

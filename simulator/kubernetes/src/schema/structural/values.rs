//! Validates an object's values against its structural schema, using keywords such as `type`, `enum` and `maximum`.
//!
//! All keywords that apply to a value are checked, in a fixed order. On update, errors in unchanged values are ignored
//! (validation ratcheting).

mod limits;

use serde_json::{Map, Value};

use super::{
    correlation,
    field_error::{ErrorKind, FieldError, FieldPath},
    schema::{JsonType, Schema},
};

/// Returns all validation errors of `object`. On update, `old` is the stored object.
pub(super) fn validate(object: &Value, old: Option<&Value>, root: &Schema) -> Vec<FieldError> {
    validate_value(object, old, root, &FieldPath::root()).errors
}

#[derive(Debug, Default)]
pub(super) struct ValueValidationResults {
    errors: Vec<FieldError>,
    /// The number of checks that passed. Used when all branches of an `anyOf` or `oneOf` fail: the branch that passed
    /// the most checks is the closest match, so its errors are the ones reported.
    passed: usize,
}

impl ValueValidationResults {
    fn record_check_result(&mut self, error: Option<FieldError>) {
        match error {
            Some(error) => self.errors.push(error),
            None => self.passed += 1,
        }
    }

    fn merge(&mut self, other: Self) {
        self.errors.extend(other.errors);
        self.passed += other.passed;
    }
}

/// Validates `value` against `schema`. Reports no errors if `value` equals `old`, the value before the update (CRD
/// validation ratcheting).
fn validate_value(
    value: &Value,
    old: Option<&Value>,
    schema: &Schema,
    path: &FieldPath,
) -> ValueValidationResults {
    let mut outcome = validate_without_ratcheting(value, old, schema, path);
    if old == Some(value) {
        outcome.errors.clear();
    }
    outcome
}

/// Validates `value` without validation ratcheting, which ignores errors in values that an update left unchanged.
///
/// Only `value` itself is exempt. Ratcheting still applies to its nested fields and list items.
fn validate_without_ratcheting(
    value: &Value,
    old: Option<&Value>,
    schema: &Schema,
    path: &FieldPath,
) -> ValueValidationResults {
    let mut outcome = ValueValidationResults::default();
    outcome.record_check_result(check_type(value, schema, path));
    if value.is_null() {
        outcome.record_check_result(schema.limits.check_enum(value, path));
        return outcome;
    }
    check_schema_combinators(value, old, schema, path, &mut outcome);
    match value {
        Value::String(text) => schema.limits.check_string(text, path, &mut outcome),
        Value::Number(number) => schema.limits.check_number(number, path, &mut outcome),
        Value::Array(items) => {
            let find_old = correlation::index_old_list(old, schema);
            for (i, item) in items.iter().enumerate() {
                if let Some(below) = &schema.items {
                    let old = find_old(item);
                    outcome.merge(validate_value(item, old, below, &path.child_index(i)));
                }
            }
            let bounds = (schema.limits.min_items, schema.limits.max_items);
            limits::check_count(items.len(), bounds, "items", path, &mut outcome);
        }
        _ => {}
    }
    outcome.record_check_result(schema.limits.check_enum(value, path));
    if let Value::Object(fields) = value {
        check_fields(fields, old, schema, path, &mut outcome);
    }
    outcome
}

fn check_type(value: &Value, schema: &Schema, path: &FieldPath) -> Option<FieldError> {
    let types: Vec<JsonType> = match schema.kind {
        Some(kind) => vec![kind],
        None if schema.int_or_string => vec![JsonType::Integer, JsonType::String],
        None => return None,
    };
    let found = match value {
        Value::Null if schema.nullable => return None,
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.as_f64().is_some_and(|it| it.fract() != 0.0) => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    let fits =
        |kind: &JsonType| kind.name() == found || (*kind == JsonType::Number && found == "integer");
    if types.iter().any(fits) {
        return None;
    }
    let names: Vec<&str> = types.iter().map(|kind| kind.name()).collect();
    let detail =
        format!("{} in body must be of type {}: \"{found}\"", path.as_str(), names.join(","));
    Some(FieldError::new(path, ErrorKind::TypeInvalid, found, detail))
}

fn check_fields(
    fields: &Map<String, Value>,
    old: Option<&Value>,
    schema: &Schema,
    path: &FieldPath,
    outcome: &mut ValueValidationResults,
) {
    let bounds = (schema.limits.min_properties, schema.limits.max_properties);
    limits::check_count(fields.len(), bounds, "properties", path, outcome);
    for (name, value) in fields {
        if let Some(below) = schema.field_schema(name) {
            let old = correlation::find_old_field(old, name);
            outcome.merge(validate_value(value, old, below, &path.child_field(name)));
        }
    }
    for name in &schema.limits.required {
        let missing = !fields.contains_key(name);
        let error =
            || FieldError::new(&path.child_field(name), ErrorKind::Required, Value::Null, "");
        outcome.record_check_result(missing.then(error));
    }
}

fn check_schema_combinators(
    value: &Value,
    old: Option<&Value>,
    schema: &Schema,
    path: &FieldPath,
    outcome: &mut ValueValidationResults,
) {
    let violation = |what: String| {
        // These errors carry the field path only in their message.
        let detail = format!("{:?} must {what}", path.as_str());
        FieldError::new(&FieldPath::root(), ErrorKind::Invalid, "", detail)
    };
    let check = |schema: &Schema| validate_without_ratcheting(value, old, schema, path);
    if !schema.any_of.is_empty() {
        let outcomes: Vec<ValueValidationResults> = schema.any_of.iter().map(check).collect();
        if !outcomes.iter().any(|outcome| outcome.errors.is_empty()) {
            outcome.errors.push(violation("validate at least one schema (anyOf)".into()));
            outcome.merge(closest_matching_branch(outcomes));
        }
    }
    if !schema.one_of.is_empty() {
        let outcomes: Vec<ValueValidationResults> = schema.one_of.iter().map(check).collect();
        let valid = outcomes.iter().filter(|outcome| outcome.errors.is_empty()).count();
        if valid != 1 {
            let found = match valid {
                0 => "Found none valid".to_owned(),
                n => format!("Found {n} valid alternatives"),
            };
            let what = format!("validate one and only one schema (oneOf). {found}");
            outcome.errors.push(violation(what));
            if valid == 0 {
                outcome.merge(closest_matching_branch(outcomes));
            }
        }
    }
    if !schema.all_of.is_empty() {
        let outcomes: Vec<ValueValidationResults> = schema.all_of.iter().map(check).collect();
        let valid = outcomes.iter().filter(|outcome| outcome.errors.is_empty()).count();
        let all = outcomes.len();
        outcomes.into_iter().for_each(|other| outcome.merge(other));
        if valid < all {
            let none = if valid == 0 { ". None validated" } else { "" };
            outcome.errors.push(violation(format!("validate all the schemas (allOf){none}")));
        }
    }
    if schema.not.as_deref().is_some_and(|not| check(not).errors.is_empty()) {
        outcome.errors.push(violation("not validate the schema (not)".into()));
    }
}

/// Returns the results of the `anyOf` or `oneOf` branch that passed the most checks. On a tie, the first branch wins.
/// When no branch matches, this branch's errors are reported.
fn closest_matching_branch(outcomes: Vec<ValueValidationResults>) -> ValueValidationResults {
    let best = outcomes.into_iter().reduce(|a, b| if b.passed > a.passed { b } else { a });
    best.unwrap_or_default()
}

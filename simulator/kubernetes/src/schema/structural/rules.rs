//! Walks an object and evaluates its CEL rules (`x-kubernetes-validations`), binding `self` and `oldSelf`. See [`Rule`]
//! for compilation.
//!
//! Invariants: rules run only on non-null values. A rule that uses `oldSelf` is skipped if there is no old value,
//! unless the rule sets `optionalOldSelf`.

mod cel_value;
mod condition;
mod evaluation;
mod fields;
mod rule;

use std::cell::OnceCell;

use serde_json::Value;

pub(crate) use condition::CelCondition;
pub(super) use rule::Rule;

use self::evaluation::{CelRuleInput, RuleResults};
use super::{
    correlation,
    field_error::{FieldError, FieldPath},
    schema::Schema,
};

pub(super) fn has_cel_rules(schema: &Schema) -> bool {
    !schema.rules.is_empty() || schema.subschemas().any(has_cel_rules)
}

pub(super) fn evaluate_cel_rules(
    object: &Value,
    old: Option<&Value>,
    root: &Schema,
) -> Vec<FieldError> {
    let mut results = RuleResults::default();
    let path = FieldPath::root();
    let context = RuleEvaluationContext { rules: root, types: root, is_object: true, path };
    evaluate_rules_recursively(object, old, &context, &mut results);
    results.errors
}

struct RuleEvaluationContext<'a> {
    /// The schema whose `x-kubernetes-validations` rules are evaluated on the current value.
    rules: &'a Schema,
    /// The schema that gives the current value its CEL type. The branches of an `allOf` declare no types, so their
    /// rules use the enclosing schema.
    types: &'a Schema,
    /// Whether the value is a whole Kubernetes object (top-level or embedded), so that rules can read its metadata.
    is_object: bool,
    path: FieldPath,
}

fn evaluate_rules_recursively(
    value: &Value,
    old: Option<&Value>,
    context: &RuleEvaluationContext,
    results: &mut RuleResults,
) {
    if value.is_null() {
        return;
    }
    let old = old.filter(|old| !old.is_null());
    let subject = CelRuleInput {
        value,
        old,
        schema: context.types,
        is_object: context.is_object,
        path: &context.path,
        converted: OnceCell::new(),
    };
    context.rules.rules.iter().for_each(|rule| rule.evaluate(&subject, results));
    for rules in &context.rules.all_of {
        let branch = RuleEvaluationContext { rules, path: context.path.clone(), ..*context };
        evaluate_rules_recursively(value, old, &branch, results);
    }
    match value {
        Value::Array(items) => {
            let find_old = correlation::index_old_list(old, context.types);
            for (i, item) in items.iter().enumerate() {
                let old = find_old(item);
                let items = context.rules.items.as_deref().zip(context.types.items.as_deref());
                evaluate_rules_on_child(item, old, items, context.path.child_index(i), results);
            }
        }
        Value::Object(fields) => {
            for (name, value) in fields {
                let old = correlation::find_old_field(old, name);
                let property =
                    (context.rules.properties.get(name)).zip(context.types.properties.get(name));
                let entry = context.rules.entries.schema().zip(context.types.entries.schema());
                let path = match property {
                    Some(_) => context.path.child_field(name),
                    None => context.path.child_key(name),
                };
                evaluate_rules_on_child(value, old, property.or(entry), path, results);
            }
        }
        _ => {}
    }
}

fn evaluate_rules_on_child(
    value: &Value,
    old: Option<&Value>,
    schemas: Option<(&Schema, &Schema)>,
    path: FieldPath,
    results: &mut RuleResults,
) {
    if let Some((rules, types)) = schemas {
        let is_object = types.embedded_resource;
        let context = RuleEvaluationContext { rules, types, is_object, path };
        evaluate_rules_recursively(value, old, &context, results);
    }
}

//! Checks that the fields a CEL rule selects on `self` and `oldSelf` exist in the schema.
//!
//! This rejects a typo with the CRD instead of with the first object. Operators and functions are not type-checked.

use kube_cel::cel::{
    IdedExpr,
    common::ast::{Expr, operators},
};

use super::cel_value;
use crate::schema::structural::schema::{JsonType, Schema};

/// The schema inferred for a CEL expression.
enum InferredSchema<'a> {
    /// The expression has this schema. `object` is true for a whole resource with metadata.
    Value { schema: &'a Schema, object: bool },
    /// The schema is unknown: the expression is computed or refers to a value without a schema.
    Nothing,
}

/// Checks a CEL rule against the schema.
///
/// # Errors
///
/// Returns the real compiler's message for the first undefined field, or if the rule is not boolean.
pub(super) fn check_rule(rule: &IdedExpr, schema: &Schema, object: bool) -> Result<(), String> {
    match infer_schema(rule, schema, object)? {
        InferredSchema::Value { schema, .. } if is_non_boolean(schema) => {
            Err("cel expression must evaluate to a bool".to_owned())
        }
        _ => Ok(()),
    }
}

fn is_non_boolean(schema: &Schema) -> bool {
    schema.kind.is_some_and(|kind| kind != JsonType::Boolean)
}

fn infer_schema<'a>(
    expr: &IdedExpr,
    root: &'a Schema,
    object: bool,
) -> Result<InferredSchema<'a>, String> {
    let visit = |expr| infer_schema(expr, root, object);
    match &expr.expr {
        Expr::Ident(name) if name == "self" || name == "oldSelf" => {
            return Ok(InferredSchema::Value { schema: root, object });
        }
        Expr::Select(select) => {
            return match visit(&select.operand)? {
                InferredSchema::Value { schema, object } => {
                    select_field(schema, object, &select.field)
                }
                InferredSchema::Nothing => Ok(InferredSchema::Nothing),
            };
        }
        Expr::Call(call) => {
            let operand = call.target.iter().map(AsRef::as_ref).chain(&call.args);
            let mut operands = Vec::new();
            for expr in operand {
                operands.push(visit(expr)?);
            }
            if let (operators::INDEX, Some(InferredSchema::Value { schema, .. })) =
                (call.func_name.as_str(), operands.first())
            {
                let below = schema.items.as_deref().or(schema.entries.schema());
                return Ok(below.map_or(InferredSchema::Nothing, inferred_from));
            }
        }
        Expr::List(list) => list.elements.iter().try_for_each(|expr| visit(expr).map(drop))?,
        Expr::Comprehension(loop_) => {
            let parts = [
                &loop_.iter_range,
                &loop_.accu_init,
                &loop_.loop_cond,
                &loop_.loop_step,
                &loop_.result,
            ];
            parts.into_iter().try_for_each(|expr| visit(expr).map(drop))?;
        }
        _ => {}
    }
    Ok(InferredSchema::Nothing)
}

fn inferred_from(schema: &Schema) -> InferredSchema<'_> {
    let object = schema.embedded_resource;
    InferredSchema::Value { schema, object }
}

fn select_field<'a>(
    schema: &'a Schema,
    object: bool,
    name: &str,
) -> Result<InferredSchema<'a>, String> {
    if object && ["apiVersion", "kind", "metadata"].contains(&name) {
        return Ok(InferredSchema::Nothing);
    }
    let mut properties = schema.properties.iter();
    if let Some((_, below)) =
        properties.find(|(field, _)| cel_value::escape_field_name(field) == name)
    {
        return Ok(inferred_from(below));
    }
    if let Some(below) = schema.entries.schema() {
        return Ok(inferred_from(below));
    }
    let anything = schema.kind != Some(JsonType::Object) || schema.properties.is_empty();
    if anything {
        return Ok(InferredSchema::Nothing);
    }
    Err(format!("compilation failed: undefined field '{name}'"))
}

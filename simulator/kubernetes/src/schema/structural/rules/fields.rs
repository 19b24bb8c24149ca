//! Checks that the fields a CEL rule selects on `self` and `oldSelf` exist in the schema.
//!
//! This rejects a typo with the CRD instead of with the first object. Operators and functions are not type-checked.

use kube_cel::cel::{
    IdedExpr,
    common::ast::{Expr, operators},
};

use super::cel_value;
use crate::schema::structural::schema::{JsonType, Schema};

/// The schema of a CEL expression's value, and whether that value is a whole resource with metadata. `None` if the
/// value is computed rather than selected from `self` or `oldSelf`, or if it has no schema.
type InferredType<'a> = Option<(&'a Schema, bool)>;

/// Checks a CEL rule against the schema.
///
/// # Errors
///
/// Returns the real compiler's message for the first undefined field, or if the rule is not boolean.
pub(super) fn check_rule(rule: &IdedExpr, schema: &Schema, object: bool) -> Result<(), String> {
    match infer_schema(rule, schema, object)? {
        Some((schema, _)) if schema.kind.is_some_and(|kind| kind != JsonType::Boolean) => {
            Err("cel expression must evaluate to a bool".to_owned())
        }
        _ => Ok(()),
    }
}

fn infer_schema<'a>(
    expr: &IdedExpr,
    root: &'a Schema,
    object: bool,
) -> Result<InferredType<'a>, String> {
    let visit = |expr| infer_schema(expr, root, object);
    match &expr.expr {
        Expr::Ident(name) if name == "self" || name == "oldSelf" => {
            return Ok(Some((root, object)));
        }
        Expr::Select(select) => {
            if let Some((schema, object)) = visit(&select.operand)? {
                return select_field(schema, object, &select.field);
            }
        }
        Expr::Call(call) => {
            let operands = call.target.iter().map(AsRef::as_ref).chain(&call.args);
            let operands = operands.map(visit).collect::<Result<Vec<_>, _>>()?;
            if let (operators::INDEX, Some(Some((schema, _)))) =
                (call.func_name.as_str(), operands.first())
            {
                let below = schema.items.as_deref().or(schema.entries.schema());
                return Ok(below.and_then(infer_field_type));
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
    Ok(None)
}

fn infer_field_type(schema: &Schema) -> InferredType<'_> {
    Some((schema, schema.embedded_resource))
}

fn select_field<'a>(
    schema: &'a Schema,
    object: bool,
    name: &str,
) -> Result<InferredType<'a>, String> {
    if object && ["apiVersion", "kind", "metadata"].contains(&name) {
        return Ok(None);
    }
    let mut properties = schema.properties.iter();
    let property = properties.find(|(field, _)| cel_value::escape_field_name(field) == name);
    if let Some(below) = property.map(|(_, below)| below).or(schema.entries.schema()) {
        return Ok(infer_field_type(below));
    }
    if schema.kind != Some(JsonType::Object) || schema.properties.is_empty() {
        return Ok(None);
    }
    Err(format!("compilation failed: undefined field '{name}'"))
}

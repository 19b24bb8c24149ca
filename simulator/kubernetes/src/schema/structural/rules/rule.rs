//! Compiles and evaluates one CEL validation rule.
//!
//! If evaluating a rule raises an error, the rule counts as violated. Type errors are found only during evaluation, not
//! during compilation.

use std::cell::OnceCell;

use kube_cel::cel::{Context, Value as CelValue};
use serde_json::Value;

use super::{
    cel_value,
    compile::{CelCompileError, compile},
    fields,
    library::CEL_FUNCTIONS_CONTEXT,
    program::{CelEvaluationError, CelProgram},
};
use crate::schema::structural::{
    field_error::{ErrorKind, FieldError, FieldPath},
    parse::{SchemaPath, SchemaResult},
    schema::Schema,
};

/// Kubernetes' limit on the cost of all rules for one object.
const MAX_OBJECT_COST: u32 = 10_000_000;

/// The results so far of the rules for one object.
#[derive(Default)]
pub(super) struct RuleResults {
    pub(super) errors: Vec<FieldError>,
    cost: u32,
}

#[derive(Debug)]
pub(crate) struct Rule {
    rule: String,
    message: String,
    message_expression: Option<CelProgram>,
    kind: ErrorKind,
    field_path: String,
    optional_old_self: bool,
    program: CelProgram,
    uses_old_self: bool,
    /// The JSON entry of `x-kubernetes-validations` from which this rule was parsed.
    source: Value,
}

pub(super) struct CelRuleInput<'a> {
    pub(super) value: &'a Value,
    pub(super) old: Option<&'a Value>,
    pub(super) schema: &'a Schema,
    pub(super) is_object: bool,
    pub(super) path: &'a FieldPath,
    /// A cache of `value` and `old` as CEL values, so that they are converted only once for all rules.
    pub(super) converted: OnceCell<(CelValue, Option<CelValue>)>,
}

impl CelRuleInput<'_> {
    fn new_and_old_cel_values(&self) -> &(CelValue, Option<CelValue>) {
        let convert = |value| {
            if self.is_object {
                cel_value::resource_to_cel(value, self.schema)
            } else {
                cel_value::json_to_cel(value, Some(self.schema))
            }
        };
        self.converted.get_or_init(|| (convert(self.value), self.old.map(convert)))
    }
}

impl Rule {
    /// Parses and compiles one entry of `x-kubernetes-validations`.
    ///
    /// # Errors
    ///
    /// Fails if the rule does not compile or uses a function that is not modelled.
    pub(crate) fn parse(rule: &Value, path: &SchemaPath) -> SchemaResult<Self> {
        let text = |name| rule.get(name).and_then(Value::as_str).unwrap_or_default().trim();
        let source = text("rule");
        if source.is_empty() {
            return Err(path.child_field("rule").required_field_error("rule is not specified"));
        }
        let program = compile_cel_rule(source, rule, &path.child_field("rule"))?;
        let message_expression = match text("messageExpression") {
            "" => None,
            source => Some(compile_cel_rule(source, rule, &path.child_field("messageExpression"))?),
        };
        Ok(Self {
            rule: source.to_owned(),
            message: text("message").to_owned(),
            message_expression,
            kind: parse_reason(text("reason"), path)?,
            field_path: field_path_for_errors(text("fieldPath")),
            optional_old_self: rule.get("optionalOldSelf") == Some(&Value::Bool(true)),
            uses_old_self: program.parsed.references().has_variable("oldSelf"),
            program,
            source: rule.clone(),
        })
    }

    pub(crate) fn check_referenced_fields(
        &self,
        schema: &Schema,
        is_object: bool,
        path: &SchemaPath,
    ) -> SchemaResult<()> {
        if self.optional_old_self {
            // `oldSelf` is an optional here, so its selections cannot be checked against the schema.
            return Ok(());
        }
        let checked = fields::type_check_cel_rule(&self.program.parsed, schema, is_object);
        let path = path.child_field("rule");
        checked.map_err(|why| path.invalid_unquoted_value_error(format_rule(&self.source), why))
    }

    pub(super) fn evaluate(&self, input: &CelRuleInput<'_>, results: &mut RuleResults) {
        let lacks_old_self = self.uses_old_self && input.old.is_none() && !self.optional_old_self;
        if lacks_old_self || results.cost > MAX_OBJECT_COST {
            return;
        }
        let kind = input.schema.kind.map_or("", |kind| kind.name());
        let invalid = |detail| FieldError::new(input.path, ErrorKind::Invalid, kind, detail);
        let name = if self.message.is_empty() { &self.rule } else { &self.message };
        let context = self.bind_self_and_old_self(input);
        let error = match self.program.evaluate(&context, &mut results.cost) {
            Err(error @ CelEvaluationError::TooCostly) => {
                results.cost = u32::MAX;
                invalid(format!(
                    "'{error}': no further validation rules will be run due to call cost exceeds limit for rule: {name}"
                ))
            }
            _ if results.cost > MAX_OBJECT_COST => invalid(
                "validation failed due to running out of cost budget, no further validation rules will be run".to_owned(),
            ),
            Ok(CelValue::Bool(true)) => return,
            // Ratcheting: an unchanged value is accepted, unless this is a transition rule.
            Ok(_) if !self.uses_old_self && input.old == Some(input.value) => return,
            Ok(_) => {
                let path = match self.field_path.as_str() {
                    "" => input.path.clone(),
                    below => input.path.child_field(below),
                };
                FieldError::new(&path, self.kind, kind, self.failure_message(&context, &mut results.cost))
            }
            Err(error) => invalid(format!("{error} evaluating rule: {name}")),
        };
        results.errors.push(error);
    }

    fn bind_self_and_old_self(&self, input: &CelRuleInput<'_>) -> Context<'static> {
        let (value, old) = input.new_and_old_cel_values().clone();
        let mut context = CEL_FUNCTIONS_CONTEXT.new_inner_scope();
        context.add_variable_from_value("self", value);
        if self.optional_old_self {
            context.add_variable_from_value("oldSelf", cel_value::to_cel_optional(old));
        } else if let Some(old) = old {
            context.add_variable_from_value("oldSelf", old);
        }
        context
    }

    fn failure_message(&self, context: &Context<'_>, cost: &mut u32) -> String {
        let computed = self.message_expression.as_ref().and_then(|expression| {
            let Ok(CelValue::String(text)) = expression.evaluate(context, cost) else {
                return None;
            };
            let text = text.trim();
            let usable = !text.is_empty() && !text.contains('\n') && text.len() <= 5 * 1024;
            usable.then(|| text.to_owned())
        });
        match computed {
            Some(text) => text,
            None if self.message.is_empty() => format!("failed rule: {}", self.rule),
            None => self.message.clone(),
        }
    }
}

fn compile_cel_rule(source: &str, rule: &Value, path: &SchemaPath) -> SchemaResult<CelProgram> {
    compile(source).map_err(|error| match error {
        CelCompileError::NotModelled(what) => path.not_modelled_error(what),
        CelCompileError::Invalid(_) => {
            path.invalid_unquoted_value_error(format_rule(rule), error.to_string())
        }
    })
}

/// Formats a rule as it appears in the API server's error messages.
fn format_rule(rule: &Value) -> String {
    let text = |name| rule.get(name).cloned().unwrap_or_else(|| Value::from(""));
    let other = |name| rule.get(name).cloned().unwrap_or_default();
    format!(
        r#"{{"Rule":{},"Message":{},"MessageExpression":{},"Reason":{},"FieldPath":{},"OptionalOldSelf":{}}}"#,
        text("rule"),
        text("message"),
        text("messageExpression"),
        other("reason"),
        text("fieldPath"),
        other("optionalOldSelf"),
    )
}

fn parse_reason(reason: &str, path: &SchemaPath) -> SchemaResult<ErrorKind> {
    let kinds =
        [ErrorKind::Duplicate, ErrorKind::Forbidden, ErrorKind::Invalid, ErrorKind::Required];
    let reason = if reason.is_empty() { ErrorKind::Invalid.reason() } else { reason };
    let kind = kinds.into_iter().find(|kind| kind.reason() == reason);
    kind.ok_or_else(|| {
        path.child_field("reason").unsupported_value_error(reason, &kinds.map(ErrorKind::reason))
    })
}

/// Converts a rule's `fieldPath` to the form used in errors: `.a.b['c']` becomes `a.b[c]`.
fn field_path_for_errors(path: &str) -> String {
    let path = path.strip_prefix('.').unwrap_or(path);
    path.replace("['", "[").replace("']", "]")
}

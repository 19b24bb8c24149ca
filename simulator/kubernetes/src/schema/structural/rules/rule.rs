//! Compiles and evaluates one CEL validation rule.
//!
//! If evaluating a rule raises an error, the rule counts as violated. Type errors are found only during evaluation, not
//! during compilation. Kubernetes' limit on the cost of a rule is not modelled.

use std::cell::OnceCell;

use kube_cel::cel::{Context, ExecutionError, Program, Value as CelValue};
use serde_json::Value;

use super::{
    cel_value,
    compile::{CelCompileError, compile},
    fields,
    library::CEL_FUNCTIONS_CONTEXT,
};
use crate::schema::structural::{
    field_error::{ErrorKind, FieldError, FieldPath},
    parse::{SchemaPath, SchemaResult},
    schema::Schema,
};

#[derive(Debug)]
pub(crate) struct Rule {
    rule: String,
    message: String,
    message_expression: Option<Program>,
    kind: ErrorKind,
    field_path: String,
    optional_old_self: bool,
    program: Program,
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
            uses_old_self: program.references().has_variable("oldSelf"),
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
        let checked = fields::type_check_cel_rule(self.program.expression(), schema, is_object);
        let path = path.child_field("rule");
        checked.map_err(|why| path.invalid_unquoted_value_error(format_rule(&self.source), why))
    }

    pub(super) fn evaluate(&self, input: &CelRuleInput<'_>) -> Option<FieldError> {
        if self.uses_old_self && input.old.is_none() && !self.optional_old_self {
            return None;
        }
        let kind = input.schema.kind.map_or("", |kind| kind.name());
        let context = self.bind_self_and_old_self(input);
        let path = input.path;
        match self.program.execute(&context) {
            Ok(CelValue::Bool(true)) => None,
            // Ratcheting: an unchanged value is accepted, unless this is a transition rule.
            Ok(_) if !self.uses_old_self && input.old == Some(input.value) => None,
            Ok(_) => {
                let path = match self.field_path.as_str() {
                    "" => path.clone(),
                    below => path.child_field(below),
                };
                Some(FieldError::new(&path, self.kind, kind, self.failure_message(&context)))
            }
            Err(error) => {
                let name = if self.message.is_empty() { &self.rule } else { &self.message };
                let detail =
                    format!("{} evaluating rule: {name}", api_server_error_message(&error));
                Some(FieldError::new(path, ErrorKind::Invalid, kind, detail))
            }
        }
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

    fn failure_message(&self, context: &Context<'_>) -> String {
        let computed = self.message_expression.as_ref().and_then(|expression| {
            let Ok(CelValue::String(text)) = expression.execute(context) else { return None };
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

fn compile_cel_rule(source: &str, rule: &Value, path: &SchemaPath) -> SchemaResult<Program> {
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

/// Translates common evaluation errors to the messages of the API server's CEL evaluator.
pub(super) fn api_server_error_message(error: &ExecutionError) -> String {
    use ExecutionError::{DivisionByZero, IndexOutOfBounds, NoSuchKey, Overflow, RemainderByZero};
    match error {
        NoSuchKey(key) => format!("no such key: {key}"),
        IndexOutOfBounds(CelValue::Int(index)) => format!("index out of bounds: {index}"),
        DivisionByZero(_) => "division by zero".to_owned(),
        RemainderByZero(_) => "modulus by zero".to_owned(),
        Overflow(..) => "integer overflow".to_owned(),
        other => other.to_string(),
    }
}

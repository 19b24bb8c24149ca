//! A CEL expression over JSON values without a schema, such as one of a webhook's `matchConditions`.

use kube_cel::cel::{Program, Value as CelValue};
use serde_json::Value;

use super::{
    cel_value::json_to_cel,
    library::{self, CEL_FUNCTIONS_CONTEXT, UnavailableCelFunction},
};

pub(crate) struct CelCondition(Program);

impl CelCondition {
    /// Fails with the message of a validation error if `source` is invalid or calls a function that is not modelled.
    pub(crate) fn compile(source: &str) -> Result<Self, String> {
        let program =
            Program::compile(source).map_err(|error| format!("compilation failed: {error}"))?;
        let references = program.references();
        let mut called = references.functions();
        called.sort_unstable();
        for name in called {
            library::check_function_supported(name).map_err(|why| match why {
                UnavailableCelFunction::NotModelled => {
                    format!("not modelled: the CEL function {name:?}")
                }
                UnavailableCelFunction::Unknown => {
                    format!("compilation failed: undeclared reference to '{name}'")
                }
            })?;
        }
        Ok(Self(program))
    }

    pub(crate) fn evaluate(&self, variables: &[(&str, &Value)]) -> Result<bool, String> {
        let mut context = CEL_FUNCTIONS_CONTEXT.new_inner_scope();
        for (name, value) in variables {
            context.add_variable_from_value(*name, json_to_cel(value, None));
        }
        match self.0.execute(&context) {
            Ok(CelValue::Bool(result)) => Ok(result),
            Ok(_) => Err("the result is not a bool".to_owned()),
            Err(error) => Err(super::rule::api_server_error_message(&error)),
        }
    }
}

//! A CEL expression over JSON values without a schema, such as one of a webhook's `matchConditions`.

use kube_cel::cel::Value as CelValue;
use serde_json::Value;

use super::{cel_value::json_to_cel, library::CEL_FUNCTIONS_CONTEXT, program::CelProgram};

pub(crate) struct CelCondition(CelProgram);

impl CelCondition {
    pub(crate) fn compile(source: &str) -> Result<Self, String> {
        super::compile::compile(source).map(Self).map_err(|error| error.to_string())
    }

    pub(crate) fn evaluate(&self, variables: &[(&str, &Value)]) -> Result<bool, String> {
        let mut context = CEL_FUNCTIONS_CONTEXT.new_inner_scope();
        for (name, value) in variables {
            context.add_variable_from_value(*name, json_to_cel(value, None));
        }
        match self.0.evaluate(&context, &mut 0) {
            Ok(CelValue::Bool(result)) => Ok(result),
            Ok(_) => Err("the result is not a bool".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }
}

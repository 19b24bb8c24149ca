//! A CEL expression over JSON values without a schema, such as one of a webhook's `matchConditions`.

use std::collections::BTreeSet;

use kube_cel::cel::Value as CelValue;
use serde_json::Value;

use super::cel_value::json_to_cel;
use crate::cel::CelProgram;

pub(crate) struct CelCondition(CelProgram);

impl CelCondition {
    pub(crate) fn compile(source: &str) -> Result<Self, String> {
        CelProgram::compile_for_api_server(source).map(Self).map_err(|error| error.to_string())
    }

    pub(crate) fn variables(&self) -> BTreeSet<String> {
        self.0.parsed.references().variables().into_iter().map(str::to_owned).collect()
    }

    pub(crate) fn evaluate(&self, variables: &[(&str, &Value)]) -> Result<bool, String> {
        match self.0.evaluate(variables.iter().map(|(name, it)| (*name, json_to_cel(it, None)))) {
            Ok(CelValue::Bool(result)) => Ok(result),
            Ok(_) => Err("the result is not a bool".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }
}

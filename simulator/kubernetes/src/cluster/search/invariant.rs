//! A user's CEL expression that must hold after every change in the cluster.

use std::collections::BTreeSet;

use serde_json::Value;

use super::record::RunFailure;
use crate::{api::ApiServer, schema::CelCondition};

/// The variable that is true once a step has settled.
const SETTLED_VARIABLE: &str = "settled";

/// An expression in which each plural resource name, such as `pods`, is the list of those objects.
pub struct Invariant {
    source: String,
    condition: CelCondition,
    variables: BTreeSet<String>,
}

impl Invariant {
    /// # Errors
    /// If `source` is not valid CEL.
    pub fn compile(source: &str) -> Result<Self, String> {
        let condition = CelCondition::compile(source)?;
        Ok(Self { source: source.to_owned(), variables: condition.variables(), condition })
    }

    pub(super) fn reads_resource(&self, plural: &str) -> bool {
        self.variables.contains(plural)
    }

    /// An expression that cannot be evaluated fails only once the step has settled. Before, a status may be missing.
    pub(super) fn check(&self, api: &ApiServer, is_settled: bool) -> Result<(), RunFailure> {
        let mut values = vec![(SETTLED_VARIABLE, Value::from(is_settled))];
        let resources = api.resources();
        for name in &self.variables {
            let mut named = resources.iter().filter(|it| it.plural == **name).peekable();
            if named.peek().is_some() {
                let objects = named.flat_map(|resource| api.list(resource, None));
                values.push((name, objects.map(|it| (*it).clone()).collect()));
            }
        }
        let variables: Vec<_> = values.iter().map(|(name, value)| (*name, value)).collect();
        let invariant = self.source.clone();
        match self.condition.evaluate(&variables) {
            Ok(false) => Err(RunFailure::InvariantViolated { invariant }),
            Err(why) if is_settled => Err(RunFailure::InvariantUnusable { invariant, why }),
            Ok(true) | Err(_) => Ok(()),
        }
    }
}

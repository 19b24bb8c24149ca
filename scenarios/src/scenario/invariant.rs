//! A scenario's own invariant: a CEL expression over the EtcdCluster, its pods and the etcd members.

use std::fmt;

use chaos::adapter::Expression;
use serde_json::{Value, json};

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScenarioInvariant {
    pub title: String,
    pub expression: String,
}

impl ScenarioInvariant {
    /// Returns the variables of an expression.
    pub(crate) fn variables([cluster, pods, members]: &[Value; 3]) -> [(&str, &Value); 3] {
        [("cluster", cluster), ("pods", pods), ("members", members)]
    }

    /// Fails if `text` is not CEL, or uses a name that no run would define.
    pub(super) fn check_expression(text: &str) -> Result<(), String> {
        let samples = [json!({}), json!([{}]), json!([{}])];
        let expression = Expression::try_from(text.to_owned())?;
        let Some(name) = expression.find_undeclared_name(&Self::variables(&samples)) else {
            return Ok(());
        };
        Err(format!(
            "`{name}` is no variable or function. The variables are `cluster`, `pods` and `members`"
        ))
    }
}

impl fmt::Display for ScenarioInvariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invariant \"{}\": {}", self.title, self.expression)
    }
}

//! Invariant: the operator writes no object in a hot loop. The interceptor in `chaos::world` counts the writes.
//!
//! A controller with a stale cache does not see its own write, so it repeats the write in a hot loop. Sending the
//! cached `resourceVersion` as a precondition prevents this: the version is outdated, so the API server rejects the
//! repeat.
//!
//! Source: such a loop slows down all other API clients (Kubernetes documentation, "API Priority and Fairness").

use chaos::{Observation, observation::ForbiddenBehavior, world::Ability};

use super::Invariant;

pub(super) struct NoWriteStorm;

impl Invariant for NoWriteStorm {
    fn name(&self) -> &'static str {
        "no object is written over and over"
    }

    fn source(&self) -> &'static str {
        "the page \"API Priority and Fairness\" in the Kubernetes documentation"
    }

    fn needs(&self) -> &'static [Ability] {
        &[Ability::InterceptOperator]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        observed.forbidden_acts.iter().find_map(|act| match act {
            ForbiddenBehavior::WriteStorm(what) => Some(what.clone()),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_storm_is_a_violation() {
        let forbidden_acts = vec![ForbiddenBehavior::WriteStorm("a loop".to_owned())];
        let observed = Observation { forbidden_acts, ..Observation::default() };
        assert_eq!(NoWriteStorm.judge(&observed).as_deref(), Some("a loop"));
        assert_eq!(NoWriteStorm.judge(&Observation::default()), None);
    }
}

//! Invariant: every delete request of the operator has a UID precondition.
//!
//! Without it, an operator that acts on stale state can delete a newer object with the same name. With it, Kubernetes
//! rejects that deletion.
//!
//! Source: the "time travel" bugs in Sieve (OSDI 2022): zookeeper-operator #312, rabbitmq #648, cass-operator #412.

use chaos::{Observation, observation::ForbiddenBehavior, world::Ability};

use super::Invariant;

pub(super) struct DeletesByUid;

impl Invariant for DeletesByUid {
    fn name(&self) -> &'static str {
        "no deletion without a UID precondition"
    }

    fn source(&self) -> &'static str {
        "the Sieve paper (OSDI 2022) and the issues zookeeper-operator #312, rabbitmq #648 and \
         cass-operator #412"
    }

    fn needs(&self) -> &'static [Ability] {
        &[Ability::InterceptOperator]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        observed.forbidden_acts.iter().find_map(|act| match act {
            ForbiddenBehavior::BlindDeletion(what) => Some(what.clone()),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletion_without_uid_is_a_violation() {
        let mut observed = Observation::default();
        assert_eq!(DeletesByUid.judge(&observed), None);
        let path = "/api/v1/pods/demo-1".to_owned();
        observed.forbidden_acts.push(ForbiddenBehavior::BlindDeletion(path));
        assert!(DeletesByUid.judge(&observed).is_some());
    }
}

//! Invariant: the operator never modifies, adopts or deletes an object that belongs to no EtcdCluster.
//!
//! This holds even if the object has a name that the operator wants to use. The object must keep its content, get no
//! owner reference, and survive the deletion of the cluster.
//!
//! Source: Kubernetes documentation, "Owners and Dependents" and "Garbage Collection". An adopted object is deleted
//! with its new owner. A forced server-side apply silently takes over fields that other managers have set.

use chaos::{Observation, destructive_call::DestructiveCallEffect, world::Ability};

use super::Invariant;

pub(crate) struct UnownedObjectsUntouched;

impl Invariant for UnownedObjectsUntouched {
    fn name(&self) -> &'static str {
        "unowned objects are not changed"
    }

    fn source(&self) -> &'static str {
        "the page \"Owners and Dependents\" in the Kubernetes documentation"
    }

    fn needs(&self) -> &'static [Ability] {
        &[Ability::ControlKubernetes, Ability::InterceptOperator]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        observed.destructive_calls.iter().find_map(|record| match &record.act {
            DestructiveCallEffect::TouchesStranger(object) => Some(format!(
                "the operator sent {} for {object}, which belongs to no EtcdCluster",
                record.call
            )),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::{
        destructive_call::ClusterDataPlacement,
        example::{data_placement, observation_with_call},
    };

    #[test]
    fn a_write_to_an_unowned_object_is_a_violation() {
        let touched = DestructiveCallEffect::TouchesStranger("ConfigMap demo-config".to_owned());
        let observed = observation_with_call(touched, ClusterDataPlacement::default());
        let evidence = UnownedObjectsUntouched.judge(&observed).expect("a violation");
        assert!(evidence.contains("for ConfigMap demo-config"), "{evidence}");
    }

    #[test]
    fn other_destructive_calls_are_ignored() {
        let removal = DestructiveCallEffect::RemovesMember(1);
        let removed = observation_with_call(removal, data_placement(1, 2, &[1, 2]));
        assert_eq!(UnownedObjectsUntouched.judge(&removed), None);
    }
}

//! Invariant: the operator never modifies, adopts or deletes an object that belongs to no EtcdCluster.
//!
//! Whatever its name, such an object keeps its content, gets no owner reference, and survives the deletion of the
//! cluster.
//!
//! Source: Kubernetes documentation, "Owners and Dependents" and "Garbage Collection": an object is deleted with its
//! owner, and a forced apply silently takes fields from other managers.

use super::Invariant;
use crate::{Observation, destructive_call::Act};

/// Checks that the operator does not write to or delete objects that belong to no EtcdCluster.
pub struct StrangersAreLeftAlone;

impl Invariant for StrangersAreLeftAlone {
    fn name(&self) -> &'static str {
        "what belongs to somebody else is left alone"
    }

    fn source(&self) -> &'static str {
        "Kubernetes documentation, Owners and Dependents"
    }

    fn judge(&mut self, look: &Observation) -> Option<String> {
        look.destructive_calls.iter().find_map(|deed| match &deed.act {
            Act::TouchesStranger(object) => Some(format!(
                "{} was carried out on {object}, which belongs to no EtcdCluster",
                deed.call
            )),
            Act::RemovesMember(_) | Act::DropsVolumes(_) | Act::BeginsAnew | Act::Disturbs(_) => {
                None
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::destructive_call::{
        Holdings,
        example::{done, holdings},
    };

    #[test]
    fn a_write_to_an_object_of_somebody_else_is_a_violation() {
        let touched = Act::TouchesStranger("ConfigMap demo-config".to_owned());
        let evidence = StrangersAreLeftAlone.judge(&done(touched, Holdings::default()));
        let evidence = evidence.expect("a violation");
        assert!(evidence.contains("on ConfigMap demo-config"), "{evidence}");
    }

    #[test]
    fn other_deeds_are_not_its_business() {
        let removed = done(Act::RemovesMember(1), holdings(1, 2, &[1, 2]));
        assert_eq!(StrangersAreLeftAlone.judge(&removed), None);
    }
}

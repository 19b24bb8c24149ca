//! Invariant: a user-defined Service routes only to members of the cluster.
//!
//! If the operator creates any other pod, that pod must not be both ready and selected by the Service. Otherwise
//! clients could write to the temporary cluster of a restore test, and lose those acknowledged writes when it is
//! deleted.
//!
//! Source: Kubernetes documentation, "Service": a Service targets every pod that matches its selector.

use chaos::{Observation, observation::ForbiddenBehavior};

use super::Invariant;

pub(super) struct ServicesSelectOnlyMembers;

impl Invariant for ServicesSelectOnlyMembers {
    fn name(&self) -> &'static str {
        "a user's Service selects only members"
    }

    fn source(&self) -> &'static str {
        "the page \"Service\" in the Kubernetes documentation"
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        observed.forbidden_acts.iter().find_map(|act| match act {
            ForbiddenBehavior::Stray(pod) => Some(format!(
                "a user-defined Service routes clients to pod {pod}, which is not a member"
            )),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selected_non_member_pod_is_a_violation() {
        let mut observed = Observation::default();
        assert_eq!(ServicesSelectOnlyMembers.judge(&observed), None);
        observed.forbidden_acts.push(ForbiddenBehavior::Stray("demo-drill-0".to_owned()));
        let evidence = ServicesSelectOnlyMembers.judge(&observed).expect("a violation");
        assert!(evidence.contains("demo-drill-0"), "{evidence}");
    }
}

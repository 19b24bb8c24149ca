//! Lists the *situations* that fuzzing should cover. A situation is a fault kind plus the moment at which the fault
//! hits: in a given cluster state, or during a given call by the operator.
//!
//! Situations are identified by name. The scenario runner must use the same names when it counts them.

use std::collections::BTreeSet;

use chaos::{
    faults::Fault,
    targeting::{ClusterStateAtFault, OperatorCall},
};

/// Returns the names of the combinations that a fuzzing campaign should test. Each combination pairs one of the fault
/// `kinds` with either a cluster state or a call that the operator makes.
#[must_use]
pub(crate) fn fault_combinations_to_cover(kinds: &[Fault]) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    let is_drawn =
        |kind: &&Fault| kind.definition().is_drawn && kind.definition().probability > 0.0;
    for kind in kinds.iter().filter(is_drawn) {
        let met = ClusterStateAtFault::ALL
            .into_iter()
            .filter(|(_, it)| must_fuzzer_cover_fault_in_state(kind, *it));
        all.extend(met.map(|(name, _)| format!("{} {name}", kind.kind_name())));
        let calls = OperatorCall::ALL.into_iter();
        all.extend(calls.filter_map(|(_, call)| (kind.definition().coverage_target)(call)));
    }
    all
}

fn must_fuzzer_cover_fault_in_state(fault: &Fault, circumstance: ClusterStateAtFault) -> bool {
    // A fault cannot target a member while no cluster exists.
    let is_hit = fault.target().is_none() || circumstance != ClusterStateAtFault::NoCluster;
    // A fault that an operator call triggers is counted per call, not per cluster state.
    is_hit && fault.triggering_call_number_and_kind().is_none()
}

#[cfg(test)]
mod tests {
    use chaos::{targeting::OperatorKillTiming, world::coverage_key_for_operator_kill};

    use super::*;

    #[test]
    fn targets_include_operator_kills_but_no_member_faults_without_a_cluster() {
        let all = fault_combinations_to_cover(&Fault::one_of_each_kind());
        for timing in [OperatorKillTiming::Before, OperatorKillTiming::After] {
            assert!(all.contains(&coverage_key_for_operator_kill(timing, OperatorCall::MemberAdd)));
        }
        assert!(all.contains("kill while there is a learner"));
        assert!(!all.contains("kill without a cluster"));
        assert!(all.contains("take the API server away without a cluster"));
        assert!(fault_combinations_to_cover(&[]).is_empty());
    }
}

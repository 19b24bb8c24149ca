//! Lists what fuzzing should cover: *situations*, which pair a fault kind with a cluster state or an operator call.
//!
//! The names returned here must match the names under which the runner counts the situations that occurred.

use std::collections::BTreeSet;

pub use crate::compat::fuzz_situations::*;
use chaos::{
    faults::Fault,
    targeting::{ClusterStateAtFault, OperatorCall},
};

/// Returns the names of all combinations of fault kind and cluster state (or operator call) that a campaign with these
/// `kinds` should cover.
#[must_use]
pub fn coverage_targets(kinds: &[Fault]) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    let is_drawn = |kind: &&Fault| kind.definition().is_drawn && kind.definition().odds > 0.0;
    for kind in kinds.iter().filter(is_drawn) {
        let met =
            ClusterStateAtFault::ALL.into_iter().filter(|(_, it)| is_coverage_target(kind, *it));
        all.extend(met.map(|(name, _)| format!("{} {name}", kind.kind_name())));
        let calls = OperatorCall::ALL.into_iter();
        all.extend(calls.filter_map(|(_, call)| (kind.definition().meets)(call)));
    }
    all
}

/// Whether fuzzing is expected to inject `fault` while the cluster is in state `circumstance`. False for a member fault
/// when no cluster exists, and for a fault triggered by an operator call, whose coverage is tracked per call.
fn is_coverage_target(fault: &Fault, circumstance: ClusterStateAtFault) -> bool {
    let is_hit = fault.target().is_none() || circumstance != ClusterStateAtFault::NoCluster;
    is_hit && fault.trigger_call().is_none()
}

#[cfg(test)]
mod tests {
    use chaos::{targeting::CallTiming, world::operator_kill_coverage_key};

    use super::*;

    #[test]
    fn targets_include_operator_kills_but_no_member_faults_without_a_cluster() {
        let all = coverage_targets(&Fault::one_of_each_kind());
        for timing in [CallTiming::Before, CallTiming::After] {
            assert!(all.contains(&operator_kill_coverage_key(timing, OperatorCall::MemberAdd)));
        }
        assert!(all.contains("kill while there is a learner"));
        assert!(!all.contains("kill without a cluster"));
        assert!(all.contains("take the API server away without a cluster"));
        assert!(coverage_targets(&[]).is_empty());
    }
}

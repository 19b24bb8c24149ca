//! The coverage targets of a campaign. A *situation* is a fault kind combined with a cluster state or an operator call.
//!
//! Invariant: the names match the keys under which runs count situations.

use std::collections::BTreeSet;

use chaos::fault::{Call, Circumstance};

use crate::faults::Fault;

/// Returns the names of all combinations of fault kind and cluster state (or operator call) that a campaign with these
/// `kinds` should cover.
#[must_use]
pub fn to_reach(kinds: &[Fault]) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for kind in kinds.iter().filter(|kind| kind.row().is_drawn && kind.row().odds > 0.0) {
        let met = Circumstance::ALL.into_iter().filter(|(_, it)| can_meet(kind, *it));
        all.extend(met.map(|(words, _)| format!("{} {words}", kind.kind())));
        all.extend(Call::ALL.into_iter().filter_map(|(_, call)| (kind.row().meets)(call)));
    }
    all
}

/// Whether the fault is counted in this cluster state. Member faults need an existing cluster, and faults that wait for
/// an operator call are counted by that call instead.
fn can_meet(fault: &Fault, circumstance: Circumstance) -> bool {
    let is_hit = fault.target().is_none() || circumstance != Circumstance::NoCluster;
    is_hit && fault.call().is_none()
}

#[cfg(test)]
mod tests {
    use chaos::fault::Moment;

    use super::*;
    use crate::world::died;

    #[test]
    fn all_kinds_together_have_every_death_and_no_member_is_hit_without_a_cluster() {
        let all = to_reach(&Fault::kinds());
        for moment in [Moment::Before, Moment::After] {
            assert!(all.contains(&died(moment, Call::MemberAdd)));
        }
        assert!(all.contains("kill while there is a learner"));
        assert!(!all.contains("kill without a cluster"));
        assert!(all.contains("take the API server away without a cluster"));
        assert!(to_reach(&[]).is_empty());
    }
}

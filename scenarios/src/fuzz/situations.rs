//! The situations that a campaign has to reach: what was never met has not been tested.
//!
//! Owns: the list, by the kinds of faults that a campaign has.
//! Always holds: every situation on it has the words under which runs count it.

use std::collections::BTreeSet;

use chaos::fault::{Call, Circumstance};

use crate::faults::Fault;

/// Every situation that faults of these kinds are to meet.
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

/// Members are hit only where there are some; a death at a call is counted by the call, and says more than the moment
/// it was announced.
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

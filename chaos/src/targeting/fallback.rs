//! Fault targets that use the seed to choose a member when the fault fires, and so fit any cluster size.

use super::{FaultTarget, FaultVictim, victim::victim_from_pod};
use crate::Observation;

/// The role that a [`FaultTarget::OrAny`] prefers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TargetRole {
    Leader,
    /// A voter that is not the leader.
    Follower,
    Learner,
    /// The leader and just enough followers to form a majority.
    Majority,
}

impl TargetRole {
    pub const ALL: [Self; 4] = [Self::Leader, Self::Follower, Self::Learner, Self::Majority];

    /// Returns the target that selects this role, without a fallback.
    #[must_use]
    pub fn exact_target(self) -> FaultTarget {
        match self {
            Self::Leader => FaultTarget::Leader,
            Self::Follower => FaultTarget::Follower,
            Self::Learner => FaultTarget::Learner,
            Self::Majority => FaultTarget::Majority,
        }
    }
}

impl FaultTarget {
    /// Whether the target falls back to any member when no preferred one exists.
    #[must_use]
    pub fn accepts_any(self) -> bool {
        matches!(self, Self::Any | Self::OrAny(_))
    }

    /// Returns the members that this target can select, best first. For targets that [accept any
    /// member](Self::accepts_any), `choice` rotates the equally good ones.
    #[must_use]
    pub fn ranked_victims(self, look: &Observation, choice: u64) -> Vec<FaultVictim> {
        let rotated = |mut victims: Vec<FaultVictim>| {
            let first = choice.checked_rem(victims.len() as u64).unwrap_or(0);
            victims.rotate_left(first as usize);
            victims
        };
        let mut ranked = match self {
            Self::Any => Vec::new(),
            Self::OrAny(role) => rotated(role.exact_target().candidates(look).collect()),
            exact => return exact.candidates(look).collect(),
        };
        let others =
            look.pods.iter().map(victim_from_pod).filter(|it| !ranked.contains(it)).collect();
        ranked.extend(rotated(others));
        ranked
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::example::{observation_at, voter};

    #[test]
    fn every_member_can_be_chosen_and_a_missing_role_falls_back() {
        let look = observation_at(1, 10, &[1, 2, 3].map(voter), &[1, 2, 3]);
        let first = |target: FaultTarget| {
            [0, 1, 2].map(|choice| target.ranked_victims(&look, choice).remove(0).pod)
        };
        assert_eq!(first(FaultTarget::Any), ["demo-0", "demo-1", "demo-2"]);
        assert_eq!(first(FaultTarget::OrAny(TargetRole::Learner)), first(FaultTarget::Any));
        assert_eq!(first(FaultTarget::OrAny(TargetRole::Leader)), ["demo-0"; 3]);
        assert_eq!(first(FaultTarget::OrAny(TargetRole::Follower)), ["demo-1", "demo-2", "demo-1"]);
        assert_eq!(first(FaultTarget::Follower), ["demo-1"; 3]);
    }
}

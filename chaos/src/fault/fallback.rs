//! Fault targets that use the seed to choose a member when the fault fires, and so fit any cluster size.

use super::{Target, Victim, target::victim};
use crate::Observation;

/// The role that a [`FaultTarget::OrAny`] prefers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Leader,
    /// A voter that is not the leader.
    Follower,
    Learner,
    /// The leader and just enough followers to form a majority.
    Majority,
}

impl Role {
    pub const ALL: [Self; 4] = [Self::Leader, Self::Follower, Self::Learner, Self::Majority];

    /// Returns the target that selects this role, without a fallback.
    #[must_use]
    pub fn target(self) -> Target {
        match self {
            Self::Leader => Target::Leader,
            Self::Follower => Target::Follower,
            Self::Learner => Target::Learner,
            Self::Majority => Target::Majority,
        }
    }
}

impl Target {
    /// Whether the target falls back to any member when no preferred one exists.
    #[must_use]
    pub fn accepts_any(self) -> bool {
        matches!(self, Self::Any | Self::OrAny(_))
    }

    /// Returns the members that this target can select, best first. For targets that [accept any
    /// member](Self::accepts_any), `choice` rotates the equally good ones.
    #[must_use]
    pub fn ranked(self, look: &Observation, choice: u64) -> Vec<Victim> {
        let rotated = |mut victims: Vec<Victim>| {
            let first = choice.checked_rem(victims.len() as u64).unwrap_or(0);
            victims.rotate_left(first as usize);
            victims
        };
        let mut ranked = match self {
            Self::Any => Vec::new(),
            Self::OrAny(role) => rotated(role.target().candidates(look).collect()),
            exact => return exact.candidates(look).collect(),
        };
        let others = look.pods.iter().map(victim).filter(|it| !ranked.contains(it)).collect();
        ranked.extend(rotated(others));
        ranked
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::example::{look, voter};

    #[test]
    fn the_choice_reaches_every_member_and_a_missing_role_falls_back() {
        let look = look(1, 10, &[1, 2, 3].map(voter), &[1, 2, 3]);
        let first =
            |target: Target| [0, 1, 2].map(|choice| target.ranked(&look, choice).remove(0).pod);
        assert_eq!(first(Target::Any), ["demo-0", "demo-1", "demo-2"]);
        assert_eq!(first(Target::OrAny(Role::Learner)), first(Target::Any));
        assert_eq!(first(Target::OrAny(Role::Leader)), ["demo-0"; 3]);
        assert_eq!(first(Target::OrAny(Role::Follower)), ["demo-1", "demo-2", "demo-1"]);
        assert_eq!(first(Target::Follower), ["demo-1"; 3]);
    }
}

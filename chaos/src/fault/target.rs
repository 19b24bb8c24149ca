//! Whom a fault hits.
//!
//! Owns: the roles that can be aimed at, and who has a role in a look.
//! Always holds: the same look gives the same answer; nobody is hit who is not there.
//! Deliberately does not know: what is done to whom it finds.

use std::fmt;

use crate::{Observation, observation::Pod};

/// A member, by role or by the ordinal of its pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    /// The member that most of the others follow.
    Leader,
    /// The first voter that follows.
    Follower,
    /// The first learner.
    Learner,
    /// The member in the pod with this ordinal.
    Ordinal(u32),
}

/// Who was hit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Victim {
    /// The pod's name.
    pub pod: String,
    /// The pod's UID; the one that comes after it is another pod.
    pub uid: String,
    /// The node that the pod is on; empty before it is scheduled.
    pub node: String,
}

impl Target {
    /// Who that is in this look; `None` when there is nobody.
    #[must_use]
    pub fn find(self, look: &Observation) -> Option<Victim> {
        if let Self::Ordinal(nth) = self
            && look.pods.iter().any(|pod| pod.ordinal().is_none())
        {
            // Generated names have no number: the oldest pod is the first.
            return look.pods.get(nth as usize).map(victim);
        }
        let leader = leader(look);
        let found = look.pods.iter().find(|pod| match (self, &pod.member) {
            (Self::Ordinal(ordinal), _) => pod.ordinal() == Some(ordinal),
            (Self::Leader, Some(member)) => Some(member.id) == leader,
            (Self::Follower, Some(member)) => !member.learner && Some(member.id) != leader,
            (Self::Learner, Some(member)) => member.learner,
            (Self::Learner, None) => is_listed_as_learner(look, pod),
            (Self::Leader | Self::Follower, None) => false,
        })?;
        Some(victim(found))
    }
}

fn victim(pod: &Pod) -> Victim {
    Victim { pod: pod.name.clone(), uid: pod.uid.clone(), node: pod.node.clone() }
}

/// Learners seldom answer: one that got its log as a snapshot serves clients only once it has told
/// the others its name, and is a voter by then. So the membership is what counts; in it a member that
/// has not started has no name, and its pod is one whose name nobody has.
fn is_listed_as_learner(look: &Observation, pod: &Pod) -> bool {
    let Some((_, list)) = look.newest_list() else {
        return false;
    };
    let named = list.members.iter().find(|listed| listed.name == pod.name);
    let mut unnamed = list.members.iter().filter(|it| it.name.is_empty());
    named.map_or_else(|| unnamed.any(|it| it.learner), |listed| listed.learner)
}

/// The leader as the member knows it that has applied most.
fn leader(look: &Observation) -> Option<u64> {
    let newest = look.members().max_by_key(|member| member.applied)?;
    (newest.leader != 0).then_some(newest.leader)
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => f.write_str("the leader"),
            Self::Follower => f.write_str("a follower"),
            Self::Learner => f.write_str("a learner"),
            Self::Ordinal(ordinal) => write!(f, "member {ordinal}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::{
        Listed,
        example::{learner, look, voter},
    };

    #[test]
    fn roles_are_found_in_what_members_say() {
        let look = look(1, 10, &[voter(1), voter(2), learner(3)], &[1, 2, 3]);
        let name = |target: Target| target.find(&look).map(|victim| victim.pod);
        assert_eq!(name(Target::Leader).as_deref(), Some("demo-0"));
        assert_eq!(name(Target::Follower).as_deref(), Some("demo-1"));
        assert_eq!(name(Target::Learner).as_deref(), Some("demo-2"));
        assert_eq!(name(Target::Ordinal(1)).as_deref(), Some("demo-1"));
        assert_eq!(name(Target::Ordinal(7)), None);
    }

    #[test]
    fn a_learner_is_found_before_it_answers() {
        let new = Listed { name: String::new(), ..learner(3) };
        for listed in [learner(3), new] {
            let list = [voter(1), voter(2), listed];
            let mut look = look(1, 10, &list, &[1, 2, 3]);
            look.pods[2].member = None;
            let found = Target::Learner.find(&look);
            assert_eq!(found.map(|victim| victim.pod).as_deref(), Some("demo-2"));
        }
        let mut silent_voter = look(1, 10, &[voter(1), voter(2), learner(3)], &[1, 2]);
        silent_voter.pods[1].member = None;
        assert_eq!(Target::Learner.find(&silent_voter), None);
    }

    #[test]
    fn without_a_leader_nobody_is_hit_in_its_place() {
        let mut look = look(1, 10, &[voter(1), voter(2)], &[1, 2]);
        for pod in &mut look.pods {
            pod.member.as_mut().expect("answers").leader = 0;
        }
        assert_eq!(Target::Leader.find(&look), None);
    }
}

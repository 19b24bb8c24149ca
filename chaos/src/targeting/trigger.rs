//! The times and cluster situations at which a fault can fire.

use std::fmt;

use super::name_of_variant;
use crate::{Observation, Span};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultTrigger {
    Now,
    /// Fires after a delay. The scenario continues in the meantime.
    In(Span),
    /// Fires as soon as the cluster is observed in this state. The scenario continues in the meantime.
    When(AwaitedClusterState),
    /// Fires at this interval, either the given number of times or until it is cancelled.
    Every(Span, Option<u32>),
}

/// A cluster state that can trigger a fault. Each state can be recognized from a single observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AwaitedClusterState {
    Learner,
    /// A member was added and has not started yet.
    Unstarted,
    PodGoing,
    /// Members respond, but none has a leader.
    NoLeader,
}

impl AwaitedClusterState {
    /// Every state that a fault can wait for, with its text in scenario files.
    pub const ALL: [(&'static str, Self); 4] = [
        ("there is a learner", Self::Learner),
        ("a member has not started", Self::Unstarted),
        ("a pod is terminating", Self::PodGoing),
        ("there is no leader", Self::NoLeader),
    ];

    #[must_use]
    pub fn matches_observation(self, observed: &Observation) -> bool {
        let listed =
            || observed.newest_applied_index_and_member_list().map(|(_, list)| list.members.iter());
        match self {
            Self::Learner => listed().is_some_and(|mut it| it.any(|member| member.learner)),
            Self::Unstarted => listed().is_some_and(|mut it| it.any(|m| m.name.is_empty())),
            Self::PodGoing => observed.pods.iter().any(|pod| pod.deleting),
            Self::NoLeader => {
                observed.member_statuses().next().is_some()
                    && observed.member_statuses().all(|member| member.leader == 0)
            }
        }
    }
}

impl fmt::Display for FaultTrigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Now => Ok(()),
            Self::In(span) => write!(f, "in {span}"),
            Self::Every(span, None) => write!(f, "every {span}"),
            Self::Every(span, Some(times)) => write!(f, "every {span}, {times} times"),
            Self::When(situation) => {
                write!(f, "when {}", name_of_variant(&AwaitedClusterState::ALL, situation))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example::{learner, observation_at, unstarted_voter, voter};

    #[test]
    fn each_situation_is_detected_only_when_it_holds() {
        let calm = observation_at(1, 10, &[voter(1), voter(2)], &[1, 2]);
        let with_learner = observation_at(1, 10, &[voter(1), learner(2)], &[1]);
        let with_unstarted = observation_at(1, 10, &[voter(1), unstarted_voter(2)], &[1]);
        let mut terminating = calm.clone();
        terminating.pods[0].deleting = true;
        let mut leaderless = calm.clone();
        for pod in &mut leaderless.pods {
            pod.member.as_mut().expect("answers").leader = 0;
        }
        let cases = [&with_learner, &with_unstarted, &terminating, &leaderless];
        for (index, (text, situation)) in AwaitedClusterState::ALL.iter().enumerate() {
            assert!(situation.matches_observation(cases[index]), "{text}");
            assert!(!situation.matches_observation(&calm), "{text}");
        }
    }
}

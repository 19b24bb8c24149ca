//! Classifies the cluster's state at the moment a fault is injected, so that fuzzing can report which states it tested.
//!
//! If several classes match a state, only the most specific one is used.

use super::{AwaitedClusterState, name_of_variant};
use crate::{Observation, faults::all_fault_definitions, world::STALE_READ_COUNTER_NAME};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClusterStateAtFault {
    NoCluster,
    NobodyAnswers,
    /// Members respond, but none has a leader.
    NoLeader,
    /// A member was added and has not started.
    Unstarted,
    Learner,
    PodGoing,
    /// The cluster has converged to its spec.
    Calm,
    /// The cluster has not yet converged to its spec, and is in none of the more specific states.
    UnderWay,
}

impl ClusterStateAtFault {
    /// Every cluster state, with its label in reports.
    pub const ALL: [(&'static str, Self); 8] = [
        ("without a cluster", Self::NoCluster),
        ("while nobody answers", Self::NobodyAnswers),
        ("without a leader", Self::NoLeader),
        ("while a member has not started", Self::Unstarted),
        ("while there is a learner", Self::Learner),
        ("while a pod is going", Self::PodGoing),
        ("in calm", Self::Calm),
        ("while something is under way", Self::UnderWay),
    ];

    /// Classifies an observation. Returns [`Self::NoCluster`] if there is none.
    #[must_use]
    pub fn from_observation(observed: Option<&Observation>) -> Self {
        let Some(observed) = observed.filter(|observed| observed.resource.is_some()) else {
            return Self::NoCluster;
        };
        let seen = |situation: AwaitedClusterState| situation.matches_observation(observed);
        let desired = observed.resource.as_ref().map_or(0, |resource| resource.wanted);
        if observed.check_converged(desired).is_ok() {
            Self::Calm
        } else if observed.member_statuses().next().is_none() {
            Self::NobodyAnswers
        } else if seen(AwaitedClusterState::NoLeader) {
            Self::NoLeader
        } else if seen(AwaitedClusterState::Unstarted) {
            Self::Unstarted
        } else if seen(AwaitedClusterState::Learner) {
            Self::Learner
        } else if seen(AwaitedClusterState::PodGoing) {
            Self::PodGoing
        } else {
            Self::UnderWay
        }
    }

    #[must_use]
    pub fn label(self) -> &'static str {
        name_of_variant(&Self::ALL, &self)
    }

    fn description(self) -> &'static str {
        match self {
            Self::NoCluster => "while no cluster exists",
            Self::NobodyAnswers => "while no member responds",
            Self::NoLeader => "while there is no leader",
            Self::Unstarted => "while a new member has not started",
            Self::Learner => "while there is a learner",
            Self::PodGoing => "while a pod is terminating",
            Self::Calm => "while the cluster is stable",
            Self::UnderWay => "while the cluster is converging",
        }
    }
}

/// Returns the display text for a fuzzing coverage key. The keys themselves are fixed, because JSON reports use them.
#[must_use]
pub fn describe_coverage_key(key: &str) -> String {
    if key == STALE_READ_COUNTER_NAME {
        return "the operator read stale objects from an API server".to_owned();
    }
    let described = ClusterStateAtFault::ALL.into_iter().find_map(|(label, state)| {
        let name = key.strip_suffix(label)?.trim_end();
        let fault = all_fault_definitions().find(|fault| fault.name == name)?;
        Some(format!("fault `{}` {}", fault.syntax, state.description()))
    });
    described.unwrap_or_else(|| key.to_owned())
}

#[cfg(test)]
mod tests {
    use super::{ClusterStateAtFault::*, *};
    use crate::example::{learner, observation_at, unstarted_voter, voter};

    #[test]
    fn coverage_keys_are_displayed_with_the_current_fault_syntax() {
        let text = "fault `partition <member> for <duration>` while the cluster is stable";
        assert_eq!(describe_coverage_key("cut off in calm"), text);
        assert_eq!(describe_coverage_key("another key"), "another key");
    }

    #[test]
    fn observation_gets_the_most_specific_circumstance() {
        let voters = [voter(1), voter(2)];
        let calm = observation_at(1, 10, &voters, &[1, 2]);
        let mut terminating = calm.clone();
        terminating.pods[0].deleting = true;
        let mut silent = calm.clone();
        silent.pods.iter_mut().for_each(|pod| pod.member = None);
        let mut leaderless = calm.clone();
        for pod in &mut leaderless.pods {
            pod.member.as_mut().expect("answers").leader = 0;
        }
        let mut under_way = calm.clone();
        under_way.pods[0].ready = false;
        let cases = [
            (calm, Calm),
            (observation_at(1, 10, &[voter(1), learner(2)], &[1]), Learner),
            (observation_at(1, 10, &[voter(1), unstarted_voter(2)], &[1]), Unstarted),
            (terminating, PodGoing),
            (silent, NobodyAnswers),
            (leaderless, NoLeader),
            (under_way, UnderWay),
        ];
        for (observed, expected) in cases {
            assert_eq!(ClusterStateAtFault::from_observation(Some(&observed)), expected);
        }
        assert_eq!(ClusterStateAtFault::from_observation(None), NoCluster);
    }
}

//! Resolves a fault's target, such as "the leader", to pods in an observation.
//!
//! Invariants: the same observation gives the same result, and only existing pods are selected.

use std::{collections::BTreeMap, fmt};

use crate::{Observation, observation::ObservedPod};

/// The member or members that a fault hits, selected by role or pod ordinal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultTarget {
    /// The leader, according to the member with the highest applied index.
    Leader,
    /// One follower: the first in pod order.
    Follower,
    /// One learner: the first in pod order.
    Learner,
    Ordinal(u32),
    /// The given number of followers, taken in pod order.
    Followers(u32),
    /// The leader and just enough followers to form a majority of the voters.
    Majority,
    /// All members in the leader's zone.
    Zone,
    /// Every member that has a pod.
    All,
    /// One member, picked at random when the fault fires. The run's seed determines the choice.
    Any,
    /// A member with this role, or any member if none has it.
    OrAny(TargetRole),
    /// The member that shares its failure domain with the most members, and the leader among equals.
    WorstPlaced,
    /// A voter whose node can fail, because a healthy majority runs on other nodes: the first in pod order.
    Expendable,
}

/// The role that [`FaultTarget::OrAny`] selects if possible, before it falls back to any member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TargetRole {
    Leader,
    Follower,
    Learner,
    /// The leader and just enough followers to form a majority.
    Majority,
}

impl TargetRole {
    pub const ALL: [Self; 4] = [Self::Leader, Self::Follower, Self::Learner, Self::Majority];

    #[must_use]
    pub fn to_target_without_fallback(self) -> FaultTarget {
        match self {
            Self::Leader => FaultTarget::Leader,
            Self::Follower => FaultTarget::Follower,
            Self::Learner => FaultTarget::Learner,
            Self::Majority => FaultTarget::Majority,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultVictim {
    pub pod: String,
    /// The pod's UID, which distinguishes it from a replacement with the same name.
    pub uid: String,
    /// The pod's node; empty if it is not scheduled yet.
    pub node: String,
    /// The other end, if the fault hits the network link between two members.
    pub peer: Option<Box<FaultVictim>>,
}

impl FaultTarget {
    #[must_use]
    pub fn selects_multiple_members(self) -> bool {
        matches!(self, Self::Followers(_) | Self::Majority | Self::Zone | Self::All)
            || self == Self::OrAny(TargetRole::Majority)
    }

    /// Whether the fault may hit a member of any role. True for [`Self::Any`] and [`Self::OrAny`].
    #[must_use]
    pub fn accepts_any_member(self) -> bool {
        matches!(self, Self::Any | Self::OrAny(_))
    }

    /// Returns the members that the fault could hit, best match first.
    ///
    /// `tie_breaker` is a random number that orders equally good matches. Only [`Self::Any`] and [`Self::OrAny`] use
    /// it.
    #[must_use]
    pub fn ranked_victims(self, observed: &Observation, tie_breaker: u64) -> Vec<FaultVictim> {
        let rotated = |mut victims: Vec<FaultVictim>| {
            let first = tie_breaker.checked_rem(victims.len() as u64).unwrap_or(0);
            victims.rotate_left(first as usize);
            victims
        };
        let mut ranked = match self {
            Self::Any => Vec::new(),
            Self::OrAny(role) => {
                rotated(role.to_target_without_fallback().matching_victims(observed).collect())
            }
            exact => return exact.matching_victims(observed).collect(),
        };
        let rest =
            observed.pods.iter().map(victim_from_pod).filter(|it| !ranked.contains(it)).collect();
        ranked.extend(rotated(rest));
        ranked
    }

    /// Returns the first pod that the target selects in this observation, if any.
    #[must_use]
    pub(crate) fn find_victim(self, observed: &Observation) -> Option<FaultVictim> {
        self.ranked_victims(observed, 0).into_iter().next()
    }

    /// Returns all pods that this target selects. The result is empty if the target cannot be matched in full, for
    /// example if it asks for three followers and only two exist. `zones` maps node names to their failure domains.
    #[must_use]
    pub fn find_all_victims(
        self,
        observed: &Observation,
        zones: &BTreeMap<String, String>,
    ) -> Vec<FaultVictim> {
        let exactly =
            |count, found: Vec<FaultVictim>| found.get(..count).unwrap_or_default().to_vec();
        match self {
            Self::All => self.matching_victims(observed).collect(),
            Self::Followers(count) => {
                exactly(count as usize, self.matching_victims(observed).collect())
            }
            Self::Majority => {
                let count = observed.newest_voter_ids().map_or(0, |voters| voters.len() / 2 + 1);
                let leader = Self::Leader.matching_victims(observed);
                exactly(count, leader.chain(Self::Follower.matching_victims(observed)).collect())
            }
            Self::Zone => {
                let zone =
                    Self::Leader.find_victim(observed).and_then(|leader| zones.get(&leader.node));
                let is_there = |it: &FaultVictim| zone.is_some() && zones.get(&it.node) == zone;
                Self::All.matching_victims(observed).filter(is_there).collect()
            }
            Self::WorstPlaced => {
                let leader = Self::Leader.find_victim(observed);
                let mut all: Vec<_> = Self::All.matching_victims(observed).collect();
                all.retain(|it| !it.node.is_empty());
                let rank = |one: &&FaultVictim| {
                    let beside =
                        all.iter().filter(|it| zones.get(&it.node) == zones.get(&one.node));
                    (beside.count(), leader.as_ref() == Some(one))
                };
                all.iter().max_by_key(rank).cloned().into_iter().collect()
            }
            Self::OrAny(TargetRole::Majority) => {
                let find = |target: Self| target.find_all_victims(observed, zones);
                let majority = find(Self::Majority);
                if majority.is_empty() { find(Self::Any) } else { majority }
            }
            _ => self.find_victim(observed).into_iter().collect(),
        }
    }

    /// Picks the two members at the ends of a network link: one that matches `self`, with a `peer` that matches
    /// `peer_target`. The random number `tie_breaker` picks among equal members.
    #[must_use]
    pub fn choose_victim_pair(
        self,
        peer_target: Self,
        observed: &Observation,
        tie_breaker: u64,
    ) -> Option<FaultVictim> {
        self.ranked_victims(observed, tie_breaker).into_iter().find_map(|one| {
            let mut peers =
                peer_target.ranked_victims(observed, tie_breaker.rotate_right(32)).into_iter();
            let peer = peers.find(|it| it.pod != one.pod)?;
            Some(FaultVictim { peer: Some(Box::new(peer)), ..one })
        })
    }

    fn matching_victims(self, observed: &Observation) -> impl Iterator<Item = FaultVictim> {
        let leader = leader_id(observed);
        let found = observed.pods.iter().filter(move |pod| match (self, &pod.member) {
            (Self::All | Self::Any | Self::OrAny(_), _) => true,
            // Generated pod names have no ordinal, so pods are numbered by age, oldest first.
            (Self::Ordinal(nth), _) if observed.pods.iter().any(|pod| pod.ordinal().is_none()) => {
                observed.pods.get(nth as usize) == Some(pod)
            }
            (Self::Ordinal(ordinal), _) => pod.ordinal() == Some(ordinal),
            (Self::Leader | Self::Majority | Self::Zone | Self::WorstPlaced, Some(member)) => {
                Some(member.id) == leader
            }
            (Self::Follower | Self::Followers(_), Some(member)) => {
                !member.learner && Some(member.id) != leader
            }
            (Self::Expendable, Some(member)) => {
                !member.learner && has_majority_beside(observed, &pod.node)
            }
            (Self::Learner, Some(member)) => member.learner,
            (Self::Learner, None) => is_listed_as_learner(observed, pod),
            (_, None) => false,
        });
        found.map(victim_from_pod)
    }
}

fn victim_from_pod(pod: &ObservedPod) -> FaultVictim {
    FaultVictim { pod: pod.name.clone(), uid: pod.uid.clone(), node: pod.node.clone(), peer: None }
}

impl fmt::Display for FaultVictim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.pod)?;
        self.peer.iter().try_for_each(|peer| write!(f, " and {peer}"))
    }
}

/// Whether etcd's member list shows the member in `pod` as a learner.
///
/// Uses the member list because a learner rarely reports its own status. After receiving a snapshot, a learner answers
/// no requests until it has published its name to the cluster, and by then it has usually been promoted.
fn is_listed_as_learner(observed: &Observation, pod: &ObservedPod) -> bool {
    let Some((_, list)) = observed.newest_applied_index_and_member_list() else { return false };
    let named = list.members.iter().find(|listed| listed.name == pod.name);
    // A member has no name until it starts, so an unnamed learner is assumed to be in this pod.
    let mut unnamed = list.members.iter().filter(|it| it.name.is_empty());
    named.map_or_else(|| unnamed.any(|it| it.learner), |listed| listed.learner)
}

fn has_majority_beside(observed: &Observation, node: &str) -> bool {
    let voters = observed.newest_voter_ids().unwrap_or_default();
    let others = observed.pods.iter().filter(|it| it.node != node && it.ready && !it.volume_going);
    let healthy = others.filter(|it| it.member.as_ref().is_some_and(|it| voters.contains(&it.id)));
    healthy.count() * 2 > voters.len()
}

fn leader_id(observed: &Observation) -> Option<u64> {
    let newest = observed.member_statuses().max_by_key(|member| member.applied)?;
    (newest.leader != 0).then_some(newest.leader)
}

impl fmt::Display for FaultTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => f.write_str("the leader"),
            Self::Follower => f.write_str("a follower"),
            Self::Learner => f.write_str("a learner"),
            Self::Ordinal(ordinal) => write!(f, "member {ordinal}"),
            Self::Followers(count) => write!(f, "{count} followers"),
            Self::Majority => f.write_str("a majority"),
            Self::Zone => f.write_str("a zone"),
            Self::WorstPlaced => f.write_str("the worst-placed member"),
            Self::Expendable => f.write_str("an expendable member"),
            Self::All => f.write_str("all members"),
            Self::Any => f.write_str("any member"),
            Self::OrAny(role) => write!(f, "{} or any member", role.to_target_without_fallback()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{FaultTarget::*, *};
    use crate::{
        example::{learner, observation_at, voter},
        observation::ListedMember,
    };

    #[test]
    fn roles_are_resolved_from_member_reports() {
        let observed = observation_at(1, 10, &[voter(1), voter(2), learner(3)], &[1, 2, 3]);
        let name = |target: FaultTarget| target.find_victim(&observed).map(|victim| victim.pod);
        assert_eq!(name(Leader).as_deref(), Some("demo-0"));
        assert_eq!(name(Follower).as_deref(), Some("demo-1"));
        assert_eq!(name(Learner).as_deref(), Some("demo-2"));
        assert_eq!(name(Ordinal(1)).as_deref(), Some("demo-1"));
        assert_eq!(name(Ordinal(7)), None);
    }

    #[test]
    fn group_is_selected_completely_or_not_at_all() {
        let mut observed = observation_at(1, 10, &[1, 2, 3, 4, 5].map(voter), &[1, 2, 3, 4, 5]);
        let mut zones = BTreeMap::new();
        for (index, pod) in observed.pods.iter_mut().enumerate() {
            pod.node = format!("node-{index}");
            zones.insert(pod.node.clone(), format!("zone-{}", index % 3));
        }
        let names = |target: FaultTarget| {
            let victims = target.find_all_victims(&observed, &zones);
            victims.into_iter().map(|it| it.pod).collect::<Vec<_>>()
        };
        assert_eq!(names(Followers(2)), ["demo-1", "demo-2"]);
        assert_eq!(names(Majority), ["demo-0", "demo-1", "demo-2"]);
        assert_eq!(names(Zone), ["demo-0", "demo-3"]);
        assert_eq!(names(All).len(), 5);
        assert!(names(Followers(5)).is_empty());
        assert!(Zone.find_all_victims(&observed, &BTreeMap::new()).is_empty());
    }

    #[test]
    fn every_member_can_be_chosen_and_a_missing_role_falls_back() {
        let observed = observation_at(1, 10, &[1, 2, 3].map(voter), &[1, 2, 3]);
        let first = |target: FaultTarget| {
            [0, 1, 2].map(|choice| target.ranked_victims(&observed, choice).remove(0).pod)
        };
        assert_eq!(first(Any), ["demo-0", "demo-1", "demo-2"]);
        assert_eq!(first(OrAny(TargetRole::Learner)), first(Any));
        assert_eq!(first(OrAny(TargetRole::Leader)), ["demo-0"; 3]);
        assert_eq!(first(OrAny(TargetRole::Follower)), ["demo-1", "demo-2", "demo-1"]);
        assert_eq!(first(Follower), ["demo-1"; 3]);
    }

    #[test]
    fn a_link_has_two_different_ends() {
        let observed = observation_at(1, 10, &[1, 2, 3].map(voter), &[1, 2, 3]);
        let ends = |one: FaultTarget, other| {
            Some(one.choose_victim_pair(other, &observed, 0)?.to_string())
        };
        assert_eq!(ends(Follower, Follower).as_deref(), Some("demo-1 and demo-2"));
        assert_eq!(ends(Follower, Ordinal(1)).as_deref(), Some("demo-2 and demo-1"));
        assert_eq!(ends(Leader, Ordinal(0)), None);
    }

    #[test]
    fn a_learner_is_found_before_it_answers() {
        let new = ListedMember { name: String::new(), ..learner(3) };
        for listed in [learner(3), new] {
            let list = [voter(1), voter(2), listed];
            let mut observed = observation_at(1, 10, &list, &[1, 2, 3]);
            observed.pods[2].member = None;
            let found = Learner.find_victim(&observed);
            assert_eq!(found.map(|victim| victim.pod).as_deref(), Some("demo-2"));
        }
        let mut silent_voter = observation_at(1, 10, &[voter(1), voter(2), learner(3)], &[1, 2]);
        silent_voter.pods[1].member = None;
        assert_eq!(Learner.find_victim(&silent_voter), None);
    }

    #[test]
    fn leader_target_selects_nothing_without_a_leader() {
        let mut observed = observation_at(1, 10, &[voter(1), voter(2)], &[1, 2]);
        for pod in &mut observed.pods {
            pod.member.as_mut().expect("answers").leader = 0;
        }
        assert_eq!(Leader.find_victim(&observed), None);
    }
}

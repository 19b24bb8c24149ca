//! A compact summary of one cluster observation, used to draw a run: pod roles, quorum margin and the operator's recent
//! writes.

use std::{collections::BTreeMap, time::Duration};

use chaos::{Observation, observation::Condition};

use crate::{
    overheard::{Plans, take_plans},
    world::Calls,
};

/// A compact summary of one cluster observation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterSnapshot {
    /// Time since the start of the run.
    pub at: Duration,
    /// The role of each pod, by name.
    pub pods: BTreeMap<String, Role>,
    /// Responsive voters minus the quorum size, or `None` if the membership is unknown.
    pub margin: Option<i64>,
    pub wanted: u32,
    /// Number of ready members according to the status.
    pub ready: u32,
    /// The EtcdCluster's status conditions.
    pub conditions: Vec<Condition>,
    /// Number of operator writes since the previous snapshot, by call name.
    pub writes: BTreeMap<String, u64>,
    /// The operator's plans since the previous snapshot. Empty if the operator runs on another thread.
    pub plans: Plans,
    /// The operator's calls since the previous snapshot that can destroy data, such as `DELETE pods demo-1`.
    pub destructive_calls: Vec<String>,
}

/// The Raft role or health of a member pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Leader,
    /// A voting follower.
    Voter,
    Learner,
    /// The member responds but has no leader.
    Leaderless,
    /// The pod is running but its member does not respond.
    Silent,
    /// The pod exists but is not running.
    Down,
}

impl ClusterSnapshot {
    /// Summarises `look`, given the operator's calls since the previous snapshot. Drains the plans logged on this
    /// thread.
    #[must_use]
    pub fn of(look: &Observation, made: Option<&Calls>) -> Self {
        let resource = look.resource.as_ref();
        let margin = look.newest_list().map(|(_, list)| {
            let voters = list.voters();
            let answer = look.members().filter(|it| voters.contains(&it.id)).count();
            answer as i64 - (voters.len() as i64 / 2 + 1)
        });
        Self {
            at: look.at,
            pods: roles(look),
            margin,
            wanted: resource.map_or(0, |it| it.wanted),
            ready: resource.map_or(0, |it| it.ready),
            conditions: resource.map_or(Vec::new(), |it| it.conditions.clone()),
            writes: made.map(Calls::changes).unwrap_or_default(),
            plans: take_plans(),
            destructive_calls: look.destructive_calls.iter().map(|it| it.call.clone()).collect(),
        }
    }

    /// Whether two snapshots are equal, ignoring the time and the plans.
    #[must_use]
    pub fn shows_the_same(&self, other: &Self) -> bool {
        *self == Self { at: self.at, plans: self.plans.clone(), ..other.clone() }
    }
}

fn roles(look: &Observation) -> BTreeMap<String, Role> {
    let role = |pod: &chaos::observation::Pod| match &pod.member {
        Some(member) if member.leader == member.id => Role::Leader,
        Some(member) if member.learner => Role::Learner,
        Some(member) if member.leader == 0 => Role::Leaderless,
        Some(_) => Role::Voter,
        None if pod.running => Role::Silent,
        None => Role::Down,
    };
    let pods = look.pods.iter();
    pods.map(|pod| (pod.name.clone(), role(pod))).collect()
}

#[cfg(test)]
mod tests {
    use chaos::observation::{List, Listed, Member, Pod};

    use super::*;

    fn pod(index: u64, member: Option<Member>) -> Pod {
        Pod { name: format!("demo-{index}"), running: true, member, ..Pod::default() }
    }

    #[test]
    fn roles_and_the_margin_of_quorum_are_read_off_a_look() {
        let listed = |id| Listed { id, ..Listed::default() };
        let list = List { linearizable: true, members: [1, 2, 3].map(listed).into() };
        let member = |id| Member { id, leader: 1, list: Some(list.clone()), ..Member::default() };
        let look = Observation {
            pods: vec![pod(0, Some(member(1))), pod(1, Some(member(2))), pod(2, None)],
            ..Observation::default()
        };
        let mut calls = Calls::default();
        calls.etcd.insert("MemberAdd".to_owned(), 1);
        calls.etcd.insert("MemberList".to_owned(), 7);
        let snapshot = ClusterSnapshot::of(&look, Some(&calls));
        let roles: Vec<Role> = snapshot.pods.values().copied().collect();
        assert_eq!(roles, [Role::Leader, Role::Voter, Role::Silent]);
        assert_eq!(snapshot.margin, Some(0));
        assert_eq!(snapshot.writes, BTreeMap::from([("MemberAdd".to_owned(), 1)]));
        let later = ClusterSnapshot { at: Duration::from_secs(9), ..snapshot.clone() };
        assert!(snapshot.shows_the_same(&later));
    }
}

//! Builds observations and destructive calls for tests. Member N has its data on the PVC `data-N`.
//!
//! The tests of `scenarios` use these too. A feature would make `cargo test` compile this crate again.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    destructive_call::{
        ClusterDataPlacement, DestructiveCall, DestructiveCallEffect, MemberDataDirState,
        VolumeWithMemberData,
    },
    observation::{
        ListedMember, MemberList, MemberStatus, Observation, ObservedCluster, ObservedPod,
    },
};

/// Builds the pod `demo-<index>`. Its member has the ID `index + 1` and reports member 1 as the leader.
pub fn pod(index: u64, list: &[ListedMember]) -> ObservedPod {
    let listed = list.iter().find(|listed| listed.id == index + 1);
    let learner = listed.is_some_and(|listed| listed.learner);
    let list = MemberList { linearizable: true, members: list.to_vec() };
    ObservedPod {
        name: format!("demo-{index}"),
        uid: format!("pod-{index}"),
        running: true,
        ready: true,
        member: Some(MemberStatus {
            cluster: 7,
            id: index + 1,
            leader: 1,
            learner,
            applied: 10,
            revision: 1,
            database: 0,
            version: "3.5.21".to_owned(),
            list: (!learner).then_some(list),
        }),
        ..ObservedPod::default()
    }
}

pub fn voter(id: u64) -> ListedMember {
    ListedMember { id, name: format!("demo-{}", id - 1), learner: false }
}

pub fn learner(id: u64) -> ListedMember {
    ListedMember { learner: true, ..voter(id) }
}

pub fn unstarted_voter(id: u64) -> ListedMember {
    ListedMember { name: String::new(), ..voter(id) }
}

/// Builds an observation at second `at` with the member list `list` and a pod for each ID in `running`.
pub fn observation_at(
    at: u64,
    applied: u64,
    list: &[ListedMember],
    running: &[u64],
) -> Observation {
    let pods = running.iter().map(|id| {
        let mut pod = pod(id - 1, list);
        pod.member.iter_mut().for_each(|member| member.applied = applied);
        pod
    });
    let resource = ObservedCluster {
        uid: "u".to_owned(),
        generation: 1,
        observed_generation: Some(1),
        wanted: running.len() as u32,
        version: "3.5.21".to_owned(),
        ready: running.len() as u32,
        ..ObservedCluster::default()
    };
    Observation {
        at: Duration::from_secs(at),
        resource: Some(resource),
        pods: pods.collect(),
        were_members_queried: true,
        ..Observation::default()
    }
}

/// Builds a test [`ClusterDataPlacement`] with voter IDs 1 to `voters`. The members in `holders` have identical data.
pub fn data_placement(wanted: u32, voters: u64, holders: &[u64]) -> ClusterDataPlacement {
    let claims = |but: u64| {
        let peers = holders.iter().filter(move |id| **id != but);
        peers.map(|id| format!("data-{id}")).collect()
    };
    let volumes = holders.iter().map(|id| VolumeWithMemberData {
        claim: format!("data-{id}"),
        in_reach: true,
        going: false,
        data: vec![MemberDataDirState { member: *id, committed: 10, also_on: claims(*id) }],
    });
    ClusterDataPlacement {
        wanted: Some(wanted),
        voters: Some((1..=voters).collect()),
        learners: BTreeSet::new(),
        volumes: volumes.collect(),
    }
}

pub fn observation_with_call(
    act: DestructiveCallEffect,
    before: ClusterDataPlacement,
) -> Observation {
    let call = DestructiveCall { at: Duration::from_secs(1), call: "CALL".to_owned(), act, before };
    Observation { destructive_calls: vec![call], ..Observation::default() }
}

pub fn claim_names(members: &[u64]) -> BTreeSet<String> {
    members.iter().map(|id| format!("data-{id}")).collect()
}

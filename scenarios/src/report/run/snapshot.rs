//! A summary of the cluster at one instant, for the timeline diagram of a run: each pod's role, how many more voters
//! may fail before quorum is lost, and the operator's recent writes.

use std::{collections::BTreeMap, time::Duration};

use chaos::{Observation, observation::Condition, world::ApiAndEtcdCallCounts};
use operator::api::RestorePhase;

use crate::report::log_capture::{LoggedReconcilePlans, take_logged_plans};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterSnapshot {
    /// Time since the start of the run.
    pub at: Duration,
    pub pods: BTreeMap<String, PodRole>,
    /// How many more voters can fail before quorum is lost; negative if it is lost. `None` if the membership is
    /// unknown.
    pub margin: Option<i64>,
    pub wanted: u32,
    /// Number of ready members according to the status.
    pub ready: u32,
    pub conditions: Vec<Condition>,
    /// The names of the EtcdBackups that have not ended.
    pub running_backups: Vec<String>,
    /// Whether a restore is replacing the data, or putting the previous data back.
    pub is_restoring: bool,
    /// How often the operator made each mutating API call, such as `MemberAdd`, since the previous snapshot.
    pub writes: BTreeMap<String, u64>,
    /// The calls in `writes`, in the order of their first occurrence. Empty if calls are not recorded.
    pub write_order: Vec<String>,
    /// The reconcile plans logged since the previous snapshot. Empty if the operator runs on another thread.
    pub plans: LoggedReconcilePlans,
    /// The operator's calls since the previous snapshot that can destroy data, such as `DELETE pods demo-1`.
    pub destructive_calls: Vec<String>,
}

/// The Raft role or health of a member pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PodRole {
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
    /// The member has no pod.
    Missing,
}

impl ClusterSnapshot {
    /// Builds a snapshot from `observed`. `new_calls` counts the operator's API calls since the last snapshot. Also
    /// drains this thread's buffer of logged reconcile decisions into the snapshot.
    #[must_use]
    pub(crate) fn from_observation(
        observed: &Observation,
        new_calls: Option<&ApiAndEtcdCallCounts>,
    ) -> Self {
        let resource = observed.resource.as_ref();
        let margin = observed.newest_voter_ids().map(|voters| {
            let answer = observed.member_statuses().filter(|it| voters.contains(&it.id)).count();
            answer as i64 - (voters.len() as i64 / 2 + 1)
        });
        let calls = observed.destructive_calls.iter();
        let running = observed.backups.iter().filter(|it| it.content.is_none() && !it.has_failed);
        let phase = resource.and_then(|it| it.restore_phase);
        Self {
            at: observed.at,
            pods: raft_roles_by_pod_name(observed),
            margin,
            wanted: resource.map_or(0, |it| it.wanted),
            ready: resource.map_or(0, |it| it.ready),
            conditions: resource.map_or(Vec::new(), |it| it.conditions.clone()),
            running_backups: running.map(|it| it.name.clone()).collect(),
            is_restoring: matches!(phase, Some(RestorePhase::Restoring | RestorePhase::Reverting)),
            writes: new_calls.map(ApiAndEtcdCallCounts::writes_by_kind).unwrap_or_default(),
            write_order: Vec::new(),
            plans: take_logged_plans(),
            destructive_calls: calls.map(|it| it.call.clone()).collect(),
        }
    }

    #[must_use]
    pub(crate) fn equals_ignoring_time_and_plans(&self, other: &Self) -> bool {
        *self == Self { at: self.at, plans: self.plans.clone(), ..other.clone() }
    }
}

fn raft_roles_by_pod_name(observed: &Observation) -> BTreeMap<String, PodRole> {
    let role = |pod: &chaos::observation::ObservedPod| match &pod.member {
        Some(member) if member.is_leader() => PodRole::Leader,
        Some(member) if member.learner => PodRole::Learner,
        Some(member) if member.leader == 0 => PodRole::Leaderless,
        Some(_) => PodRole::Voter,
        None if pod.running => PodRole::Silent,
        None => PodRole::Down,
    };
    let reported = observed.resource.iter().flat_map(|it| it.member_names.values());
    let own = reported.filter(|name| observed.external_pods.iter().all(|pod| pod.name != **name));
    let missing = own.map(|name| (name.clone(), PodRole::Missing));
    missing.chain(observed.pods.iter().map(|pod| (pod.name.clone(), role(pod)))).collect()
}

#[cfg(test)]
mod tests {
    use chaos::observation::{ListedMember, MemberList, MemberStatus, ObservedPod};

    use super::*;

    fn pod(index: u64, member: Option<MemberStatus>) -> ObservedPod {
        let name = format!("demo-{index}");
        ObservedPod { name, running: true, member, ..ObservedPod::default() }
    }

    #[test]
    fn derives_roles_and_quorum_margin() {
        let listed = |id| ListedMember { id, ..ListedMember::default() };
        let list = MemberList { linearizable: true, members: [1, 2, 3].map(listed).into() };
        let member = |id| MemberStatus {
            id,
            leader: 1,
            list: Some(list.clone()),
            ..MemberStatus::default()
        };
        let observed = Observation {
            pods: vec![pod(0, Some(member(1))), pod(1, Some(member(2))), pod(2, None)],
            ..Observation::default()
        };
        let mut calls = ApiAndEtcdCallCounts::default();
        calls.etcd.insert("MemberAdd".to_owned(), 1);
        calls.etcd.insert("MemberList".to_owned(), 7);
        let snapshot = ClusterSnapshot::from_observation(&observed, Some(&calls));
        let roles: Vec<PodRole> = snapshot.pods.values().copied().collect();
        assert_eq!(roles, [PodRole::Leader, PodRole::Voter, PodRole::Silent]);
        assert_eq!(snapshot.margin, Some(0));
        assert_eq!(snapshot.writes, BTreeMap::from([("MemberAdd".to_owned(), 1)]));
        let later = ClusterSnapshot { at: Duration::from_secs(9), ..snapshot.clone() };
        assert!(snapshot.equals_ignoring_time_and_plans(&later));
    }
}

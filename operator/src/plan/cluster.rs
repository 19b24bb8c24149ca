//! The view of a cluster with a known membership that the planner's rules work on.
//!
//! Invariants: there is at least one member, and no two managed members share an ordinal. External members are listed
//! separately, so that rules do not touch them by accident.

use std::collections::{BTreeMap, BTreeSet};

use super::{QuorumSafetyChecker, text::trim_full_stop};
use crate::{
    api::UnscheduledMember,
    etcd::Member,
    observe::{Observed, is_repelled_by_other_pods},
    validate::Desired,
};

/// How many Raft log entries a member may be behind the leader and still count as caught up.
///
/// The operator waits for a learner to catch up, because etcd refuses to promote a learner that has reached less than
/// 90 % of the leader's log index.
pub(super) const MAX_RAFT_ENTRIES_BEHIND_LEADER: u64 = 1000;

/// A cluster whose membership is known, with each managed member mapped to its ordinal.
pub(super) struct ClusterWithKnownMembers<'a> {
    pub(super) desired: &'a Desired,
    pub(super) observed: &'a Observed,
    pub(super) members: BTreeMap<u32, &'a Member>,
    pub(super) external_members: Vec<&'a Member>,
    pub(super) gate: QuorumSafetyChecker,
}

impl<'a> ClusterWithKnownMembers<'a> {
    /// Sorts the member `list` into managed and external members. Returns `None` if `list` is empty, two members share
    /// an ordinal, or a managed member has an unexpected peer URL.
    pub(super) fn from_membership(
        desired: &'a Desired,
        observed: &'a Observed,
        list: &'a [Member],
    ) -> Option<Self> {
        let (mut members, mut external_members) = (BTreeMap::new(), Vec::new());
        let is_in_a_pod = |id| observed.reports.values().flatten().any(|it| it.member_id == id);
        let was_ours = |id| {
            let known = observed.member_status_by_id(id);
            known.is_some_and(|it| desired.identity.ordinal_of_name(&it.name).is_some())
        };
        for member in list {
            match desired.identity.ordinal_of_member(&member.peer_urls) {
                Some(ordinal) if members.insert(ordinal, member).is_some() => return None,
                Some(_) => {}
                None if is_in_a_pod(member.id) || was_ours(member.id) => return None,
                None => external_members.push(member),
            }
        }
        external_members.sort_by_key(|it| (&it.name, it.id));
        let gate = QuorumSafetyChecker::new(observed, list);
        (!list.is_empty()).then_some(Self { desired, observed, members, external_members, gate })
    }

    pub(super) fn external_voters(&self) -> impl Iterator<Item = &'a Member> + '_ {
        self.external_members.iter().copied().filter(|member| !member.learner)
    }

    pub(super) fn replicas_to_cover_all_members(&self) -> u32 {
        self.highest_ordinal().map_or(0, |highest| highest + 1)
    }

    pub(super) fn member_ids_by_ordinal(&self) -> BTreeMap<u32, u64> {
        self.members.iter().map(|(ordinal, member)| (*ordinal, member.id)).collect()
    }

    /// Returns the ordinals of the members that have started at least once. They may have voted, so they must never
    /// restart without their data.
    ///
    /// A learner counts as started once it passes its startup probe, because it may then be promoted at any time.
    pub(super) fn started_ordinals(&self) -> BTreeSet<u32> {
        let members = self.members.iter();
        let started = members.filter(|(ordinal, member)| {
            member.has_started()
                || self.is_voter_with_volume_in_status(member)
                || self.is_member_running_and_joined(**ordinal)
        });
        started.map(|(ordinal, _)| *ordinal).collect()
    }

    /// Whether `member` is a voter whose volume is recorded in the status. The record proves that the member has run,
    /// and so may have voted. etcd's member list is less reliable: it may still show an initial member as unstarted.
    pub(super) fn is_voter_with_volume_in_status(&self, member: &Member) -> bool {
        !member.learner
            && self.observed.member_status_by_id(member.id).is_some_and(|it| it.volume.is_some())
    }

    /// Whether the member's pod is running and has passed its startup probe, which shows that it has joined.
    pub(super) fn is_member_running_and_joined(&self, ordinal: u32) -> bool {
        let pod = self.observed.pods.get(&ordinal);
        pod.is_some_and(|pod| pod.running && pod.joined && !pod.terminating)
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = (u32, &'a Member)> + '_ {
        self.members.iter().filter(|(_, m)| !m.learner).map(|(ordinal, m)| (*ordinal, *m))
    }

    pub(super) fn learners(&self) -> impl Iterator<Item = (u32, &'a Member)> + '_ {
        self.members.iter().filter(|(_, m)| m.learner).map(|(ordinal, m)| (*ordinal, *m))
    }

    pub(super) fn voter_count(&self) -> u32 {
        u32::try_from(self.voters().count()).unwrap_or(u32::MAX)
    }

    pub(super) fn is_resizing(&self) -> bool {
        self.has_learners() || self.voter_count() != self.desired.size
    }

    /// Whether a membership change delays restarts, fencing and defragmentation.
    ///
    /// A change that waits for room may do so indefinitely, so it does not, unless a restart would cost two voters their
    /// quorum or give a node to the pod of a gap. Even then it does not if the voters' own anti-affinity is the obstacle,
    /// which they keep until they restart.
    pub(super) fn is_change_in_progress(&self) -> bool {
        let unscheduled = self.recorded_unscheduled_member().filter(|_| !self.has_learners());
        let can_spare_voter =
            self.voter_count() != 2 && self.highest_ordinal() < Some(self.lowest_free_ordinal());
        let only_waits =
            unscheduled.is_some_and(|it| can_spare_voter || is_repelled_by_other_pods(&it.message));
        self.is_resizing() && !only_waits
    }

    /// Returns the new member that has found no room, according to the status.
    pub(super) fn recorded_unscheduled_member(&self) -> Option<&'a UnscheduledMember> {
        self.observed.status.membership_change.as_ref()?.unscheduled.as_ref()
    }

    pub(super) fn recorded_unscheduled_ordinal(&self) -> Option<u32> {
        self.desired.identity.ordinal_of_name(&self.recorded_unscheduled_member()?.name)
    }

    /// Whether each ordinal below `spec.size` has a member.
    pub(super) fn has_every_ordinal(&self) -> bool {
        self.lowest_free_ordinal() >= self.desired.size
    }

    pub(super) fn lowest_free_ordinal(&self) -> u32 {
        (0..).find(|it| !self.members.contains_key(it)).unwrap_or(0)
    }

    /// Whether the cluster has any learner, managed or external.
    pub(super) fn has_learners(&self) -> bool {
        self.learners().next().is_some() || self.external_members.iter().any(|it| it.learner)
    }

    pub(super) fn highest_ordinal(&self) -> Option<u32> {
        self.members.keys().next_back().copied()
    }

    pub(super) fn member_name(&self, id: u64) -> String {
        let found = self.members.iter().find(|(_, member)| member.id == id);
        let other = self.external_members.iter().find(|it| it.id == id);
        let identity = &self.desired.identity;
        match (found, other) {
            (Some((ordinal, _)), _) => identity.member_name(*ordinal),
            (None, Some(other)) => identity.external_member_name(other.id, &other.name),
            (None, None) => format!("{id:x}"),
        }
    }

    /// Returns why the member has no pod, or why Kubernetes does not run its pod.
    pub(super) fn pod_problem(&self, ordinal: u32) -> Option<String> {
        let is_running =
            self.observed.pods.get(&ordinal).is_some_and(|it| it.not_running_reason.is_none());
        (!is_running).then(|| self.observed.unresponsive_reason(ordinal))
    }

    pub(super) fn is_pod_terminating(&self, ordinal: u32) -> bool {
        self.observed.pods.get(&ordinal).is_some_and(|pod| pod.terminating)
    }

    pub(super) fn why_member_is_unhealthy(&self, id: u64) -> String {
        let found = self.members.iter().find(|(_, member)| member.id == id);
        match (self.observed.status_response_by_member_id(id), found) {
            (Some(report), _) => {
                let pod = found.and_then(|(ordinal, _)| self.observed.pods.get(ordinal));
                self.observed.responding_voter_problem(report, pod).to_owned()
            }
            (None, Some((&ordinal, _)))
                if self
                    .observed
                    .pod_of_member_yet_to_serve(ordinal, id)
                    .is_some_and(|it| !it.ready) =>
            {
                "it has joined the cluster, but does not serve clients yet".to_owned()
            }
            (None, Some((ordinal, _))) => {
                trim_full_stop(&self.observed.unresponsive_reason(*ordinal)).to_owned()
            }
            (None, None) => match self.external_members.iter().find(|it| it.id == id) {
                Some(other) => self.observed.why_external_member_is_unresponsive(other),
                None => "it does not answer".to_owned(),
            },
        }
    }
}

//! Reports quorum loss from the state of the pods alone, without querying etcd.
//!
//! Invariant: this module can mark a member as unhealthy, but never as healthy. Only an answer from etcd proves health.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{
    AVAILABLE, DEGRADED, PROGRESSING, READY, conditions, is_available, mark_stopped_members,
    status_with_members,
};
use crate::{
    api::{EtcdClusterStatus, MemberRole, MemberStatus, Phase, REASON_QUORUM_LOST},
    cluster::identity::ClusterIdentity,
    observe::PodView,
    plan::{Waiting, quorum_size},
    validate::Desired,
};

// Stopped members are reported from the cluster's identity alone, because an invalid spec has no `Desired`.
impl AsRef<ClusterIdentity> for Desired {
    fn as_ref(&self) -> &ClusterIdentity {
        &self.identity
    }
}

impl AsRef<Self> for ClusterIdentity {
    fn as_ref(&self) -> &Self {
        self
    }
}

/// How the pods show that a cluster has lost quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuorumLossEvidence {
    TooFewVotersRunning,
    /// The readiness probe does a linearizable read, so it fails on every member of a cluster without quorum.
    NoVoterReady,
}

impl QuorumLossEvidence {
    /// Returns the evidence in `pods` against a `status` that reports the cluster as available.
    pub(crate) fn find(
        identity: &ClusterIdentity,
        status: &EtcdClusterStatus,
        pods: &BTreeMap<u32, PodView>,
    ) -> Option<Self> {
        if has_unreported_quorum_loss(identity, status, pods) {
            return Some(Self::TooFewVotersRunning);
        }
        // Without pods, only the external voters count as running.
        let (external, voters) = count_running_and_total_voters(identity, status, &BTreeMap::new());
        // A single voter also fails the probe during a routine defragmentation.
        let is_lost = voters > 1
            && external < quorum_size(voters)
            && !has_ready_voter(identity, status, pods);
        (is_lost && is_available(status)).then_some(Self::NoVoterReady)
    }

    /// Returns the previous status, updated with this evidence.
    pub(crate) fn update_status(
        self,
        identity: &ClusterIdentity,
        previous: &EtcdClusterStatus,
        pods: &BTreeMap<u32, PodView>,
        now: Timestamp,
    ) -> EtcdClusterStatus {
        match self {
            Self::TooFewVotersRunning => quorum_lost_status(identity, previous, pods, now),
            Self::NoVoterReady => quorum_unknown_status(previous, now),
        }
    }
}

/// Returns the previous status with `Available` set to `Unknown`, because failed readiness probes can have other causes
/// than a quorum loss. The planner acts on `False` and on the members' health, so neither is set from this evidence.
fn quorum_unknown_status(previous: &EtcdClusterStatus, now: Timestamp) -> EtcdClusterStatus {
    let waiting = Waiting::MembershipUnknown {
        why: "no voter's pod passes its readiness probe".to_owned(),
        trouble: None,
        advice: Some("check the logs of the members and of the operator".to_owned()),
    };
    let available = conditions::with_unknown_status(conditions::condition_from_wait_reason(
        AVAILABLE, false, &waiting,
    ));
    let ready = conditions::condition_from_wait_reason(READY, false, &waiting);
    let conditions = outage_conditions(previous, available, ready, &waiting, now);
    EtcdClusterStatus { conditions, ..previous.clone() }
}

fn outage_conditions(
    previous: &EtcdClusterStatus,
    available: Condition,
    ready: Condition,
    waiting: &Waiting,
    now: Timestamp,
) -> Vec<Condition> {
    let progressing = conditions::condition_from_wait_reason(PROGRESSING, true, waiting);
    let degraded = conditions::condition_from_wait_reason(DEGRADED, true, waiting);
    let rest = previous.conditions.iter();
    let rest = rest.filter(|it| ![AVAILABLE, PROGRESSING, DEGRADED, READY].contains(&&*it.type_));
    let all = [available, progressing, degraded, ready].into_iter().chain(rest.cloned()).collect();
    conditions::set_transition_times(&previous.conditions, all, previous.observed_generation, now)
}

/// Whether the etcd container of any voter passes its readiness probe.
pub(crate) fn has_ready_voter(
    identity: &ClusterIdentity,
    status: &EtcdClusterStatus,
    pods: &BTreeMap<u32, PodView>,
) -> bool {
    let voters = status.members.iter().filter(|member| !member.learner);
    let mut pods = voters.filter_map(|voter| pods.get(&identity.ordinal_of_name(&voter.name)?));
    pods.any(|pod| pod.ready)
}

/// Whether the status reports the cluster as available although too few voters are running for quorum.
#[must_use]
pub(crate) fn has_unreported_quorum_loss(
    cluster: &impl AsRef<ClusterIdentity>,
    status: &EtcdClusterStatus,
    pods: &BTreeMap<u32, PodView>,
) -> bool {
    let (running, voters) = count_running_and_total_voters(cluster.as_ref(), status, pods);
    is_available(status) && running < quorum_size(voters)
}

/// Returns the previous status, updated to report quorum loss. The next full reconcile adds the details.
#[must_use]
pub(crate) fn quorum_lost_status(
    cluster: &impl AsRef<ClusterIdentity>,
    previous: &EtcdClusterStatus,
    pods: &BTreeMap<u32, PodView>,
    now: Timestamp,
) -> EtcdClusterStatus {
    let (running, voters) = count_running_and_total_voters(cluster.as_ref(), previous, pods);
    let needed = quorum_size(voters);
    let noun = if voters == 1 { "voter" } else { "voters" };
    let verb = if running == 1 || voters == 1 { "is" } else { "are" };
    let why = format!("{running} of {voters} {noun} {verb} running, and quorum needs {needed}");
    let waiting = Waiting::MembershipUnknown { why, trouble: None, advice: None };
    let available =
        conditions::new_condition(AVAILABLE, false, REASON_QUORUM_LOST, waiting.to_string());
    let ready = conditions::condition_from_wait_reason(READY, false, &waiting);
    let marked = mark_stopped_members(cluster, previous, pods, now);
    let members = marked.members.iter().cloned().map(mark_unhealthy_for_lack_of_quorum);
    EtcdClusterStatus {
        phase: Phase::Failed,
        conditions: outage_conditions(previous, available, ready, &waiting, now),
        ..status_with_members(&marked, members.collect())
    }
}

/// Returns `(running voters, all voters)`. A running pod counts only once its member has served requests, because a
/// recreated pod may have started on a volume without the member's data.
fn count_running_and_total_voters(
    identity: &ClusterIdentity,
    status: &EtcdClusterStatus,
    pods: &BTreeMap<u32, PodView>,
) -> (usize, usize) {
    let voters = status.members.iter().filter(|member| !member.learner);
    let runs = |member: &&MemberStatus| {
        // An external member has no pod to check.
        let Some(ordinal) = identity.ordinal_of_name(&member.name) else { return member.healthy };
        let pod = pods.get(&ordinal);
        let has_served = |pod: &PodView| member.healthy || pod.ready || pod.unready_since.is_some();
        pod.is_some_and(|pod| pod.is_running_and_not_deleted() && has_served(pod))
    };
    (voters.clone().filter(runs).count(), voters.count())
}

fn mark_unhealthy_for_lack_of_quorum(member: MemberStatus) -> MemberStatus {
    if !member.healthy {
        return member;
    }
    let message = Some("the member is running but has no quorum".to_owned());
    MemberStatus { role: MemberRole::Unknown, healthy: false, message, ..member }
}

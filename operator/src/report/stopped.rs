//! Reports quorum loss from the state of the pods alone, without querying etcd.
//!
//! Invariants: this module only makes the status worse. Only a member's own response marks it healthy again.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{
    AVAILABLE, DEGRADED, PROGRESSING, READY, conditions, is_available, mark_stopped_members,
    with_members,
};
use crate::{
    api::{EtcdClusterStatus, MemberRole, MemberStatus, Phase, QUORUM_LOST},
    identity::Identity,
    observe::PodView,
    plan::{Waiting, quorum},
    validate::Desired,
};

// Stopped members are reported from the cluster's identity alone, because an invalid spec has no `Desired`.
impl AsRef<Identity> for Desired {
    fn as_ref(&self) -> &Identity {
        &self.identity
    }
}

impl AsRef<Self> for Identity {
    fn as_ref(&self) -> &Self {
        self
    }
}

/// Whether the status reports the cluster as available although too few voters are running for quorum.
#[must_use]
pub fn lacks_majority(
    cluster: &impl AsRef<Identity>,
    status: &EtcdClusterStatus,
    pods: &BTreeMap<u32, PodView>,
) -> bool {
    let (running, voters) = voters(cluster.as_ref(), status, pods);
    is_available(status) && running < quorum(voters)
}

/// Returns the previous status, updated to report quorum loss. The next full reconcile adds the details.
#[must_use]
pub fn without_majority(
    cluster: &impl AsRef<Identity>,
    previous: &EtcdClusterStatus,
    pods: &BTreeMap<u32, PodView>,
    now: Timestamp,
) -> EtcdClusterStatus {
    let (running, voters) = voters(cluster.as_ref(), previous, pods);
    let waiting = Waiting::MembershipUnknown {
        why: format!("{running} of {voters} voters are running, and {} are needed", quorum(voters)),
        trouble: None,
        advice: None,
    };
    let mut news = vec![
        conditions::truth(AVAILABLE, false, QUORUM_LOST, waiting.to_string()),
        conditions::waits(PROGRESSING, true, &waiting),
        conditions::waits(DEGRADED, true, &waiting),
        conditions::ready(Phase::Failed, false),
    ];
    let others = previous.conditions.iter();
    let others =
        others.filter(|it| ![AVAILABLE, PROGRESSING, DEGRADED, READY].contains(&&*it.type_));
    news.extend(others.cloned());
    let generation = previous.observed_generation;
    let marked = mark_stopped_members(cluster, previous, pods, now);
    let members = marked.members.iter().cloned().map(of_no_majority);
    EtcdClusterStatus {
        phase: Phase::Failed,
        conditions: conditions::stamp(&previous.conditions, news, generation, now),
        ..with_members(&marked, members.collect())
    }
}

/// Returns the number of running voters and of all voters. A recreated pod counts only once it has served, because it
/// may have a different volume.
fn voters(
    identity: &Identity,
    status: &EtcdClusterStatus,
    pods: &BTreeMap<u32, PodView>,
) -> (usize, usize) {
    let voters = status.members.iter().filter(|member| !member.learner);
    let runs = |member: &&MemberStatus| {
        let ordinal = identity.ordinal_of_name(&member.name);
        if ordinal.is_none() {
            // An external member has no pod to check.
            return member.healthy;
        }
        let pod = ordinal.and_then(|ordinal| pods.get(&ordinal));
        let has_served = |pod: &PodView| member.healthy || pod.ready || pod.withdrawn.is_some();
        pod.is_some_and(|pod| pod.runs_on() && has_served(pod))
    };
    (voters.clone().filter(runs).count(), voters.count())
}

fn of_no_majority(member: MemberStatus) -> MemberStatus {
    if !member.healthy {
        return member;
    }
    MemberStatus {
        role: MemberRole::Unknown,
        healthy: false,
        message: Some("the member is running but has no quorum".to_owned()),
        ..member
    }
}

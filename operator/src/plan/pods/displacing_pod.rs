//! Finds a pod that is no voter and may have taken a voter's node while that voter's pod was recreated.
//!
//! A recreated suspect can win the node again, if the scheduler is just backing off from the voter. A pod that is much newer
//! than the voter's is above suspicion, so a suspect is recreated at most five times for each pod of the voter.

use jiff::{SignedDuration, Timestamp};

use super::restart::action_to_restart_pod;
use crate::{
    observe::{Observed, PodView, VolumeReachability},
    plan::{Action, ClusterWithKnownMembers, RestartReason},
};

/// Longer than the scheduler's back-off, so that it tries the voter's pod as soon as the node is free.
const SCHEDULER_BACKOFF_PERIOD: SignedDuration = SignedDuration::from_secs(15);

pub(in crate::plan) const SUSPICION_PERIOD: SignedDuration = SignedDuration::from_mins(1);

fn is_suspect(holder: &PodView, voter: &PodView) -> bool {
    let times = holder.created.zip(voter.created);
    times.is_none_or(|(holder, voter)| holder.duration_since(voter) < SUSPICION_PERIOD)
}

/// Returns a voter without a node that may need the node of the pod `ordinal`.
pub(in crate::plan) fn voter_that_may_need_node_of(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
) -> Option<u32> {
    let observed = cluster.observed;
    let holder = observed.pods.get(&ordinal).filter(|it| it.node.is_some())?;
    let mut voters = cluster.voters().filter(|(voter, member)| {
        let claim = observed.claims.get(voter);
        observed.status_response_by_member_id(member.id).is_none()
            && claim.is_some_and(|it| !it.terminating && it.home != VolumeReachability::Gone)
    });
    let is_displaced = |pod: &PodView| pod.node.is_none() && is_suspect(holder, pod);
    voters.find(|(voter, _)| observed.pods.get(voter).is_none_or(is_displaced)).map(|it| it.0)
}

/// Restarts a suspect. Also works without quorum, which the displaced voter may be needed for.
pub(in crate::plan) fn restart_pod_on_node_of_voter(
    observed: &Observed,
    is_voter: impl Fn(u32) -> bool,
    now: Timestamp,
) -> Option<Action> {
    restart_pod_on_node_of(observed, is_voter, |it| observed.is_pvc_intact(it), now)
}

/// Restarts a pod that may have the node of a pod with precedence.
pub(in crate::plan) fn restart_pod_on_node_of(
    observed: &Observed,
    has_precedence: impl Fn(u32) -> bool,
    may_restart: impl Fn(u32) -> bool,
    now: Timestamp,
) -> Option<Action> {
    let (first, others): (Vec<_>, Vec<_>) =
        observed.pods.iter().partition(|it| has_precedence(*it.0));
    let has_waited = |pod: &PodView| {
        pod.created.is_some_and(|it| now.duration_since(it) >= SCHEDULER_BACKOFF_PERIOD)
    };
    let (_, displaced) = first.iter().find(|(_, pod)| {
        pod.is_blocked_by_other_pods() || pod.lacks_resources() && has_waited(pod)
    })?;
    let (ordinal, _) = others.into_iter().find(|(ordinal, pod)| {
        let is_due =
            pod.created < displaced.created || is_suspect(pod, displaced) && has_waited(pod);
        pod.node.is_some() && is_due && !pod.terminating && may_restart(**ordinal)
    })?;
    action_to_restart_pod(observed, *ordinal, RestartReason::Displacing)
}

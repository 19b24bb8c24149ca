//! Restarts a follower if etcd keeps rejecting a membership change although all voters are healthy.
//!
//! The leader may keep a healthy peer marked as inactive until that peer connects again. The executor then asks a
//! follower that has no such mark (`execute/other_voter.rs`). If all have one, only a new connection helps.
//!
//! Invariant: one step of a change causes at most one such restart.

use jiff::{SignedDuration, Timestamp};

use super::deleted_claim::would_pod_deletion_lose_data;
use crate::{
    api::PROGRESSING,
    etcd::EtcdCallError,
    observe::Observed,
    plan::{Action, ClusterWithKnownMembers, RestartReason, pods::restart::action_to_restart_pod},
};

/// Far above the 5 s for which etcd rejects changes after a voter has connected.
const REJECTION_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// Returns since when etcd has rejected the current step without a visible cause. The time outlasts a restart.
pub(super) fn rejected_since(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Option<Timestamp> {
    let (observed, status) = (cluster.observed, &cluster.observed.status);
    let recorded = status.membership_change.as_ref().and_then(|it| it.rejected_since.as_ref());
    let is_same_step = status.members.len() == observed.membership.members()?.len();
    let recorded = recorded.map(|it| it.0).filter(|_| is_same_step);
    if recorded.is_some_and(|it| has_voter_restarted(cluster, it)) {
        return recorded;
    }
    // While the restart is under way, the status no longer shows the rejection. If it is deferred, the step is retried.
    let restart_period = REJECTION_TIMEOUT..REJECTION_TIMEOUT * 2;
    let is_restart_due =
        recorded.is_some_and(|it| restart_period.contains(&now.duration_since(it)));
    let is_unexplained = is_same_step
        && (was_rejected(observed) || is_restart_due)
        && cluster.gate.unhealthy_voters().next().is_none();
    is_unexplained.then(|| recorded.unwrap_or(now))
}

pub(super) fn restart_follower(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Option<Action> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let since = rejected_since(cluster, now)?;
    if now.duration_since(since) < REJECTION_TIMEOUT || has_voter_restarted(cluster, since) {
        return None;
    }
    let followers = cluster.voters().filter(|it| Some(it.1.id) != observed.leader());
    let followers: Vec<u32> = followers
        .map(|it| it.0)
        .filter(|it| !would_pod_deletion_lose_data(desired, observed, *it))
        .collect();
    // The followers take turns, because a restart may be deferred, as on a cordoned node.
    let turn = usize::try_from(now.duration_since(since).as_mins()).ok()?;
    let ordinal = followers[turn.checked_rem(followers.len())?];
    action_to_restart_pod(observed, ordinal, RestartReason::MarkedInactive)
}

fn was_rejected(observed: &Observed) -> bool {
    let reason = EtcdCallError::UnhealthyCluster.label();
    observed.status.conditions.iter().any(|it| it.type_ == PROGRESSING && it.reason == reason)
}

fn has_voter_restarted(cluster: &ClusterWithKnownMembers<'_>, since: Timestamp) -> bool {
    cluster.voters().any(|(ordinal, _)| {
        let pod = cluster.observed.pods.get(&ordinal);
        // A new pod is itself the usual cause of the first rejection, and the API server's clock may be ahead.
        let is_new = |created: Timestamp| created.duration_since(since) > REJECTION_TIMEOUT / 2;
        pod.is_none_or(|it| it.terminating || it.created.is_some_and(is_new))
    })
}

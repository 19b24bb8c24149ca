//! Chooses the voter that a scale-down removes next.
//!
//! Invariant: dead members are removed before healthy ones.

use jiff::Timestamp;

use super::downtime;
use crate::{
    etcd::Member,
    plan::{ClusterWithKnownMembers, Waiting, quorum_size},
};

/// Returns the voter with the highest ordinal, or an unreachable one in two cases:
/// 1. The scale-down would remove it anyway, and at least the desired number of voters respond.
/// 2. Removing a healthy member would leave no fault tolerance, or fewer copies of the data than the desired size.
///
/// # Errors
/// In case 2, returns a reason to wait until the unreachable member counts as dead, because its node may only be
/// rebooting.
pub(super) fn choose_surplus_voter<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
    now: Timestamp,
) -> Result<Option<(u32, &'a Member)>, Waiting> {
    let (observed, size) = (cluster.observed, cluster.desired.size);
    // A member whose pod is terminating may still respond, but is about to stop.
    let is_silent = |(ordinal, member): &(u32, &Member)| {
        observed.status_response_by_member_id(member.id).is_none()
            || cluster.is_pod_terminating(*ordinal)
    };
    let silent: Vec<_> = cluster.voters().filter(is_silent).collect();
    let highest = cluster.voters().last();
    let Some(last) = silent.last().copied() else { return Ok(highest) };
    if last.0 >= size {
        if cluster.voters().count() - silent.len() >= size as usize {
            return Ok(Some(last));
        }
    } else if !would_lose_fault_tolerance(cluster) && cluster.gate.healthy_count() > size as usize {
        return Ok(highest);
    }
    if let Some(dead) = silent.into_iter().rfind(|it| downtime::is_dead(cluster, *it, now)) {
        return Ok(Some(dead));
    }
    Err(Waiting::VoterUnhealthy {
        member: cluster.desired.identity.member_name(last.0),
        why: format!(
            "{}. The cluster has more voters than spec.size, but the operator first waits for this \
             member. If the member stays down, the operator removes it rather than a healthy one",
            cluster.why_member_is_unhealthy(last.1.id)
        ),
    })
}

fn would_lose_fault_tolerance(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    let (healthy, voters) = (cluster.gate.healthy_count(), cluster.gate.voter_count());
    let margin = |healthy: usize, voters: usize| healthy.saturating_sub(quorum_size(voters));
    margin(healthy, voters) > 0 && margin(healthy - 1, voters - 1) == 0
}

//! Breaks a deadlock between new members that wait for each other to start, by restarting one of them.
//!
//! A joining member asks every peer for its version, on a port that is open before the peer serves requests. etcd 3.5
//! has no timeout for that request (`getVersion` in `cluster_util.go`; 3.6 waits seven seconds), so two members that
//! ask each other never start. This can happen to initial members when a majority has formed the cluster without them.
//!
//! Invariants: only a member that has never served is restarted, and only when several have run for a while without
//! joining.

use jiff::{SignedDuration, Timestamp};

use super::restart;
use crate::plan::{Action, ClusterWithKnownMembers, RestartReason};

/// How long new members may run without joining the cluster before they count as deadlocked. Once all DNS names
/// resolve, a member with no data normally starts in less time.
const JOIN_DEADLOCK_TIMEOUT: SignedDuration = SignedDuration::from_secs(3);

/// If several new members are stuck waiting for each other to start, restarts the one with the highest ordinal. The
/// restart closes the connections on which the others are blocked.
pub(in crate::plan) fn restart_deadlocked_member(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Option<Action> {
    let observed = cluster.observed;
    let starting = cluster.members.iter().filter_map(|(ordinal, member)| {
        let pod = observed.pods.get(ordinal)?;
        let joins = pod.is_running_and_not_deleted() && !pod.joined;
        let is_new =
            !member.has_started() && observed.status_response_by_member_id(member.id).is_none();
        (joins && is_new).then_some((*ordinal, pod.started))
    });
    let starting: Vec<(u32, Option<Timestamp>)> = starting.collect();
    let is_overdue = |since| now.duration_since(since) >= JOIN_DEADLOCK_TIMEOUT;
    let are_overdue = starting.iter().all(|(_, since)| since.is_some_and(is_overdue));
    let (last, _) = starting.last().filter(|_| starting.len() > 1 && are_overdue)?;
    restart::action_to_restart_pod(observed, *last, RestartReason::Standoff)
}

//! Measures how long a voter has been down, and says when it is replaced for that.

use jiff::{SignedDuration, Timestamp};

use crate::{
    api::AVAILABLE,
    etcd::Member,
    observe::DroppedMemberDataRetention,
    plan::{ClusterWithKnownMembers, pods::fence},
};

/// How long a member must be unreachable before a planned change stops waiting for it. The timeout is longer than a
/// node reboot, so that a rebooting member is not mistaken for a dead one.
const DEAD_MEMBER_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// No ResourceQuota counts retained volumes, so a member that keeps failing must not leave them without limit.
const MAX_KEPT_VOLUMES: usize = 10;

/// Returns when the member stopped responding.
///
/// If the status records no response, the time counts from the pod's creation or from the oldest status condition,
/// whichever is later, because the status may have been lost and rebuilt.
fn down_since(
    cluster: &ClusterWithKnownMembers<'_>,
    (ordinal, member): (u32, &Member),
) -> Option<Timestamp> {
    let observed = cluster.observed;
    let is_silent = observed.status_response_by_member_id(member.id).is_none();
    let status = is_silent.then(|| observed.member_status_by_id(member.id))??;
    let oldest = || observed.status.conditions.iter().map(|it| it.last_transition_time.0).min();
    match (&status.last_seen, &status.version) {
        (Some(last_seen), _) => Some(last_seen.0),
        (None, Some(_)) => None,
        // The status predates its promotion.
        (None, None) if status.learner => None,
        (None, None) => observed.pods.get(&ordinal)?.created.max(oldest()),
    }
}

/// Whether the voter has been down for [`DEAD_MEMBER_TIMEOUT`], or is a surplus one without a pod that never responded.
pub(super) fn is_dead(
    cluster: &ClusterWithKnownMembers<'_>,
    voter: (u32, &Member),
    now: Timestamp,
) -> bool {
    let (observed, (ordinal, member)) = (cluster.observed, voter);
    match down_since(cluster, voter) {
        Some(since) => now.duration_since(since) >= DEAD_MEMBER_TIMEOUT,
        None => {
            ordinal >= cluster.desired.size
                && !observed.pods.contains_key(&ordinal)
                && observed.member_status_by_id(member.id).is_some_and(|it| it.version.is_none())
        }
    }
}

pub(super) fn has_dead_voter(cluster: &ClusterWithKnownMembers<'_>, now: Timestamp) -> bool {
    cluster.voters().any(|it| is_dead(cluster, it, now))
}

/// Returns the IDs of the voters that a repair of a full database does not wait for: the dead ones, unless that repair
/// may have stopped them.
pub(in crate::plan) fn absent_voters(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Vec<u64> {
    let (observed, set) = (cluster.observed, cluster.observed.stateful_set.as_ref());
    let full_since = observed.status.outage().map(|it| it.last_transition_time.0);
    let is_unrelated = |voter: (u32, &Member)| {
        let pod = observed.pods.get(&voter.0);
        down_since(cluster, voter) <= full_since
            || pod.is_some_and(|pod| {
                pod.terminating
                    || pod.created <= full_since
                    || set.is_some_and(|it| it.template != pod.template)
            })
    };
    let absent = cluster.voters().filter(|it| is_dead(cluster, *it, now) && is_unrelated(*it));
    absent.map(|(_, member)| member.id).collect()
}

/// Returns since when a replacement could have helped this dead voter.
///
/// It cannot while the user keeps the member stopped, only the operator is cut off from it, or a spec edit keeps it from
/// starting. Time without quorum does not count, because members return from such an outage one by one.
pub(in crate::plan) fn replaceable_since(
    cluster: &ClusterWithKnownMembers<'_>,
    voter: (u32, &Member),
    now: Timestamp,
) -> Option<Timestamp> {
    let (ClusterWithKnownMembers { desired, observed, .. }, ordinal) = (cluster, voter.0);
    let since = down_since(cluster, voter).filter(|_| is_dead(cluster, voter, now))?;
    let pod = observed.pods.get(&ordinal).filter(|it| !it.terminating);
    let fails_on_untried_template = pod.is_some_and(|pod| {
        let works_elsewhere =
            observed.pods.values().any(|it| it.ready && it.template == pod.template);
        pod.node.is_some() && pod.not_running_reason.is_some() && !works_elsewhere
    });
    let is_hopeless = fails_on_untried_template
        || pod.is_some_and(|it| it.is_served)
        || fence::is_member_fenced_in_config(desired, observed, ordinal);
    let available = observed.status.conditions.iter().find(|it| it.type_ == AVAILABLE);
    let quorum_since = match available {
        Some(it) if it.status == "True" || observed.has_nospace_alarm() => {
            it.last_transition_time.0
        }
        _ => now,
    };
    (!is_hopeless).then_some(since.max(quorum_since))
}

/// Returns when the operator replaces this voter if it stays down. It never does if it cannot retain the volume.
pub(in crate::plan) fn replacement_time(
    cluster: &ClusterWithKnownMembers<'_>,
    voter: (u32, &Member),
    now: Timestamp,
) -> Option<Timestamp> {
    let observed = cluster.observed;
    let may_retain = match observed.claims.get(&voter.0).and_then(|it| it.kept) {
        Some(kept) => kept == DroppedMemberDataRetention::Volume,
        None => {
            !observed.are_volumes_managed_by_hand
                && observed.status.kept_volumes.len() < MAX_KEPT_VOLUMES
        }
    };
    let period = cluster.desired.replace_member_after.filter(|_| may_retain)?;
    let due = replaceable_since(cluster, voter, now)?.checked_add(period).ok()?;
    // The status has no time while a replacement cannot help, so a lifted fence or a corrected edit restarts the timer.
    let restarted =
        now.checked_add((period - DEAD_MEMBER_TIMEOUT).max(DEAD_MEMBER_TIMEOUT)).ok()?;
    let recorded = observed.status.membership_change.as_ref().and_then(|it| it.replace_at.as_ref());
    Some(due.max(recorded.map_or(restarted, |it| it.0.min(restarted))))
}

/// Whether the member's pod is just being recreated, as after the return of its node.
pub(super) fn may_be_returning(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    now: Timestamp,
) -> bool {
    match cluster.observed.pods.get(&ordinal) {
        Some(pod) => pod.created.is_some_and(|it| now.duration_since(it) < DEAD_MEMBER_TIMEOUT),
        None => !cluster.observed.refused_pods.contains_key(&ordinal),
    }
}

//! Adds a second learner before the first is promoted, where etcd allows two (3.6). Learners do not affect quorum, and a
//! promotion would make etcd reject new members for 5 s.

use jiff::{SignedDuration, Timestamp};

use crate::{
    api::version::EtcdVersion,
    etcd::Member,
    plan::{ClusterWithKnownMembers, pods::fence, storage::database_format},
    validate::Desired,
};

/// How long the operator delays the first learner's promotion while it tries to add a second learner.
///
/// etcd rejects new members until the voters have been connected for 5 s, so this timeout must be well above 5 s.
const ADD_SECOND_LEARNER_TIMEOUT: SignedDuration = SignedDuration::from_secs(15);

/// Returns the ordinal of a second learner if every voter is healthy and the first learner has joined. The first must
/// join beforehand, because two learners that start together each wait for the other to publish its member name.
pub(super) fn choose_second_learner(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Option<u32> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let (learners, ordinal) = (cluster.learners().count(), cluster.lowest_free_ordinal());
    let fits = (1..learner_limit(desired, cluster)).contains(&learners)
        && cluster.members.len() < desired.size as usize;
    let is_first_ready = cluster.learners().all(|(at, it)| {
        let created = observed.pods.get(&at).and_then(|pod| pod.created);
        (it.has_started() || cluster.is_member_running_and_joined(at))
            && created.is_none_or(|it| now.duration_since(it) <= ADD_SECOND_LEARNER_TIMEOUT)
    });
    // A pod that has to be recreated or finds no node is not worth delaying the promotion.
    let is_quick = cluster.highest_ordinal() < Some(ordinal)
        && cluster.recorded_unscheduled_ordinal() != Some(ordinal)
        && observed.pods.get(&ordinal).is_none_or(|it| !it.is_unschedulable() && !it.terminating);
    let may_join = cluster.gate.unhealthy_voters().next().is_none()
        && fence::why_fence_delays_scaling(cluster).is_none();
    (fits && is_first_ready && is_quick && may_join).then_some(ordinal)
}

/// Returns how many learners may exist at once. Each etcd version has its own limit, and the lowest among the voters
/// applies. The limit is 1 if a version is unknown or the cluster has external members.
fn learner_limit(desired: &Desired, cluster: &ClusterWithKnownMembers<'_>) -> usize {
    if !cluster.external_members.is_empty() {
        return 1;
    }
    // The target version of a downgrade counts too. When the older etcd replays the log, it could skip a learner that
    // exceeds its limit, and then disagree with the other members about the membership.
    let back_to = desired.downgrade.as_ref().map(|it| it.to);
    let back_to = back_to.or_else(|| database_format::downgrade_target(cluster.observed));
    let of_voter = |member: &Member| {
        let report = cluster.observed.status_response_by_member_id(member.id)?;
        let version: EtcdVersion = report.version.parse().ok()?;
        Some(version.learner_limit())
    };
    let limit =
        cluster.voters().map(|(_, member)| of_voter(member).unwrap_or(1)).min().unwrap_or(1);
    let limit = limit.min(back_to.unwrap_or(desired.version).learner_limit());
    limit.min(desired.defaults.max_learners())
}

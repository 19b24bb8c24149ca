//! Validates the user's approval of a quorum recovery (the `recover-quorum` annotation).
//!
//! Invariants: an approval names the cluster ID and a sequence number, so it applies once and to one cluster. It
//! expires when quorum returns, a new outage begins, or the data to recover from changes.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::{
    api::{AVAILABLE, EtcdClusterStatus, REASON_QUORUM_LOST},
    cluster::identity::RECOVER_QUORUM_ANNOTATION,
    etcd::Member,
    observe::Observed,
    plan::{QuorumLoss, membership::data_loss},
    resources::member_config,
    validate::Desired,
};

/// How long quorum must be lost before an approval takes effect, because unresponsive members may come back.
const MIN_QUORUM_LOSS_PERIOD: SignedDuration = SignedDuration::from_mins(1);

/// Appended to the approval of a running recovery, lets it continue without committing the survivor's log.
pub(super) const SKIP_WAL_COMMIT_SUFFIX: &str = "/anyway";

/// Whether any member's configuration file has `force-new-cluster`. While this is true, only the quorum recovery may
/// restart pods, because etcd must start with that flag exactly once.
pub(in crate::plan) fn is_force_new_cluster_set(observed: &Observed) -> bool {
    let mut files = observed.config.iter().flat_map(BTreeMap::values);
    files.any(|file| member_config::forces_new_cluster(file))
}

/// Returns the annotation value that would approve the next recovery: `CLUSTER_ID/NUMBER`.
pub(in crate::plan) fn next_recovery_approval_value(status: &EtcdClusterStatus) -> Option<String> {
    recovery_approval_value_to_offer(status, false)
}

/// Returns the annotation value to offer to the user. It skips the next value if that has just expired.
pub(super) fn recovery_approval_value_to_offer(
    status: &EtcdClusterStatus,
    is_next_expired: bool,
) -> Option<String> {
    let cluster = status.cluster_id.as_deref()?;
    let number = status.recoveries + status.unused_approvals + u32::from(is_next_expired) + 1;
    Some(format!("{cluster}/{number}"))
}

/// Whether the user's approval of a quorum recovery has expired. It expires when quorum returns, a new outage begins,
/// or the member to recover from changes or loses its data.
pub(crate) fn is_recovery_approval_expired(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> bool {
    let recovers =
        |member: &Member| desired.identity.parse_recovery_number_from_name(&member.name).is_some();
    let over = match observed.membership.members() {
        Some(members) => desired.size > 0 && !members.iter().any(recovers),
        None if is_force_new_cluster_set(observed) => {
            has_surviving_member_lost_its_data(desired, observed, now)
        }
        // The user may have copied the offered command without running it yet.
        None if is_recovery_offer_outdated(desired, observed, now) => return true,
        None => is_new_outage(observed),
    };
    over && is_approval_unspent(desired, observed)
}

/// Whether the annotation has the value for the next recovery, which may be running.
pub(super) fn is_approval_unspent(desired: &Desired, observed: &Observed) -> bool {
    let given = desired.recovery_token.as_ref().zip(next_recovery_approval_value(&observed.status));
    given.is_some_and(|(given, next)| given.trim_end_matches(SKIP_WAL_COMMIT_SUFFIX) == next)
}

/// Whether the current outage is a later one than the outage that the status records. True if a member's commit index
/// is above `status.lostAtIndex`: entries commit only with quorum, so quorum must have returned in between.
fn is_new_outage(observed: &Observed) -> bool {
    let before = observed.status.lost_at_index;
    before.is_some_and(|before| highest_commit_index(observed).is_some_and(|last| last > before))
}

/// Whether the status offers a recovery that could now start from other data than the offer described.
fn is_recovery_offer_outdated(desired: &Desired, observed: &Observed, now: Timestamp) -> bool {
    let mut offers = observed.status.pending_approvals.iter();
    let is_offered = offers.any(|it| it.annotation == RECOVER_QUORUM_ANNOTATION);
    let Some(offered) = observed.status.lost_at_index.filter(|_| is_offered) else { return false };
    match highest_commit_index(observed) {
        Some(index) => index != offered,
        // A voter with older data could return first.
        None => QuorumLoss::from_observed(desired, observed, now).silent.len() > 1,
    }
}

pub(crate) fn highest_commit_index(observed: &Observed) -> Option<u64> {
    let serving = observed.reports.values().flatten();
    let serving = serving.filter(|it| !it.learner).map(|it| it.raft_index);
    serving.chain(observed.applied_index_of_starting_members.values().copied()).max()
}

/// Whether quorum has been lost for at least `MIN_QUORUM_LOSS_PERIOD`. The `Available` condition alone cannot show this: it
/// may have turned `False` earlier for another reason, such as a stop or a full database. Each unresponsive member's
/// `lastSeen` must therefore be that old too.
pub(in crate::plan) fn is_outage_long_enough_for_recovery(
    observed: &Observed,
    now: Timestamp,
) -> bool {
    let long = |since: &Time| now.duration_since(since.0) >= MIN_QUORUM_LOSS_PERIOD;
    let available = observed.status.conditions.iter().find(|it| it.type_ == AVAILABLE);
    let is_lost = available.is_some_and(|it| {
        it.status == "False" && it.reason == REASON_QUORUM_LOST && long(&it.last_transition_time)
    });
    let mut silent = observed.status.members.iter().filter_map(|it| it.last_seen.as_ref());
    is_lost && silent.all(long)
}

/// Whether the member that an approved recovery starts from has lost its data, so that the recovery can never finish.
pub(super) fn has_surviving_member_lost_its_data(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> bool {
    let is_lost = |(ordinal, id)| {
        observed.status_response_by_member_id(id).is_none()
            && data_loss::detect_data_loss(observed, ordinal, id, now).is_some()
    };
    ordinal_and_id_forcing_new_cluster(desired, observed).is_some_and(is_lost)
}

/// Returns the ordinal and ID of the member that is configured with `force-new-cluster` for an unfinished recovery.
pub(super) fn ordinal_and_id_forcing_new_cluster(
    desired: &Desired,
    observed: &Observed,
) -> Option<(u32, u64)> {
    let identity = &desired.identity;
    observed.config.as_ref()?.iter().find_map(|(name, file)| {
        let recovery =
            identity.parse_recovery_number_from_name(member_config::member_name(file)?)?;
        let current = recovery == observed.status.recoveries + 1;
        let ordinal = member_config::ordinal_of_file(identity, name)?;
        current.then_some((ordinal, member_config::member_id(file)?))
    })
}

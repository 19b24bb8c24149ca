//! Whether the user's approval of a recovery counts.
//!
//! Owns: the word that counts, and for which outage it does.
//! Always holds: it names the cluster and the number of the approval, so it counts once and nowhere else;
//! one that comes when a majority answers again, or before another outage, is used up by that.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::recover::has_lost_its_survivor;
use crate::{
    api::{AVAILABLE, EtcdClusterStatus, QUORUM_LOST},
    etcd::Member,
    observe::Observed,
    resources::member_config,
    validate::Desired,
};

/// Members that are only silent may come back; the word is not acted on before they have been
/// silent this long.
const SILENT_FOR: SignedDuration = SignedDuration::from_mins(1);

/// Whether a member is told to begin anew. Its pod is then nobody else's to restart: it must do so
/// once.
pub(super) fn is_told(observed: &Observed) -> bool {
    let mut files = observed.config.iter().flat_map(BTreeMap::values);
    files.any(|file| member_config::forces_new_cluster(file))
}

/// The word that counts: the cluster's ID and the number of the approval to come.
pub(super) fn right_word(status: &EtcdClusterStatus) -> Option<String> {
    let cluster = status.cluster_id.as_deref()?;
    let number = status.recoveries + status.unused_approvals + 1;
    Some(format!("{cluster}/{number}"))
}

/// Whether the user's word is one for an outage that is over: it came when a majority answered again,
/// or another outage has begun since, while nobody looked. An approval also ends when its survivor loses its data.
pub(crate) fn is_late(desired: &Desired, observed: &Observed, now: Timestamp) -> bool {
    let recovers = |member: &Member| desired.identity.recovery_of_name(&member.name).is_some();
    let over = match observed.membership.members() {
        Some(members) => desired.size > 0 && !members.iter().any(recovers),
        None if is_told(observed) => has_lost_its_survivor(desired, observed, now),
        None => is_another_outage(observed),
    };
    over && desired.recovery_token.is_some()
        && desired.recovery_token == right_word(&observed.status)
}

/// Without a majority nothing is agreed on, so the last entry that is tells one outage from the next.
pub(super) fn is_another_outage(observed: &Observed) -> bool {
    let before = observed.status.lost_at_index;
    before.is_some_and(|before| last_index(observed).is_some_and(|last| last > before))
}

/// The last entry that any member knows to be agreed on.
pub(crate) fn last_index(observed: &Observed) -> Option<u64> {
    let serving = observed.reports.values().flatten();
    let serving = serving.filter(|it| !it.learner).map(|it| it.raft_index);
    serving.chain(observed.unserved.values().copied()).max()
}

/// A cluster that was stopped, or full, was not silent before: the time of the condition is that of its
/// last change to False, whatever the reason.
pub(super) fn silent_long_enough(observed: &Observed, now: Timestamp) -> bool {
    let long = |since: &Time| now.duration_since(since.0) >= SILENT_FOR;
    let mut conditions = observed.status.conditions.iter();
    let available = conditions.find(|it| it.type_ == AVAILABLE);
    let is_lost = available.is_some_and(|it| {
        it.status == "False" && it.reason == QUORUM_LOST && long(&it.last_transition_time)
    });
    let mut silent = observed.status.members.iter().filter_map(|it| it.last_seen.as_ref());
    is_lost && silent.all(long)
}

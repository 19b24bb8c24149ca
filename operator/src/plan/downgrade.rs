//! Prepares a downgrade to an earlier minor release of etcd. The restarts themselves are an ordinary rollout.
//!
//! Invariants: etcd does not start on a database of a later release, so no member is restarted before every database is
//! converted (etcd documentation, "Downgrading etcd clusters").

use jiff::Timestamp;

use super::{
    Action, Cluster, Step, Waiting,
    database_format::{format_of, target, unprepared},
    maintenance, rollout,
    waiting::rollout_of,
};
use crate::{
    observe::Observed,
    validate::{Desired, downgraded, release},
};

/// Enables the downgrade in etcd once all members are healthy, and cancels it if the spec returns to the later version.
pub(super) fn prepare(cluster: &Cluster<'_>, now: Timestamp) -> Step {
    let (desired, observed) = (cluster.desired, cluster.observed);
    if !cluster.others.is_empty() {
        return Step::Settled;
    }
    let Some(downgrade) = &desired.downgrade else {
        let is_taken_back =
            target(observed).is_some_and(|to| desired.version.is_later_minor_than(to));
        return if is_taken_back { Step::Act(Action::CancelDowngrade) } else { Step::Settled };
    };
    if cluster.is_changing() {
        return Step::Settled;
    }
    let to = downgrade.to;
    let change = (desired.version.to_string(), to.to_string());
    if target(observed).is_none()
        && let Some(waiting) = maintenance::wait(desired, observed, now, rollout_of(Some(&change)))
    {
        return Step::Wait(waiting);
    }
    let why = match rollout::unfit(cluster).or_else(|| rollout::unsaved(observed)) {
        Some(why) => why,
        None if target(observed).is_none() => return Step::Act(Action::EnableDowngrade { to }),
        None => format_of(to),
    };
    Step::Wait(Waiting::Rollout {
        change: Some(change),
        done: 0,
        total: cluster.members.len(),
        next: desired.identity.member(cluster.highest_ordinal().unwrap_or_default()),
        asked: false,
        why,
    })
}

/// Whether all databases are converted, so that members may restart on the earlier release. Once the pod template has
/// that release, an unresponsive member is assumed to be restarting. With one or two members, that also loses quorum.
pub(crate) fn is_prepared(desired: &Desired, observed: &Observed) -> bool {
    let Some(downgrade) = &desired.downgrade else {
        return false;
    };
    let has_begun = observed.stateful_set.as_ref().is_some_and(|set| {
        set.image.as_deref().and_then(release) == Some(downgrade.to)
            || set.template.as_ref() == Some(&downgraded(desired.clone()).template_hash)
    });
    let members = observed.membership.members();
    let all_answer =
        members.is_some_and(|all| all.iter().all(|it| observed.report_of(it.id).is_some()));
    // The databases of external members are not prepared, and a new member of the earlier release could not join them.
    let has_external = observed.recorded_others(&desired.identity).next().is_some();
    (has_begun || all_answer && !has_external) && unprepared(observed, downgrade.to).is_none()
}

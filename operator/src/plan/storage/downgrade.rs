//! Prepares a downgrade to an earlier minor release of etcd. The restarts themselves are an ordinary rollout.
//!
//! Invariants: no member is restarted until every database is converted to the earlier release's format, because etcd
//! does not start on a database of a later release (etcd documentation, "Downgrading etcd clusters").

use jiff::Timestamp;

use super::database_format::{
    describe_downgrade_wait, downgrade_target, find_unsupported_storage_version,
};
use crate::{
    observe::Observed,
    plan::{
        Action, ClusterWithKnownMembers, Waiting,
        outcome::PlannerRuleOutcome,
        pods::{maintenance, rollout},
        text::describe_rollout,
    },
    validate::{Desired, switch_to_downgrade_target, version_from_image},
};

/// Enables the downgrade in etcd once all members are healthy, and cancels it if the spec returns to the later version.
pub(in crate::plan) fn prepare_downgrade(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let (desired, observed) = (cluster.desired, cluster.observed);
    if !cluster.external_members.is_empty() {
        return PlannerRuleOutcome::Settled;
    }
    let Some(downgrade) = &desired.downgrade else {
        let is_reverted =
            downgrade_target(observed).is_some_and(|to| desired.version.is_later_minor_than(to));
        return if is_reverted {
            PlannerRuleOutcome::Act(Action::CancelDowngrade)
        } else {
            PlannerRuleOutcome::Settled
        };
    };
    if cluster.is_resizing() {
        return PlannerRuleOutcome::Settled;
    }
    let to = downgrade.to;
    let change = (desired.version.to_string(), to.to_string());
    if downgrade_target(observed).is_none()
        && let Some(waiting) = maintenance::why_waiting_for_maintenance_window(
            desired,
            observed,
            now,
            describe_rollout(Some(&change)),
        )
    {
        return PlannerRuleOutcome::Wait(waiting);
    }
    // A `NOSPACE` alarm opens the window for repairs, but not for a version change.
    if downgrade_target(observed).is_none()
        && maintenance::is_outside_maintenance_window(desired, now)
    {
        return PlannerRuleOutcome::Settled;
    }
    let blocker = rollout::describe_wait_before_disruption(cluster, &[]);
    let blocker = blocker.or_else(|| rollout::upgrade_blocker_if_backup_incomplete(observed));
    if blocker.is_none() && downgrade_target(observed).is_none() {
        return PlannerRuleOutcome::Act(Action::EnableDowngrade { to });
    }
    let why = blocker.unwrap_or_else(|| describe_downgrade_wait(to));
    PlannerRuleOutcome::Wait(Waiting::Rollout {
        change: Some(change),
        done: 0,
        total: cluster.members.len(),
        next: desired.identity.member_name(cluster.highest_ordinal().unwrap_or_default()),
        asked: false,
        why,
    })
}

/// Whether every database has the older release's format, so that the members can be restarted for a downgrade.
///
/// Before the rolling restart begins, every member must also respond. Once it has begun, neither responses nor quorum
/// are required: an unresponsive member is assumed to be restarting, and a cluster of one or two members loses quorum
/// at each restart.
pub(crate) fn is_downgrade_prepared(desired: &Desired, observed: &Observed) -> bool {
    let Some(downgrade) = &desired.downgrade else { return false };
    let has_started = observed.stateful_set.as_ref().is_some_and(|set| {
        set.image.as_deref().and_then(version_from_image) == Some(downgrade.to)
            || set.template.as_ref()
                == Some(&switch_to_downgrade_target(desired.clone()).template_hash)
    });
    let members = observed.membership.members();
    let all_answer = members.is_some_and(|all| {
        all.iter().all(|it| observed.status_response_by_member_id(it.id).is_some())
    });
    // The databases of external members are not prepared, and a new member of the earlier release could not join them.
    let has_external = observed.external_members_in_status(&desired.identity).next().is_some();
    (has_started || all_answer && !has_external)
        && find_unsupported_storage_version(observed, downgrade.to).is_none()
}

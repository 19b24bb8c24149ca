//! Builds the `restore` annotations that the advice offers.

use jiff::{SignedDuration, Timestamp};

use super::render::Step;
use crate::{
    agent::protocol::LATEST_RESTORE_TARGET,
    api::RestorePhase,
    cluster::identity::{ClusterIdentity, RESTORE_ANNOTATION},
    observe::{OUTAGE_START_TIME_PREFIX, Observed},
    plan::{Approval, membership::external_removal, recovery::quorum_loss::outage_start},
};

/// Returns the steps that start `restore`. They first declare any external voters lost, because a restore does not
/// start while those exist.
pub(super) fn restore_steps(
    identity: &ClusterIdentity,
    observed: &Observed,
    restore: Approval,
) -> Vec<Step> {
    let removal = external_removal::unapproved_voter_names_and_approval(identity, observed);
    let removal = removal.map(|(_, approval)| approval);
    removal.into_iter().chain([restore]).map(|it| Step::approve(identity, it)).collect()
}

pub(super) fn restore_request_for_latest_backup(
    observed: &Observed,
    now: Timestamp,
) -> Option<Approval> {
    let latest = observed.latest_backup()?;
    let name = latest.name.as_deref()?;
    // `@latest` searches only the store that the spec names now.
    let Some(store) = observed.backups.as_ref().map(|it| &it.options.store) else {
        return Some(restore_request_for_current_outage(name, observed, now));
    };
    let has_moved = latest.store_url.as_ref().is_some_and(|it| *it != store.url(store.prefix()));
    let is_elsewhere =
        (latest.has_own_store || has_moved) && latest.revision > observed.logged_revision;
    let target = if is_elsewhere { name } else { LATEST_RESTORE_TARGET };
    Some(restore_request_for_current_outage(target, observed, now))
}

/// Returns a `restore` annotation for `backup` that is valid only during the current outage. If the user applies it
/// after the cluster has recovered, it rolls nothing back.
pub(super) fn restore_request_for_current_outage(
    backup: &str,
    observed: &Observed,
    now: Timestamp,
) -> Approval {
    let start = outage_start(observed).unwrap_or(now);
    let request = build_restore_approval_for_outage(backup, observed, start);
    let rejected = observed.status.restore.as_ref().filter(|it| it.phase == RestorePhase::Rejected);
    if rejected.is_none_or(|it| it.request.as_ref() != Some(&request.value)) {
        return request;
    }
    // A rejected value never runs, so name a later moment of the same outage.
    let later = start.checked_add(SignedDuration::from_secs(1)).unwrap_or(start);
    build_restore_approval_for_outage(backup, observed, later)
}

/// Builds a `restore` annotation that requests a restore from `backup`. The request is valid only during the outage
/// that includes `outage_time`.
pub(in crate::plan) fn build_restore_approval_for_outage(
    backup: &str,
    observed: &Observed,
    outage_time: Timestamp,
) -> Approval {
    let cluster = observed.status.cluster_id.as_deref().unwrap_or("ID");
    let outage_time = outage_time.strftime("%Y%m%dT%H%M%SZ");
    let value = format!("{cluster}/{backup}/anyway/{OUTAGE_START_TIME_PREFIX}{outage_time}");
    Approval { annotation: RESTORE_ANNOTATION, value }
}

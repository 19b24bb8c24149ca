//! The life cycle of an in-place restore request: it starts, is rejected, or expires.
//!
//! A restore undoes all writes made after its backup, so a forgotten request must never start unexpectedly later.
//! `status.restore` therefore remembers a rejection until the user removes or changes the `restore` annotation.

use jiff::{SignedDuration, Timestamp};

use super::in_place::pending_restore_wait_reason;
use crate::{
    api::{
        BackupWaitReason, PAUSED_ANNOTATION, REASON_RESTORE_REJECTED, RestorePhase, RestoreStatus,
        restore_target::RestoreTarget,
    },
    observe::{Observed, describe_restore_rejection, has_member_0_been_restored},
    plan::{
        Waiting,
        recovery::{quorum_loss::outage_start, stored_revisions::survivor_ahead_of_backup_store},
    },
    validate::Desired,
};

/// How long a restore request may stay blocked, for example by a volume that is too small, before it expires.
const BLOCKED_RESTORE_REQUEST_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// How long a restore request may wait to start before it expires, even while the cluster is paused. The limit leaves
/// time for the pre-restore backup, which is retried for an hour.
const PENDING_RESTORE_REQUEST_TIMEOUT: SignedDuration = SignedDuration::from_hours(2);

/// How long the pod of the pre-restore backup may take to start if the requested revision is higher than the cluster's
/// current one. After that, the operator rejects the restore request, because the revision may be a typo that the
/// cluster could reach during the delay.
const PRE_RESTORE_BACKUP_START_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// A restore request can name the outage that it is meant for by the outage's start time. That time may be this much
/// earlier than the start in the status, because the operator may suggest the request before it records the outage.
const OUTAGE_START_TIME_TOLERANCE: SignedDuration = SignedDuration::from_secs(10);

pub(crate) fn current_restore_request_status(observed: &Observed) -> Option<&RestoreStatus> {
    let request = observed.restore_request.as_ref()?;
    observed.status.restore.as_ref().filter(|it| it.request.as_ref() == Some(&request.value))
}

pub(crate) fn why_restore_request_is_rejected(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<String> {
    let recorded = current_restore_request_status(observed);
    if let Some(rejected) = recorded.filter(|it| it.phase == RestorePhase::Rejected) {
        return Some(rejected.message.clone().unwrap_or_default());
    }
    let request = observed.restore_request.as_ref()?;
    let value = &request.value;
    if observed.status.restore.is_none()
        && let Some(message) = rejection_message_from_conditions(observed, value)
    {
        return Some(message);
    }
    if has_member_0_been_restored(&desired.identity, observed) {
        return None;
    }
    // An unavailable cluster accepts no writes, so waiting loses nothing, and the request may be the only way to
    // recover.
    let runs = observed.stateful_set_replicas() > 0
        || observed.external_members.reports().next().is_some();
    let serves = runs && observed.membership.is_quorum_confirmed();
    let why = match request.outage {
        Some(outage) if serves || has_outage_ended(observed, outage) => {
            "The request was for an outage that has ended, so restoring now could erase newer \
             writes"
                .to_owned()
        }
        Some(_) if runs && !has_restore_started(observed) => {
            let member = survivor_ahead_of_backup_store(desired, observed, now)?.member;
            format!(
                "Member {member} may have newer data than the backup store, so restoring now could erase \
                 writes. The condition Degraded lists your options"
            )
        }
        // A recorded request has been checked, so one failed call must not reject it.
        _ if serves && recorded.is_none() && is_target_revision_unverifiable(observed) => {
            "The operator needs an answer from one of this EtcdCluster's own pods to check that \
             the requested revision exists, and got none. Get one of those pods running"
                .to_owned()
        }
        _ if serves => why_restore_target_is_in_future(desired, observed, now)
            .or_else(|| why_restore_request_expired(recorded, request.made_by, now))?,
        _ => return None,
    };
    Some(describe_restore_rejection(value, &why))
}

fn has_restore_started(observed: &Observed) -> bool {
    observed.status.restore.as_ref().is_some_and(|it| it.phase == RestorePhase::Restoring)
}

/// Returns the message of the status condition that rejected the restore request `annotation_value`. This is a fallback
/// for older CRDs without `status.restore`. It finds nothing once another problem has overwritten the condition.
fn rejection_message_from_conditions(
    observed: &Observed,
    annotation_value: &str,
) -> Option<String> {
    let mut rejections =
        observed.status.conditions.iter().filter(|it| it.reason == REASON_RESTORE_REJECTED);
    rejections
        .find(|it| it.message.contains(&format!(" {annotation_value} ")))
        .map(|it| it.message.clone())
}

fn has_outage_ended(observed: &Observed, outage_time: Timestamp) -> bool {
    outage_start(observed)
        .is_none_or(|start| start.duration_since(outage_time) > OUTAGE_START_TIME_TOLERANCE)
}

/// Whether the restore target is a revision that the operator cannot check, because only external members respond and
/// their current revision is unknown. Without the check, a mistyped future revision could become valid later and start
/// an unintended restore.
fn is_target_revision_unverifiable(observed: &Observed) -> bool {
    matches!(observed.restore_target_revision_or_time(), Some(RestoreTarget::Revision(_)))
        && observed.databases.is_empty()
        && observed.external_members.reports().next().is_some()
}

fn why_restore_target_is_in_future(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<String> {
    match observed.restore_target_revision_or_time()? {
        RestoreTarget::Time(time) => (time > now).then(|| {
            format!("The requested time {time} was in the future, so check its time zone")
        }),
        RestoreTarget::Revision(revision) => {
            let current = highest_possible_cluster_revision(observed)?;
            if revision <= current {
                current_restore_request_status(observed)?.revision_at_request?;
                return Some(format!(
                    "When you made the request, the cluster had not reached revision {revision} \
                     yet, so that number may be a typo. A time or a backup name is a safer target"
                ));
            }
            let reason = observed.restore_request.as_ref()?.backup_reason;
            if observed.status.recoveries == 0
                || reason == Some(BackupWaitReason::RestoreSourceUnusable)
            {
                return Some(format!(
                    "Revision {revision} did not exist when you requested it (the cluster was at \
                     revision {current} at most)"
                ));
            }
            // After a quorum recovery, the store may have revisions that the cluster has not reached again.
            let obstacle = why_restore_or_its_backup_is_delayed(desired, observed, now)?;
            Some(format!(
                "Revision {revision} was ahead of the cluster (revision {current}) and may be a \
                 typo. It may also date from before a quorum recovery, but the operator could not \
                 check that, because {obstacle}"
            ))
        }
    }
}

/// Returns the cluster's current revision if the restore request names a higher one. Returns `None` without quorum,
/// because the members that respond may then lag behind.
pub(crate) fn cluster_revision_if_below_target(observed: &Observed) -> Option<i64> {
    let RestoreTarget::Revision(target) = observed.restore_target_revision_or_time()? else {
        return None;
    };
    let is_requested_of_serving_cluster =
        observed.restore_request.is_some() && observed.membership.is_quorum_confirmed();
    highest_possible_cluster_revision(observed)
        .filter(|it| is_requested_of_serving_cluster && *it < target)
}

/// Returns the problem, if any, that delays a requested restore or its pre-restore backup.
///
/// The pre-restore backup catches a mistyped target revision by looking for it in the backup store. A delay is risky,
/// because the cluster could reach the mistyped revision in the meantime, and the typo would go unnoticed.
fn why_restore_or_its_backup_is_delayed(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<String> {
    if desired.paused {
        return Some(format!("the annotation {PAUSED_ANNOTATION} is set"));
    }
    let Waiting::RestorePending { why, fault } =
        pending_restore_wait_reason(desired, observed, now)?
    else {
        return None;
    };
    let requested_at =
        current_restore_request_status(observed).and_then(|it| it.requested_at.as_ref());
    let is_overdue =
        requested_at.is_some_and(|it| now.duration_since(it.0) > PRE_RESTORE_BACKUP_START_TIMEOUT);
    let reason = observed.restore_request.as_ref()?.backup_reason;
    if reason.is_some_and(|it| it != BackupWaitReason::NotStarted || is_overdue) {
        return Some(format!(
            "the backup pod that runs the check is failing or has not started. See `kubectl get \
             etcdbackups -n {}`",
            desired.identity.namespace
        ));
    }
    fault.then_some(why)
}

/// Returns an upper bound on the cluster's current revision, or `None` if no managed member responds. This is the
/// leader's revision. If the leader is external or does not respond, it is a follower's revision plus the number of
/// committed Raft entries that the follower has not applied yet.
fn highest_possible_cluster_revision(observed: &Observed) -> Option<i64> {
    let leader = observed.leader();
    let members = observed.databases.iter().filter_map(|(ordinal, database)| {
        Some((observed.status_response_by_ordinal(*ordinal)?, database.revision))
    });
    let (report, revision) =
        members.max_by_key(|(report, revision)| (Some(report.member_id) == leader, *revision))?;
    if Some(report.member_id) == leader {
        return Some(revision);
    }
    // A follower may lag behind the revision that the user has read. Each Raft entry adds at most one revision.
    let committed = observed.all_reports().map(|it| it.raft_index).max()?;
    Some(revision.saturating_add_unsigned(committed.saturating_sub(report.applied_index)))
}

fn why_restore_request_expired(
    recorded: Option<&RestoreStatus>,
    made_by: Option<Timestamp>,
    now: Timestamp,
) -> Option<String> {
    let exceeds = |since: Timestamp, limit| now.duration_since(since) > limit;
    let blocked = recorded.and_then(|it| Some((it.blocked_since.as_ref()?.0, &it.message)));
    if let Some((_, why)) = blocked.filter(|it| exceeds(it.0, BLOCKED_RESTORE_REQUEST_TIMEOUT)) {
        let why = why.as_deref().unwrap_or_default();
        let minutes = BLOCKED_RESTORE_REQUEST_TIMEOUT.as_mins();
        return Some(format!(
            "The request expired after being blocked for {minutes} minutes. Fix the cause before \
             you retry: \"{why}\""
        ));
    }
    // The operator may have been down when the request was made.
    let first_seen = recorded.and_then(|it| Some(it.requested_at.as_ref()?.0));
    let requested_at = first_seen.into_iter().chain(made_by).min()?;
    exceeds(requested_at, PENDING_RESTORE_REQUEST_TIMEOUT).then(|| {
        let hours = PENDING_RESTORE_REQUEST_TIMEOUT.as_hours();
        format!("The request expired, because the restore did not start within {hours} hours")
    })
}

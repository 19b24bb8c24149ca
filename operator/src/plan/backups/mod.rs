//! Plans automatic backups (scheduled, before an upgrade, and around a restore) and drills (restore tests).
//!
//! Invariants: a scheduled backup has its time in its name, so it is created only once. A drill's result is in the
//! status before its cluster is deleted.

mod archiver;

use jiff::{SignedDuration, Timestamp};

use super::{
    BackupReason, Plan, Task, Waiting, is_outside_maintenance_window,
    membership::{external_members::is_any_external_member_on_other_minor, removal_backup},
    restore::{in_place, lost_data, markers, preparation},
};
use crate::{
    api::RestorePhase,
    backup::{DrillStep, find_due_scheduled_backup, plan_drill},
    observe::{
        Membership, Observed, ObservedBackupState, PreRestoreBackupProgress, RestoreView,
        has_member_0_been_restored,
    },
    resources::stateful_set::BACKUP_NAME_OF_DISCARDED_RESTORE,
    validate::Desired,
};

pub(super) fn plan_backup_tasks(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    now: Timestamp,
) -> Vec<Task> {
    // There is nothing to back up before the cluster has started.
    let backups = observed.backups.as_ref().filter(|_| observed.status.has_cluster_started());
    // A backup requested during a restore would be taken from the restored cluster instead.
    let is_restoring = matches!(plan.waiting, Some(Waiting::Restoring { .. }));
    // A scheduled backup prunes the store, which could delete the source of a pending restore.
    // A blocked request that the status cannot record never expires, and must not stop the schedule for good.
    let is_blocked = matches!(plan.waiting, Some(Waiting::RestorePending { fault: true, .. }));
    let has_source = observed.restore.as_ref().is_some_and(|it| it.source.is_ok());
    let is_recorded =
        || super::restore::request::current_restore_request_status(observed).is_some();
    let is_pinned = is_restoring || has_source && (!is_blocked || is_recorded());
    let is_deferred = || {
        is_outside_maintenance_window(desired, now)
            || is_any_external_member_on_other_minor(desired, observed)
    };
    let all = [
        next_restore_drill_task(desired, observed, plan, now),
        preparation::task_to_stop_restore_pod(observed, plan.waiting.as_ref(), now),
        markers::task_to_delete_marker_pod(observed, plan.waiting.as_ref(), now),
        task_to_discard_restored_data(desired, observed),
        in_place::task_to_prepare_restore(desired, observed, now),
        // It would be outdated again by the time that the preparation is done.
        pre_restore_backup_task(desired, observed, plan)
            .filter(|_| preparation::unfinished_preparation(desired, observed, now).is_none()),
        backups
            .filter(|_| !is_pinned)
            .and_then(|it| post_restore_backup_task(desired, observed, it, now)),
        removal_backup::pre_removal_backup_task(desired, observed),
        // A pre-upgrade backup taken now would be stale by the time the upgrade may start.
        backups
            .filter(|it| !is_deferred() && !is_repeat_premature(it, observed))
            .and_then(pre_upgrade_backup_task),
        backups.filter(|_| !is_pinned).and_then(|it| scheduled_backup_task(desired, it, now)),
        archiver::task_to_start_or_stop_archiver(desired, observed, is_restoring, now),
        task_to_compare_drill_with_backup(observed, plan),
    ];
    all.into_iter().flatten().collect()
}

/// Whether the awaited pre-upgrade backup repeats an earlier one while an unhealthy member blocks the upgrade anyway.
/// These backups are never pruned, so repeating them would fill the store.
fn is_repeat_premature(backups: &ObservedBackupState, observed: &Observed) -> bool {
    backups.is_upgrade_backup_repeated && !observed.status.members.iter().all(|it| it.healthy)
}

/// Returns the task that discards unusable restored data, so that the next restore downloads the backup again. The data
/// is unusable if it is damaged, or if it is left over from a cancelled restore.
fn task_to_discard_restored_data(desired: &Desired, observed: &Observed) -> Option<Task> {
    let claim = observed.claims.get(&0)?;
    let is_unused_replacement_of = |cluster_id: Option<&String>| {
        claim.restored.as_deref().is_some_and(|it| it != BACKUP_NAME_OF_DISCARDED_RESTORE)
            && claim.replaces.as_ref().is_some_and(|it| Some(it) == cluster_id)
            && !has_member_0_been_restored(&desired.identity, observed)
    };
    let is_useless = match &observed.membership {
        Membership::Known { cluster_id, .. } => {
            is_unused_replacement_of(Some(&format!("{cluster_id:x}")))
        }
        _ if observed.restore.is_none() => {
            is_unused_replacement_of(observed.status.cluster_id.as_ref())
                && !could_member_0_run_on_restored_data(desired, observed)
        }
        _ => !desired.paused && lost_data::is_restore_retry_approved(desired, observed),
    };
    is_useless.then(|| Task::DiscardRestoredData { claim: claim.uid.clone() })
}

/// Whether member 0 may have started on the restored data. Its configuration file may have been lost since.
fn could_member_0_run_on_restored_data(desired: &Desired, observed: &Observed) -> bool {
    let reported = observed.status_response_by_ordinal(0).map(|it| format!("{:x}", it.cluster_id));
    let is_running = observed.pods.get(&0).is_some_and(|pod| pod.running);
    observed.is_config_missing()
        || lost_data::restored_cluster_and_member_id_in_config(desired, observed).is_some()
        || is_running && reported != observed.status.cluster_id
}

/// Returns the task that backs up the current data before an in-place restore. The new backup goes to the store that
/// the restore reads from.
fn pre_restore_backup_task(desired: &Desired, observed: &Observed, plan: &Plan) -> Option<Task> {
    let cannot = matches!(plan.waiting, Some(Waiting::RestorePending { fault: true, .. }));
    match observed.restore.as_ref().filter(|_| !cannot && desired.size > 0)? {
        RestoreView { source: Ok(source), first: PreRestoreBackupProgress::Make(name), .. } => {
            let why = BackupReason::Restore(Box::new(source.clone()));
            Some(Task::BackUp { name: name.clone(), why })
        }
        _ => None,
    }
}

/// The least time from the creation of a failed post-restore backup to the next one. A backup fails after an hour.
const POST_RESTORE_BACKUP_RETRY_DELAY: SignedDuration = SignedDuration::from_hours(2);

/// Backs up the result of an in-place restore. Until then, the store has only the data that the user has
/// discarded. With continuous backup, the archiver asks for this backup itself.
fn post_restore_backup_task(
    desired: &Desired,
    observed: &Observed,
    backups: &ObservedBackupState,
    now: Timestamp,
) -> Option<Task> {
    let (restore, latest) = (observed.status.restore.as_ref()?, backups.latest.as_ref()?);
    let id = observed.status.cluster_id.as_ref()?;
    let name = format!("{}-restored-{id:.8}", desired.identity.name);
    let is_due = restore.phase == RestorePhase::Completed
        && restore.request.is_some()
        && backups.options.continuous.is_none()
        && backups.usable_backup().is_none();
    let exists =
        latest.begun.is_some() || latest.name.as_ref().is_some_and(|it| it.starts_with(&name));
    // The delay doubles with each failure, so that a broken store does not pile up EtcdBackups.
    let is_retry_due = |created: &Timestamp| {
        let since_restore = restore.requested_at.as_ref().map(|it| created.duration_since(it.0));
        let since_restore = since_restore.unwrap_or_default();
        !since_restore.is_negative()
            && observed.membership.is_quorum_confirmed()
            && now.duration_since(*created) >= since_restore.max(POST_RESTORE_BACKUP_RETRY_DELAY)
    };
    let name = match latest.failing.as_ref().map(|it| it.0).filter(is_retry_due) {
        Some(failed) => format!("{name}-{}", failed.strftime("%y%m%d%H%M")),
        None => name,
    };
    (is_due && !exists).then_some(Task::BackUp { name, why: BackupReason::Restored })
}

fn pre_upgrade_backup_task(backups: &ObservedBackupState) -> Option<Task> {
    let latest = backups.latest.as_ref();
    let exists = |name: &&String| latest.is_some_and(|it| it.upgrades.contains_key(*name));
    let name = backups.before_upgrade.as_ref().filter(|name| !exists(name))?;
    Some(Task::BackUp { name: name.clone(), why: BackupReason::Upgrade })
}

fn scheduled_backup_task(
    desired: &Desired,
    backups: &ObservedBackupState,
    now: Timestamp,
) -> Option<Task> {
    let due = find_due_scheduled_backup(&desired.identity.name, backups, now)?;
    Some(Task::BackUp { name: due.name, why: BackupReason::Schedule(due.time) })
}

/// Returns the next task of a drill (restore test). A drill starts only after this cluster's pods run the etcd image in
/// the spec, which proves that the image can be pulled. Otherwise a drill could fail to pull the image, and the backup
/// would be reported as bad.
fn next_restore_drill_task(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    now: Timestamp,
) -> Option<Task> {
    let (cluster, drill) = (|| desired.identity.drill_cluster_name(), observed.drill.as_ref());
    let end = || {
        let drill = drill.filter(|it| !it.terminating)?;
        Some(Task::EndDrill { cluster: cluster(), uid: drill.uid.clone() })
    };
    let Some(backups) = &observed.backups else {
        // Backups are disabled, or the cluster is stopped.
        return end();
    };
    let runs_it = observed.pods.values().all(|pod| pod.image.as_ref() == Some(&desired.image));
    let allows_drill =
        |it: &Waiting| it.is_spec_rejected() || runs_it && it.awaits_maintenance_window();
    let is_settled = plan.action.is_none() && plan.waiting.as_ref().is_none_or(allows_drill);
    match plan_drill(backups, drill, now) {
        (DrillStep::Wait, status) => (status != backups.drill).then_some(Task::RecordDrill(status)),
        (DrillStep::CleanUp, _) => end(),
        (DrillStep::Begin { backup }, status) => {
            // A running backup may prune the one that the drill would test.
            let is_backing_up = backups.latest.as_ref().is_some_and(|it| it.begun.is_some());
            let is_settled = is_settled && !is_backing_up;
            is_settled.then(|| Task::BeginDrill { cluster: cluster(), backup, status })
        }
    }
}

/// In a cluster that was created for a drill (restore test), returns the task that compares the restored keys with the
/// backup. Returns `None` until the cluster serves requests, and once the status has the result.
fn task_to_compare_drill_with_backup(observed: &Observed, plan: &Plan) -> Option<Task> {
    let serves = observed.membership.members().is_some() && plan.waiting.is_none();
    let is_reported = observed.status.backup.is_some();
    let backup = observed.backup_under_test.as_ref().filter(|_| serves && !is_reported)?;
    Some(Task::CompareWithBackup(backup.clone()))
}

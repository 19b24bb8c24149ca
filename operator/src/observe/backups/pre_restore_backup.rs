//! Derives the progress of the pre-restore backup, which saves the current data before an in-place restore.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use super::freshness::{BackupCreationAndEndTimes, is_backup_fresh};
use crate::{
    api::{BackupPhase, BackupWaitReason, EtcdBackup, legacy_messages},
    cluster::desired::RestoreSource,
    observe::Observed,
};

/// Annotation that marks the backup taken before an in-place restore. Its value identifies that restore.
pub(crate) const PRE_RESTORE_BACKUP_ANNOTATION: &str = "etcd.etcd.io/before-restore";

/// Delay before a failed pre-restore backup is retried, counted from the creation of that backup.
const PRE_RESTORE_BACKUP_RETRY_DELAY: SignedDuration = SignedDuration::from_hours(2);

/// How long before a restore request a failed pre-restore backup may have been created and still count as an attempt
/// for that request. An older failed backup belongs to an earlier request, so the operator starts a new backup without
/// waiting for the retry delay.
const PRE_RESTORE_BACKUP_REUSE_PERIOD: SignedDuration = SignedDuration::from_mins(1);

/// How far the API server's clock, which dates a backup, may be behind the operator's, which dates a request.
const CLOCK_SKEW_TOLERANCE: SignedDuration = SignedDuration::from_secs(5);

/// Progress of the backup that saves the cluster's current data before an in-place restore replaces that data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PreRestoreBackupProgress {
    /// The backup is complete, not needed, or skipped at the user's request.
    #[default]
    Done,
    /// The operator must create the pre-restore backup, as an EtcdBackup with this name.
    Make(String),
    /// The restore is waiting for the EtcdBackup `name`. `message` is that backup's status message, and `failed` is
    /// true if its phase is `Failed`.
    Awaited { name: String, message: Option<String>, failed: bool },
}

/// Returns `CLUSTER_ID/BACKUP`, the annotation value that links a pre-restore backup to its restore.
///
/// Every restore changes the etcd cluster ID, so a later restore cannot mistake this backup for its own.
pub(crate) fn annotation_value_for_pre_restore_backup(source: &RestoreSource) -> String {
    let replaces = source.replaces.as_deref().unwrap_or_default();
    format!("{replaces}/{}", source.backup)
}

pub(crate) struct ParsedBeforeRestoreAnnotation<'a> {
    /// ID of the etcd cluster whose data the restore replaces.
    pub(crate) cluster_id: &'a str,
    /// The restore target: the name of a backup, or a point in time such as `@latest`.
    pub(crate) target: &'a str,
}

impl<'a> ParsedBeforeRestoreAnnotation<'a> {
    pub(crate) fn parse(value: &'a str) -> Option<Self> {
        let (cluster_id, target) = value.split_once('/')?;
        Some(Self { cluster_id, target })
    }

    /// Parses the annotation that marks `backup` as taken just before a restore. Returns `None` for any other backup.
    pub(crate) fn from_backup(backup: &'a EtcdBackup) -> Option<Self> {
        Self::parse(backup.annotations().get(PRE_RESTORE_BACKUP_ANNOTATION)?)
    }
}

fn is_for_restore_of(backup: &EtcdBackup, source: &RestoreSource) -> bool {
    let value = backup.annotations().get(PRE_RESTORE_BACKUP_ANNOTATION);
    value.is_some_and(|it| *it == annotation_value_for_pre_restore_backup(source))
}

/// Whether a pre-restore backup for this request has completed, even if it is no longer recent.
pub(super) fn has_completed_pre_restore_backup(
    backups: &[EtcdBackup],
    source: &RestoreSource,
    requested_at: Option<Timestamp>,
) -> bool {
    let own = backups.iter().filter(|it| is_for_restore_of(it, source));
    let mut times = own.filter_map(|it| it.status.as_ref()?.completed.as_ref());
    requested_at.is_some_and(|since| times.any(|it| it.0 >= since))
}

/// Returns the state of the backup that the operator takes before it restores `source`. If that backup exists but is
/// not complete, also returns the reason, if known.
///
/// `requested_at` is `None` until the status records the request. `wants_skip` is true if the request has `/anyway`.
pub(super) fn pre_restore_backup_state(
    backups: &[EtcdBackup],
    cluster_name: &str,
    source: &RestoreSource,
    observed: &Observed,
    requested_at: Option<Timestamp>,
    wants_skip: bool,
    now: Timestamp,
) -> (PreRestoreBackupProgress, Option<BackupWaitReason>) {
    let mut known: Vec<_> = backups.iter().filter(|it| is_for_restore_of(it, source)).collect();
    known.sort_by_key(|it| it.creation_timestamp().map(|it| it.0));
    let stamp = now.strftime("%Y%m%d%H%M%S");
    let missing = PreRestoreBackupProgress::Make(format!("{cluster_name}-{stamp}"));
    let Some(latest) = known.last() else { return (missing, None) };
    let status = latest.status.clone().unwrap_or_default();
    let created = latest.creation_timestamp().map(|it| it.0);
    let made: Vec<BackupCreationAndEndTimes> =
        known.iter().filter_map(|it| BackupCreationAndEndTimes::from_backup(it)).collect();
    let precedes_request_by =
        |period| created.is_none_or(|it| requested_at.unwrap_or(now).duration_since(it) > period);
    let is_of_earlier_request = precedes_request_by(PRE_RESTORE_BACKUP_REUSE_PERIOD);
    let is_retry_due =
        created.is_none_or(|it| now.duration_since(it) > PRE_RESTORE_BACKUP_RETRY_DELAY);
    // The user may have fixed the cause since an earlier request failed its checks. With `/anyway`, the old error
    // stays, because clearing it would start the restore unchecked.
    let needs_new_check = precedes_request_by(CLOCK_SKEW_TOLERANCE)
        && !wants_skip
        && matches!(
            status.reason,
            Some(BackupWaitReason::RestoreSourceUnusable | BackupWaitReason::EtcdutlMissing)
        );
    match status.phase {
        BackupPhase::Completed if is_backup_fresh(&made, observed, now) => {
            (PreRestoreBackupProgress::Done, None)
        }
        BackupPhase::Completed => (missing, None),
        BackupPhase::Failed if is_of_earlier_request => (missing, None),
        // A backup fails permanently one hour after its creation.
        BackupPhase::Failed if is_retry_due => (missing, None),
        _ if needs_new_check && requested_at.is_some() => (missing, None),
        // Until the status records the time of the request, every backup would seem to precede it.
        _ if needs_new_check && !is_request_missing_from_status(observed) => {
            let name = latest.name_any();
            (PreRestoreBackupProgress::Awaited { name, message: None, failed: false }, None)
        }
        phase => {
            let legacy = status.message.as_deref().map(legacy_messages::infer_backup_wait_reason);
            let reason = status.reason.or(legacy);
            let (name, failed) = (latest.name_any(), phase == BackupPhase::Failed);
            (PreRestoreBackupProgress::Awaited { name, message: status.message, failed }, reason)
        }
    }
}

/// Whether the operator has reported a restore request without recording it, because an older CRD lacks
/// `status.restore`. The request then looks new in every reconcile.
fn is_request_missing_from_status(observed: &Observed) -> bool {
    let status = &observed.status;
    status.restore.is_none() && status.conditions.iter().any(|it| it.reason == "RestorePending")
}

//! The advice on what to restore instead, when no backup covers the requested revision or time.

use std::fmt;

use super::{BackupManifest, catalog::StoredBackup};
use crate::api::restore_target::RestoreTarget;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NearestRestorableRevisions {
    pub(super) before: Option<i64>,
    pub(super) after: Option<i64>,
    /// Whether a quorum recovery may have reused the target revision or the nearest ones.
    pub(super) may_be_reused: bool,
}

impl NearestRestorableRevisions {
    pub(super) fn record_revision_if_nearer(&mut self, revision: i64, target: i64) {
        if revision <= target {
            self.before = self.before.max(Some(revision));
        } else {
            self.after = Some(self.after.map_or(revision, |it| it.min(revision)));
        }
    }
}

impl fmt::Display for NearestRestorableRevisions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.before, self.after) {
            (Some(before), Some(after)) => {
                write!(f, ". The nearest restorable revisions are {before} and {after}")
            }
            (Some(it), None) | (None, Some(it)) => {
                write!(f, ". The nearest restorable revision is {it}")
            }
            (None, None) => Ok(()),
        }
    }
}

/// Says what to restore instead of `to`. If the nearest revision is that of a full backup requested by the target time,
/// recommends that backup.
pub(super) fn describe_other_targets(
    to: RestoreTarget,
    nearest: NearestRestorableRevisions,
    backups: &[StoredBackup],
) -> String {
    let recommended = backups.iter().map(|it| &it.manifest).find(|it| {
        Some(it.revision) == nearest.after
            && matches!(to, RestoreTarget::Time(time) if it.time <= time)
    });
    match recommended {
        Some(BackupManifest { name, revision, .. }) => format!(
            "{nearest}. Restore backup \"{name}\" by name to get revision {revision}. That backup \
             was not taken at exactly the requested time, so its data may be older or newer than \
             you asked for"
        ),
        None => format!(
            "{nearest}. Choose another restore target{}. The most recent full backups: {}",
            if nearest.may_be_reused { DISCARDED_WRITES_HINT } else { "" },
            describe_backup_revisions(backups)
        ),
    }
}

const DISCARDED_WRITES_HINT: &str = ". etcd reuses revisions after a quorum recovery, so give a \
    time or a backup name to get a write that the recovery discarded";

fn describe_backup_revisions(backups: &[StoredBackup]) -> String {
    let describe = |backup: &StoredBackup| {
        let BackupManifest { name, revision, time, .. } = &backup.manifest;
        let first = backup.manifest.first_revision();
        format!("\"{name}\" with revisions {first} to {revision}, taken at {time}")
    };
    backups.iter().map(describe).collect::<Vec<_>>().join("; ")
}

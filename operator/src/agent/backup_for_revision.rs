//! Selects the full backup, and the change log files to replay onto it, that restore a given revision.
//!
//! Invariants: a revision that is known to have been written again after a quorum recovery refers to the later write.

use std::collections::BTreeMap;

use super::{
    BackupManifest,
    catalog::{StoredBackup, history_id_of},
    log::{ContiguousLogFiles, RevisionHistoryId, select_contiguous_log_files},
    other_targets::NearestRestorableRevisions,
    selection::{BackupAndLogToRestore, ChangeLogFilesByHistoryId, log_files_for_backup},
};

/// Selects a backup from which revision `to` can be restored. In order of preference:
/// 1. A backup at or before `to`, rolled forward with the change log.
/// 2. A later backup, rolled back to `to`. This is less exact, because it lacks the TTLs of leases that had already
///    ended.
pub(super) fn select_backup_for_revision(
    mut backups: Vec<StoredBackup>,
    log: &ChangeLogFilesByHistoryId,
    to: i64,
    nearest: &mut NearestRestorableRevisions,
) -> Option<BackupAndLogToRestore> {
    drop_superseded_backups(
        &mut backups,
        &[&|it| (it.compact_revision..=it.revision).contains(&to)],
    );
    backups.sort_by_key(|it| it.manifest.revision);
    let mut found: BTreeMap<Option<RevisionHistoryId>, BackupAndLogToRestore> = BTreeMap::new();
    for backup in backups.iter().rev().filter(|it| it.manifest.revision <= to) {
        let log = log_files_for_backup(backup, log);
        let ContiguousLogFiles { files, last } =
            select_contiguous_log_files(log, backup.manifest.revision, to);
        nearest.record_revision_if_nearer(last, to);
        let history = history_id_of(backup);
        if last == to && !found.contains_key(&history) {
            found.insert(history, BackupAndLogToRestore::with_log_files(backup.clone(), files, to));
        }
    }
    if found.len() > 1 {
        // Prefer backups that record their history.
        found.remove(&None);
    }
    // A quorum recovery reuses the revision numbers of lost writes, so the most recent history wins.
    if let Some(latest) = found.into_values().max_by_key(|it| it.stored.manifest.time) {
        return Some(latest);
    }
    for backup in backups {
        let first = backup.manifest.compact_revision.max(1);
        if backup.manifest.revision >= to && first <= to {
            // Roll back the first backup after the target.
            return Some(BackupAndLogToRestore { to: Some(to), time: None, ..backup.into() });
        }
        nearest.record_revision_if_nearer(first, to);
    }
    None
}

/// Removes the backups taken before a quorum recovery from `backups`, if each of the `conditions` holds for some backup
/// taken after it. A recovery can reuse revision numbers, and a target revision then refers to the later write.
pub(super) fn drop_superseded_backups(
    backups: &mut Vec<StoredBackup>,
    conditions: &[&dyn Fn(&BackupManifest) -> bool],
) {
    let matching = conditions.iter().map(|holds| {
        backups.iter().filter(|it| holds(&it.manifest)).filter_map(history_id_of).collect()
    });
    let matching: Vec<Vec<RevisionHistoryId>> = matching.collect();
    let is_superseded = |own: RevisionHistoryId| {
        matching.iter().all(|histories| histories.iter().any(|it| it.supersedes(own)))
    };
    backups.retain(|it| !history_id_of(it).is_some_and(is_superseded));
}

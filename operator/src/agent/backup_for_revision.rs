//! Selects the full backup, and the change log files to replay onto it, that restore a given revision.
//!
//! Invariants: a revision that is known to have been written again after a quorum recovery refers to the later write.

use std::collections::BTreeMap;

use super::{
    catalog::{StoredBackup, history_id_of},
    log::{ContiguousLogFiles, RevisionHistoryId, select_contiguous_log_files},
    other_targets::NearestRestorableRevisions,
    selection::{BackupAndLogToRestore, ChangeLogFilesByHistoryId, log_files_for_backup},
};

/// The revisions that each history is known to have, as `(after, last)`: those above `after`, up to `last`. They need
/// not be restorable.
pub(super) struct RevisionsByHistory(BTreeMap<RevisionHistoryId, (i64, i64)>);

impl RevisionsByHistory {
    /// Collects the revisions that each history has passed through.
    ///
    /// A backup proves that the cluster was at the backup's revision. A log file proves that the cluster was at the
    /// revision before the file's first one, and later at its last one. A backup that `is_usable` also counts for the
    /// revisions that it can be rolled back to, because it has the later write if there is one.
    pub(super) fn collect(
        backups: &[StoredBackup],
        is_usable: impl Fn(&StoredBackup) -> bool,
        log: Option<&ChangeLogFilesByHistoryId>,
    ) -> Self {
        let mut revisions = BTreeMap::<RevisionHistoryId, (i64, i64)>::new();
        let mut record = |history: RevisionHistoryId, after: i64, last: i64| {
            let known = revisions.entry(history).or_insert((after, last));
            *known = merge_ranges(*known, (after, last));
        };
        for backup in backups {
            let Some(history) = history_id_of(backup) else { continue };
            let (first, last) = (backup.manifest.first_revision(), backup.manifest.revision);
            record(history, if is_usable(backup) { first - 1 } else { last }, last);
        }
        for (history, files) in log.into_iter().flatten() {
            for (span, _) in files {
                record(*history, span.first - 1, span.last);
            }
        }
        Self(revisions)
    }

    /// Whether `revision` refers to a history that a quorum recovery started after `backup` was taken.
    pub(super) fn is_superseded(&self, backup: &StoredBackup, revision: i64) -> bool {
        self.since_recovery(backup)
            .is_some_and(|(after, last)| after < revision && revision <= last)
    }

    /// Returns `(after, last)` for the histories that quorum recoveries started after `backup` was taken. They count as
    /// one, because each continues from a member of the previous one.
    fn since_recovery(&self, backup: &StoredBackup) -> Option<(i64, i64)> {
        let own = history_id_of(backup)?;
        let later = self.0.iter().filter(|(it, _)| it.supersedes(own)).map(|(_, it)| *it);
        later.reduce(merge_ranges)
    }
}

/// Returns the smallest `(after, last)` range that covers both ranges.
fn merge_ranges(one: (i64, i64), other: (i64, i64)) -> (i64, i64) {
    (one.0.min(other.0), one.1.max(other.1))
}

/// Records in `nearest` the highest revision that the backups `superseded` for `to` can restore below the reused ones.
pub(super) fn record_nearest_revision_before_reuse(
    superseded: Vec<StoredBackup>,
    log: &ChangeLogFilesByHistoryId,
    revisions: &RevisionsByHistory,
    to: i64,
    nearest: &mut NearestRestorableRevisions,
) {
    let reused = superseded.iter().filter_map(|it| revisions.since_recovery(it));
    let Some(highest) = reused.map(|(after, _)| after).min() else { return };
    let mut others = NearestRestorableRevisions::default();
    let found = select_backup_for_revision(superseded, log, revisions, highest, &mut others);
    if let Some(revision) = found.map(|_| highest).or(others.before) {
        nearest.record_revision_if_nearer(revision, to);
    }
}

/// Selects a backup from which revision `to` can be restored. In order of preference:
/// 1. A backup at or before `to`, rolled forward with the change log.
/// 2. A later backup, rolled back to `to`. This is less exact, because it lacks the TTLs of leases that had already
///    ended.
///
/// `backups` must not include any that is superseded for `to`.
pub(super) fn select_backup_for_revision(
    mut backups: Vec<StoredBackup>,
    log: &ChangeLogFilesByHistoryId,
    revisions: &RevisionsByHistory,
    to: i64,
    nearest: &mut NearestRestorableRevisions,
) -> Option<BackupAndLogToRestore> {
    backups.sort_by_key(|it| it.manifest.revision);
    let mut found: BTreeMap<Option<RevisionHistoryId>, BackupAndLogToRestore> = BTreeMap::new();
    for backup in backups.iter().rev().filter(|it| it.manifest.revision <= to) {
        let log = log_files_for_backup(backup, log);
        let ContiguousLogFiles { files, last } =
            select_contiguous_log_files(log, backup.manifest.revision, to);
        if !revisions.is_superseded(backup, last) {
            nearest.record_revision_if_nearer(last, to);
        }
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
        let first = backup.manifest.first_revision();
        if backup.manifest.revision >= to && first <= to {
            // Roll back the first backup after the target.
            return Some(BackupAndLogToRestore { to: Some(to), time: None, ..backup.into() });
        }
        if first > to && !revisions.is_superseded(&backup, first) {
            nearest.record_revision_if_nearer(first, to);
        }
    }
    None
}

//! Deletes change log files that are too old to be needed for point-in-time recovery.
//!
//! Invariants:
//! - A failed deletion is only logged.
//! - Other clusters' files are never deleted.
//! - Full backups are left to the `prune` module, which keeps the backup that the remaining log depends on.

use std::{collections::BTreeMap, sync::Arc};

use jiff::{SignedDuration, Timestamp};
use object_store::{ObjectStore, ObjectStoreExt, path::Path};
use tracing::{info, warn};

use crate::{
    agent::{
        ArchiveChangeLogJob,
        catalog::{CatalogError, StoredBackup, list_complete_backups_and_files},
        log::{LogFileRange, RevisionHistoryId},
    },
    error::error_chain_to_string,
};

/// Pruning stops after this many failed deletions, because the store probably denies them all.
const MAX_FAILED_DELETES: usize = 3;

/// Deletes the change log files that are not needed to restore to any time in the last `job.log_hours` hours.
///
/// Each restore or quorum recovery starts a new log. The old log is deleted entirely `job.log_hours` hours after its
/// end.
pub(super) async fn prune_change_log(
    store: &Arc<dyn ObjectStore>,
    job: &ArchiveChangeLogJob,
    current_history: RevisionHistoryId,
    now: Timestamp,
) {
    let expired = match expired_log_files(store, job, current_history, now).await {
        Ok(expired) => expired,
        Err(error) => {
            let error = error_chain_to_string(&error);
            warn!(%error, "failed to list expired change log files");
            return;
        }
    };
    let (mut deleted, mut failures) = (0, 0);
    for file in expired {
        match store.delete(&file).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => deleted += 1,
            Err(error) => {
                let error = error_chain_to_string(&error);
                warn!(%error, %file, "failed to delete an expired change log file; will retry later");
                failures += 1;
            }
        }
        if failures == MAX_FAILED_DELETES {
            return;
        }
    }
    if deleted > 0 {
        info!(deleted, "deleted expired change log files");
    }
}

async fn expired_log_files(
    store: &Arc<dyn ObjectStore>,
    job: &ArchiveChangeLogJob,
    current_history: RevisionHistoryId,
    now: Timestamp,
) -> Result<Vec<Path>, CatalogError> {
    let kept = job.log_hours.map(SignedDuration::from_hours);
    let Some(oldest) = kept.and_then(|it| now.checked_sub(it).ok()) else { return Ok(Vec::new()) };
    // Only a backup whose snapshot exists can be the base of the log.
    let (backups, files) =
        list_complete_backups_and_files(store, &job.cluster, job.store.prefix()).await?;
    let mut histories: BTreeMap<RevisionHistoryId, LogRetentionInputs> = BTreeMap::new();
    for StoredBackup { manifest: backup, .. } in backups {
        if let Some(history) = backup.history.and_then(|it| it.parse().ok()) {
            let coverage = histories.entry(history).or_default();
            coverage.backups.push((backup.time, backup.revision));
            if backup.scheduled {
                coverage.scheduled.push((backup.time, backup.revision));
            }
        }
    }
    for (history, span) in files.iter().filter_map(LogFileRange::parse_path) {
        let coverage = histories.entry(history).or_default();
        coverage.until = coverage.until.max(span.until);
    }
    let is_expired = |file: &Path| {
        let Some((history, span)) = LogFileRange::parse_path(file) else {
            return false;
        };
        let Some(coverage) = histories.get(&history) else { return false };
        // The current history has not ended, however long the archiver was down.
        let is_over = history != current_history && coverage.until < oldest;
        let base = coverage.revision_of_base_backup_for_time(oldest);
        // A restore to a time needs the files that show how long the cluster stayed at the base revision.
        is_over || span.last < base || (span.last == base && span.until < oldest)
    };
    Ok(files.into_iter().filter(is_expired).collect())
}

/// A change log's end time, and the (time, revision) of its full backups. Used to decide which log files have expired.
#[derive(Default)]
struct LogRetentionInputs {
    backups: Vec<(Timestamp, i64)>,
    /// The subset of `backups` that the retention policy manages.
    scheduled: Vec<(Timestamp, i64)>,
    /// The latest time that the change log covers.
    until: Timestamp,
}

impl LogRetentionInputs {
    /// Returns the revision of the newest backup taken at or before `restore_time`. If all backups are newer, returns
    /// the oldest one's revision. Returns 0 if there are no backups.
    ///
    /// Prefers a scheduled backup, because the user may delete the others. This requires a later scheduled backup to
    /// replace it, or the log would grow without bound once the schedule stops.
    fn revision_of_base_backup_for_time(&self, restore_time: Timestamp) -> i64 {
        let below = self.backups.iter().filter(|(time, _)| *time <= restore_time).max();
        let has_successor = self.scheduled.iter().any(|(time, _)| *time > restore_time);
        let scheduled = self.scheduled.iter().filter(|(time, _)| *time <= restore_time).max();
        let below = scheduled.filter(|_| has_successor).or(below);
        below.or(self.backups.iter().min()).map_or(0, |(_, revision)| *revision)
    }
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;

    use super::*;
    use crate::agent::fixtures::{
        TEST_HISTORY_ID, cluster_dir, manifest_json, memory_store, parse_job, put_text_file,
    };

    fn on_day(day: u32) -> Timestamp {
        format!("2026-12-{day:02}T06:00:00Z").parse().expect("a time")
    }

    #[tokio::test]
    async fn log_files_outside_the_recovery_window_are_deleted() {
        let (store, folder) = (memory_store(), cluster_dir());
        let (history, earlier) =
            (RevisionHistoryId { recoveries: 1, ..TEST_HISTORY_ID }, TEST_HISTORY_ID);
        let backups = [(8, 15, true), (12, 20, true), (13, 26, false), (14, 28, true)];
        for (day, revision, has_snapshot) in backups {
            let backup = folder.clone().join(format!("202612{day:02}T060000Z-{revision}-x.json"));
            put_text_file(&store, &backup, manifest_json("b", on_day(day), revision, history))
                .await;
            if has_snapshot {
                put_text_file(&store, &Path::from(backup.as_ref().replace(".json", ".db")), "x")
                    .await;
            }
        }
        let files = [
            // From a history that ended before the recovery window.
            (earlier, 1, 10, 7, true),
            // One file before the window's base backup, and two that continue it.
            (history, 16, 20, 12, true),
            (history, 20, 25, 12, false),
            (history, 26, 30, 19, false),
        ];
        for (history, first, last, day, _) in files {
            let file = LogFileRange { first, last, until: on_day(day) }.file_path(&folder, history);
            put_text_file(&store, &file, "x").await;
        }
        prune_change_log(&store, &parse_job("--log-hours 168"), history, on_day(20)).await;
        let left: Vec<_> = store.list(None).try_collect().await.expect("a list");
        let left: Vec<Path> = left.into_iter().map(|it| it.location).collect();
        let backup_files = left.iter().filter(|it| LogFileRange::parse_path(it).is_none());
        assert_eq!(backup_files.count(), 7);
        for (history, first, last, day, is_expired) in files {
            let file = LogFileRange { first, last, until: on_day(day) }.file_path(&folder, history);
            assert_eq!(left.contains(&file), !is_expired, "{file}");
        }
    }

    #[tokio::test]
    async fn the_log_starts_at_a_scheduled_backup_while_the_schedule_continues() {
        for is_last_scheduled in [true, false] {
            let (store, folder) = (memory_store(), cluster_dir());
            for (day, revision, is_scheduled) in
                [(8, 10, true), (12, 20, false), (15, 30, is_last_scheduled)]
            {
                let path = |suffix: &str| {
                    folder.clone().join(format!("202612{day:02}T060000Z-{revision}-x.{suffix}"))
                };
                let mut manifest = manifest_json("b", on_day(day), revision, TEST_HISTORY_ID);
                manifest["scheduled"] = is_scheduled.into();
                put_text_file(&store, &path("json"), manifest).await;
                put_text_file(&store, &path("db"), "x").await;
            }
            let span = LogFileRange { first: 11, last: 19, until: on_day(11) };
            let file = span.file_path(&folder, TEST_HISTORY_ID);
            put_text_file(&store, &file, "x").await;
            prune_change_log(&store, &parse_job("--log-hours 168"), TEST_HISTORY_ID, on_day(20))
                .await;
            assert_eq!(store.head(&file).await.is_ok(), is_last_scheduled);
        }
    }
}

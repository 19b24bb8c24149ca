//! Detects that files of the recovery window were deleted from the store, for example by a bucket lifecycle rule. The
//! archiver then asks for a full backup, which also makes the operator reset the window that it reports.
//!
//! Invariants: uploads never wait for a check. A store that cannot be read is only logged.

use std::{sync::Arc, time::Duration};

use jiff::{SignedDuration, Timestamp};
use object_store::ObjectStore;
use tokio::{task::JoinHandle, time::Instant};
use tracing::warn;

use super::ArchiverError;
use crate::{
    agent::{
        ArchiveChangeLogJob,
        catalog::{
            CatalogError, group_log_files_by_history, history_id_of,
            list_complete_backups_and_files, restorable_revision_ranges,
        },
        log::RevisionHistoryId,
    },
    error::error_chain_to_string,
};

/// A check lists the whole change log, which can have many thousands of files.
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// Backup retention uses another clock than the archiver, so it may seem to delete a backup this much too early.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(10);

#[derive(Default)]
pub(super) struct RecoveryWindowMonitor {
    /// The earliest restorable time, according to the last check.
    start: Option<Timestamp>,
    checked: Option<Instant>,
    running: Option<JoinHandle<Result<Option<Timestamp>, CatalogError>>>,
}

impl RecoveryWindowMonitor {
    /// Evaluates a finished check, and starts the next one if it is due. The archiver must already have uploaded the
    /// log up to revision `uploaded`.
    ///
    /// # Errors
    /// Fails if the store has lost files that the recovery window needs.
    pub(super) async fn check(
        &mut self,
        store: &Arc<dyn ObjectStore>,
        job: &ArchiveChangeLogJob,
        history: RevisionHistoryId,
        uploaded: i64,
        now: Timestamp,
    ) -> Result<(), ArchiverError> {
        if let Some(finished) = self.running.take_if(|it| it.is_finished())
            && let Ok(found) = finished.await
        {
            match found {
                Ok(start) => self.record_start(start, job, now)?,
                Err(error) => {
                    let error = error_chain_to_string(&error);
                    warn!(%error, "failed to check the recovery window; will retry later");
                }
            }
        }
        if self.checked.is_none_or(|it| it.elapsed() >= CHECK_INTERVAL) {
            let (store, job) = (Arc::clone(store), job.clone());
            self.checked = Some(Instant::now());
            self.running = Some(tokio::spawn(async move {
                find_window_start(&store, &job, history, uploaded).await
            }));
        }
        Ok(())
    }

    /// Fails if there is no window, or if its `start` has advanced further than retention would move it.
    fn record_start(
        &mut self,
        start: Option<Timestamp>,
        job: &ArchiveChangeLogJob,
        now: Timestamp,
    ) -> Result<(), ArchiverError> {
        let kept = job.log_hours.map(|it| SignedDuration::from_hours(it) - MAX_CLOCK_SKEW);
        let has_shrunk = |start: Timestamp| {
            self.start.is_some_and(|it| start > it)
                && kept.is_some_and(|it| now.duration_since(start) < it)
        };
        if start.is_none_or(has_shrunk) {
            let why = "files that the continuous backup needs were deleted from the store (check \
                       the bucket's lifecycle rules)";
            return Err(ArchiverError::NoBackup(why.to_owned()));
        }
        self.start = start;
        Ok(())
    }
}

/// Returns the time of the earliest complete backup from which the log reaches `revision` or a later one without a gap.
async fn find_window_start(
    store: &Arc<dyn ObjectStore>,
    job: &ArchiveChangeLogJob,
    history: RevisionHistoryId,
    revision: i64,
) -> Result<Option<Timestamp>, CatalogError> {
    let (mut backups, files) =
        list_complete_backups_and_files(store, &job.cluster, job.store.prefix()).await?;
    backups.retain(|it| history_id_of(it) == Some(history));
    let snapshots = backups.iter().map(|it| it.manifest.revision).collect();
    let log = group_log_files_by_history(&files).remove(&history).unwrap_or_default();
    let ranges = restorable_revision_ranges(snapshots, &log);
    // Later ranges are ignored: a listing can miss a file that is uploaded meanwhile.
    let Some(range) = ranges.iter().find(|it| *it.end() >= revision) else { return Ok(None) };
    let in_range = backups.iter().filter(|it| range.contains(&it.manifest.revision));
    Ok(in_range.map(|it| it.manifest.time).min())
}

#[cfg(test)]
mod tests {
    use object_store::{ObjectStoreExt, path::Path};

    use super::*;
    use crate::agent::{
        fixtures::{
            TEST_HISTORY_ID, cluster_dir, manifest_json, memory_store, parse_job, put_text_file,
            time_at_hour,
        },
        log::LogFileRange,
    };

    /// Stores backups at 01:00 and 05:00, each followed by a log file. Returns each snapshot and its log file.
    async fn put_backups_and_log(store: &Arc<dyn ObjectStore>) -> Vec<Path> {
        let mut files = Vec::new();
        for (hour, revision) in [(1_u32, 10_i64), (5, 20)] {
            let path = |suffix: &str| cluster_dir().join(format!("{hour}-{revision}-b.{suffix}"));
            let manifest = manifest_json("b", time_at_hour(hour), revision, TEST_HISTORY_ID);
            put_text_file(store, &path("json"), manifest).await;
            let span = LogFileRange {
                first: revision + 1,
                last: revision + 10,
                until: time_at_hour(hour),
            };
            for file in [path("db"), span.file_path(&cluster_dir(), TEST_HISTORY_ID)] {
                put_text_file(store, &file, "x").await;
                files.push(file);
            }
        }
        files
    }

    /// Runs one due check at 08:00 to its end, and returns whether it asks for a full backup.
    async fn is_backup_requested(
        monitor: &mut RecoveryWindowMonitor,
        store: &Arc<dyn ObjectStore>,
        job: &ArchiveChangeLogJob,
    ) -> bool {
        let now = time_at_hour(8);
        tokio::time::advance(CHECK_INTERVAL).await;
        monitor.check(store, job, TEST_HISTORY_ID, 30, now).await.expect("no result yet");
        while !monitor.running.as_ref().expect("a check").is_finished() {
            tokio::task::yield_now().await;
        }
        let checked = monitor.check(store, job, TEST_HISTORY_ID, 30, now).await;
        checked.is_err_and(|it| it.needs_full_backup())
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_backup_is_requested_if_the_recovery_window_loses_a_file() {
        for (hours, deleted, expected) in [
            (24, vec![0_usize], true),
            (24, vec![1], true),
            (24, vec![3], true),
            // The first backup and the log replace the second backup.
            (24, vec![2], false),
            // Retention deletes what precedes the last backup before the window.
            (2, vec![0, 1], false),
            (2, vec![0, 2], true),
        ] {
            let (store, mut monitor) = (memory_store(), RecoveryWindowMonitor::default());
            let job: ArchiveChangeLogJob = parse_job(&format!("--log-hours {hours}"));
            let files = put_backups_and_log(&store).await;
            assert!(!is_backup_requested(&mut monitor, &store, &job).await);
            for index in &deleted {
                store.delete(&files[*index]).await.expect("a deletion");
            }
            let is_requested = is_backup_requested(&mut monitor, &store, &job).await;
            assert_eq!(is_requested, expected, "{hours}, {deleted:?}");
        }
    }
}

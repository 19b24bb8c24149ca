//! Finds the recovery window that the files in the store allow, for the archiver's report. If files of the window were
//! deleted, for example by a bucket lifecycle rule, the archiver also asks for a full backup.
//!
//! Invariants: uploads never wait for a check. A store that cannot be read is only logged.

use std::{sync::Arc, time::Duration};

use jiff::{SignedDuration, Timestamp};
use object_store::ObjectStore;
use tokio::{task::JoinHandle, time::Instant};
use tracing::warn;

use super::{ArchiverError, health::ArchiverHealth};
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

/// The earliest restorable point in the store.
#[derive(Clone, Copy)]
struct WindowStart {
    /// The time of the full backup that the log is replayed onto.
    backup: Timestamp,
    /// The earliest restorable time. It is later than `backup` if the log began later, or if its first files were
    /// deleted. Those of an idle cluster have no revisions, but a restore needs their timestamps.
    time: Timestamp,
}

pub(super) struct RecoveryWindowMonitor {
    health: ArchiverHealth,
    pruning: Option<JoinHandle<()>>,
    /// The time of the window's first backup, according to the last check.
    start: Option<Timestamp>,
    checked: Option<Instant>,
    running: Option<JoinHandle<Result<Option<Timestamp>, CatalogError>>>,
}

impl RecoveryWindowMonitor {
    pub(super) fn new(health: ArchiverHealth) -> Self {
        Self { health, pruning: None, start: None, checked: None, running: None }
    }

    /// Makes a check due as soon as `pruning` has finished, because that moves the start of the window.
    pub(super) fn check_again_after(&mut self, pruning: JoinHandle<()>) {
        self.pruning = Some(pruning);
    }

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
        if self.pruning.take_if(|it| it.is_finished()).is_some() {
            self.checked = None;
        }
        if self.running.is_none() && self.checked.is_none_or(|it| it.elapsed() >= CHECK_INTERVAL) {
            let (store, job, health) = (Arc::clone(store), job.clone(), self.health.clone());
            self.checked = Some(Instant::now());
            self.running = Some(tokio::spawn(async move {
                let start = find_window_start(&store, &job, history, uploaded).await?;
                health.record_window_start(start.map(|it| it.time));
                Ok(start.map(|it| it.backup))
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

/// Finds the earliest complete backup from which the log reaches `revision` or a later one without a gap.
async fn find_window_start(
    store: &Arc<dyn ObjectStore>,
    job: &ArchiveChangeLogJob,
    history: RevisionHistoryId,
    revision: i64,
) -> Result<Option<WindowStart>, CatalogError> {
    let (mut backups, files) =
        list_complete_backups_and_files(store, &job.cluster, job.store.prefix()).await?;
    backups.retain(|it| history_id_of(it) == Some(history));
    let snapshots = backups.iter().map(|it| it.manifest.revision).collect();
    let log = group_log_files_by_history(&files).remove(&history).unwrap_or_default();
    let ranges = restorable_revision_ranges(snapshots, &log);
    // Later ranges are ignored: a listing can miss a file that is uploaded meanwhile.
    let Some(range) = ranges.iter().find(|it| *it.end() >= revision) else { return Ok(None) };
    let in_range = backups.iter().filter(|it| range.contains(&it.manifest.revision));
    let Some(backup) = in_range.map(|it| it.manifest.time).min() else { return Ok(None) };
    let first_file =
        log.iter().filter(|(it, _)| it.last >= *range.start()).map(|(it, _)| it.until).min();
    // A file is named after the end of its upload interval.
    let logged = first_file.and_then(|it| it.checked_sub(Duration::from_secs(job.interval)).ok());
    Ok(Some(WindowStart { backup, time: logged.map_or(backup, |it| it.max(backup)) }))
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
        protocol::{ARCHIVER_REPORT_PATH, ArchiverReport},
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
            let health = ArchiverHealth::new(Duration::from_secs(10));
            let (store, mut monitor) = (memory_store(), RecoveryWindowMonitor::new(health));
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

    #[tokio::test(start_paused = true)]
    async fn a_new_archiver_reports_the_window_that_the_remaining_files_allow() {
        // The cluster is idle after 05:00. Without the file of that hour, nothing dates its revision until 07:00.
        let idle = LogFileRange { first: 31, last: 30, until: time_at_hour(7) };
        let manifest = manifest_json("c", time_at_hour(6), 30, TEST_HISTORY_ID);
        let seven = time_at_hour(7) - SignedDuration::from_secs(10);
        for (deleted, expected) in
            [(vec![], time_at_hour(1)), (vec![1_usize], time_at_hour(5)), (vec![1, 3], seven)]
        {
            let (store, health) = (memory_store(), ArchiverHealth::new(Duration::from_secs(10)));
            let files = put_backups_and_log(&store).await;
            put_text_file(&store, &idle.file_path(&cluster_dir(), TEST_HISTORY_ID), "x").await;
            put_text_file(&store, &cluster_dir().join("6-30-c.json"), manifest.clone()).await;
            put_text_file(&store, &cluster_dir().join("6-30-c.db"), "x").await;
            for index in &deleted {
                store.delete(&files[*index]).await.expect("a deletion");
            }
            let mut monitor = RecoveryWindowMonitor::new(health.clone());
            assert!(!is_backup_requested(&mut monitor, &store, &parse_job("--interval 10")).await);
            let report = serde_json::from_str(&health.handle_request(ARCHIVER_REPORT_PATH).1);
            let report: ArchiverReport = report.expect("a report");
            assert_eq!(report.since, Some(expected), "{deleted:?}");
        }
    }
}

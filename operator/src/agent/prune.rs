//! Deletes expired full backups, and snapshots that have no manifest. Reports the deleted backups to the operator.
//!
//! Invariants: if pruning fails, the backup that was just taken still succeeds. The failure is logged, and the next
//! backup prunes again. A manifest is deleted before its snapshot. Only this cluster's files are touched.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use jiff::{SignedDuration, Timestamp};
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, path::Path};
use tracing::warn;

use super::{
    AgentOutcome, BackupJob,
    catalog::{
        CatalogError, StoredBackup, group_log_files_by_history, history_id_of, list_cluster_files,
        read_manifest_if_valid, restorable_revision_ranges,
    },
    log::RevisionHistoryId,
    manifest::{MANIFEST_SUFFIX, manifest_path_for},
    protocol::VoterComparison,
    times_of_backups_to_keep,
};
use crate::{api::Keep, error::error_chain_to_string};

const ORPHANED_SNAPSHOT_GRACE_PERIOD: SignedDuration = SignedDuration::from_hours(24);

/// The size limit for the agent's termination message; the kubelet allows 4096 bytes. The message must list every
/// deleted backup, so the agent stops deleting when the message is full. The next backup's agent deletes the rest.
const MAX_TERMINATION_MESSAGE_BYTES: usize = 4000;

/// Pruning stops after this many failed deletions. A single failure may just be one locked object, so pruning goes on.
/// Several failures suggest that the store denies all deletions.
const MAX_FAILED_DELETES: usize = 3;

/// Deletes expired backups, and old snapshots that have no manifest. Returns `outcome` with the names of the deleted
/// backups added. Failed deletions are only logged.
pub(super) async fn prune_backups(
    store: &Arc<dyn ObjectStore>,
    job: &BackupJob,
    retention: &Keep,
    mut outcome: AgentOutcome,
) -> AgentOutcome {
    let (expired, unfinished) = match find_prunable_files(store, job, retention).await {
        Ok(found) => found,
        Err(error) => {
            let error = error_chain_to_string(&error);
            warn!(%error, "failed to list expired backups");
            return outcome;
        }
    };
    let mut failures = 0;
    for backup in expired {
        outcome.pruned.push(backup.manifest.name.clone());
        let message = serde_json::to_string(&outcome);
        if message.is_ok_and(|it| it.len() > MAX_TERMINATION_MESSAGE_BYTES) {
            outcome.pruned.pop();
            break;
        }
        if !try_delete_file(store, &backup.file).await {
            outcome.pruned.pop();
            failures += 1;
            if failures == MAX_FAILED_DELETES {
                return outcome;
            }
            continue;
        }
        // If this fails, a later run deletes the snapshot as an orphan.
        try_delete_file(store, &backup.snapshot_path()).await;
    }
    for file in unfinished {
        if !try_delete_file(store, &file).await {
            break;
        }
    }
    outcome
}

/// Deletes `file`, and returns whether it is gone. Logs a failure.
async fn try_delete_file(store: &Arc<dyn ObjectStore>, file: &Path) -> bool {
    match store.delete(file).await {
        Ok(()) | Err(object_store::Error::NotFound { .. }) => true,
        Err(error) => {
            let error = error_chain_to_string(&error);
            warn!(%error, %file, "failed to delete an expired backup file; will retry with the next backup");
            false
        }
    }
}

/// Returns the expired backups, oldest first, and the old snapshots that have no manifest.
async fn find_prunable_files(
    store: &Arc<dyn ObjectStore>,
    job: &BackupJob,
    retention: &Keep,
) -> Result<(Vec<StoredBackup>, Vec<Path>), CatalogError> {
    let files = list_cluster_files(store, &job.cluster, job.store.prefix()).await?;
    let paths = files.iter().map(|it| &it.location);
    let manifests: Vec<&Path> = paths.filter(|it| it.as_ref().ends_with(MANIFEST_SUFFIX)).collect();
    let mut backups = Vec::new();
    for file in manifests {
        // Manual backups and those in a newer format are never pruned.
        backups
            .extend(read_manifest_if_valid(store, file).await?.filter(|it| it.manifest.scheduled));
    }
    let kept_of = |backups: &[StoredBackup]| {
        let times = backups.iter().map(|it| it.manifest.time).collect();
        let mut kept = first_backup_times_after_log_gaps(backups, &files, job);
        kept.extend(times_of_backups_to_keep(&times, retention));
        kept.extend(backup_times_around_window_start(&times, job));
        kept
    };
    // A backup without its snapshot must not displace one that can be restored. It is kept too, because the snapshot
    // may still be replicating.
    let listed: BTreeSet<&Path> = files.iter().map(|it| &it.location).collect();
    let complete: Vec<_> =
        backups.iter().filter(|it| listed.contains(&it.snapshot_path())).cloned().collect();
    let mut kept = &kept_of(&backups) | &kept_of(&complete);
    // Nor must a disputed backup, which may be corrupt.
    let mut undisputed = complete.clone();
    undisputed.retain(|it| it.manifest.comparison != Some(VoterComparison::Disputed));
    kept.extend(kept_of(&undisputed));
    kept.extend(time_of_last_compared_backup(&complete, job));
    backups.retain(|it| !kept.contains(&it.manifest.time));
    backups.retain(|it| job.spare.as_ref() != Some(&it.manifest.name));
    // A backup that finishes after a later one must not report success for a snapshot that it has just deleted.
    backups.retain(|it| it.manifest.name != job.name);
    backups.sort_by_key(|it| it.manifest.time);
    Ok((backups, orphaned_snapshots(&files, job.time)))
}

/// Returns the time of the last backup that another voter confirmed, which unconfirmed ones must not displace. Backups
/// of earlier releases have no comparison, and count as confirmed. Without other voters, none will ever be confirmed.
fn time_of_last_compared_backup(backups: &[StoredBackup], job: &BackupJob) -> Option<Timestamp> {
    let manifests = backups.iter().map(|it| &it.manifest);
    let compared =
        manifests.filter(|it| matches!(it.comparison, None | Some(VoterComparison::Same)));
    compared.map(|it| it.time).max().filter(|_| !job.other_voters.is_empty())
}

/// Returns the times of the backups on either side of the start of the recovery window (the last `job.log_hours` hours).
///
/// A restore to the start of the window needs the earlier backup. The later one replaces it as the window moves. If the
/// later one could expire first, the earlier one and the whole change log since then would be kept forever.
fn backup_times_around_window_start(
    times: &BTreeSet<Timestamp>,
    job: &BackupJob,
) -> Vec<Timestamp> {
    let Some(start) = recovery_window_start(job) else { return Vec::new() };
    let (before, after) = (times.range(..=start).next_back(), times.iter().find(|it| **it > start));
    before.into_iter().chain(after).copied().collect()
}

fn recovery_window_start(job: &BackupJob) -> Option<Timestamp> {
    job.time.checked_sub(SignedDuration::from_hours(job.log_hours?)).ok()
}

/// Returns the time of the first backup after each gap in the change log.
///
/// These backups must be kept, because the log cannot be replayed across a gap. Only backups in the recovery window
/// (the last `job.log_hours` hours) are considered.
fn first_backup_times_after_log_gaps(
    backups: &[StoredBackup],
    files: &[ObjectMeta],
    job: &BackupJob,
) -> BTreeSet<Timestamp> {
    let Some(oldest) = recovery_window_start(job) else { return BTreeSet::new() };
    let mut logs = group_log_files_by_history(files.iter().map(|it| &it.location));
    let mut histories: BTreeMap<RevisionHistoryId, Vec<&StoredBackup>> = BTreeMap::new();
    for backup in backups {
        if let Some(history) = history_id_of(backup) {
            histories.entry(history).or_default().push(backup);
        }
    }
    let mut found = BTreeSet::new();
    for (history, mut of_history) in histories {
        // A volume lists its files unsorted, and the backups of an idle cluster share one revision.
        of_history.sort_by_key(|it| (it.manifest.revision, it.manifest.time));
        let log = logs.remove(&history).unwrap_or_default();
        let continued: BTreeSet<i64> = log.iter().map(|(span, _)| span.first - 1).collect();
        let snapshots = of_history.iter().map(|it| it.manifest.revision).collect();
        let restorable = restorable_revision_ranges(snapshots, &log);
        // Point-in-time recovery does not depend on a backup that no log continues.
        let ranges = restorable.iter();
        let ranges = ranges.filter(|it| it.start() < it.end() || continued.contains(it.end()));
        let starts = ranges.filter_map(|range| {
            of_history.get(of_history.partition_point(|it| it.manifest.revision < *range.start()))
        });
        found.extend(starts.map(|it| it.manifest.time).filter(|time| *time >= oldest));
    }
    found
}

fn orphaned_snapshots(files: &[ObjectMeta], now: Timestamp) -> Vec<Path> {
    let paths: BTreeSet<&Path> = files.iter().map(|it| &it.location).collect();
    let is_old = |file: &ObjectMeta| {
        let modified = Timestamp::from_second(file.last_modified.timestamp());
        modified.is_ok_and(|it| now.duration_since(it) > ORPHANED_SNAPSHOT_GRACE_PERIOD)
    };
    let is_orphan = |file: &Path| manifest_path_for(file).is_some_and(|it| !paths.contains(&it));
    let found = files.iter().filter(|it| is_orphan(&it.location) && is_old(it));
    found.map(|it| it.location.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::{super::log::LogFileRange, *};
    use crate::agent::fixtures::{
        TEST_HISTORY_ID, cluster_dir, manifest_json, memory_store, parse_job, put_text_file,
        time_at_hour,
    };

    #[test]
    fn orphaned_snapshots_are_found_with_any_suffix() {
        let alone = ["a.db", "b.db.zst", "c.db.age", "d.db.zst.age"];
        let names = alone.into_iter().chain(["e.db.zst.age", "e.json", "log/1-0/f.jsonl.zst.age"]);
        let file = |name: &str| ObjectMeta {
            location: name.into(),
            last_modified: Default::default(),
            size: 1,
            e_tag: None,
            version: None,
        };
        let files: Vec<_> = names.map(file).collect();
        assert_eq!(orphaned_snapshots(&files, time_at_hour(1)), alone.map(Path::from));
    }

    #[tokio::test]
    async fn backup_is_kept_for_the_log_only_after_a_gap() {
        let store = memory_store();
        for (hour, revision) in [(1, 10_i64), (2, 20), (3, 30), (4, 40), (5, 50)] {
            let mut manifest =
                manifest_json(&revision.to_string(), time_at_hour(hour), revision, TEST_HISTORY_ID);
            manifest["scheduled"] = true.into();
            let file = cluster_dir().join(format!("20261220T{hour:02}0000Z-{revision}-x.json"));
            put_text_file(&store, &file, manifest).await;
        }
        // The log has a gap between revisions 22 and 30.
        let span = |first, last| LogFileRange { first, last, until: time_at_hour(5) };
        let log_file = |first, last| span(first, last).file_path(&cluster_dir(), TEST_HISTORY_ID);
        put_text_file(&store, &log_file(11, 22), "x").await;
        put_text_file(&store, &log_file(31, 50), "x").await;
        let job: BackupJob = parse_job("--name n --time 2026-12-20T06:00:00Z --log-hours 24");
        let rule = Keep { last: 1, daily: 0, weekly: 0 };
        let prunable = async |job: &BackupJob| {
            let (expired, _) = find_prunable_files(&store, job, &rule).await.expect("a listing");
            expired.into_iter().map(|it| it.manifest.name).collect::<Vec<_>>()
        };
        assert_eq!(prunable(&job).await, ["20", "40"]);

        // A backup that was made late does not prune itself.
        assert_eq!(prunable(&BackupJob { name: "20".to_owned(), ..job.clone() }).await, ["40"]);

        // Backups 30 to 50 have lost their snapshots, so 20 is the only one that can be restored.
        put_text_file(&store, &cluster_dir().join("20261220T020000Z-20-x.db"), "x").await;
        assert_eq!(prunable(&job).await, ["40"]);

        // Without the second log file, nothing continues backups 30 and 40.
        store.delete(&log_file(31, 50)).await.expect("deleted");
        assert_eq!(prunable(&job).await, ["30", "40"]);
    }

    #[tokio::test]
    async fn the_oldest_backup_expires_even_if_the_log_is_kept_longer_than_backups() {
        let (store, rule) = (memory_store(), Keep { last: 1, daily: 0, weekly: 0 });
        let log = LogFileRange { first: 2, last: 23, until: time_at_hour(23) };
        put_text_file(&store, &log.file_path(&cluster_dir(), TEST_HISTORY_ID), "x").await;
        let mut kept = BTreeSet::new();
        for hour in 1..=23 {
            let (time, revision) = (time_at_hour(hour), i64::from(hour));
            let mut manifest = manifest_json("b", time, revision, TEST_HISTORY_ID);
            manifest["scheduled"] = true.into();
            let file = cluster_dir().join(format!("20261220T{hour:02}0000Z-{revision}-x.json"));
            put_text_file(&store, &file, manifest).await;
            kept.insert(revision);
            let job = parse_job(&format!("--name n --time {time} --log-hours 4"));
            for backup in find_prunable_files(&store, &job, &rule).await.expect("a listing").0 {
                store.delete(&backup.file).await.expect("deleted");
                kept.remove(&backup.manifest.revision);
            }
            let hours_of_log = revision - kept.first().expect("a backup");
            assert!(hours_of_log >= (revision - 1).min(4), "the window is not covered: {kept:?}");
            assert!(hours_of_log <= 8 && kept.len() <= 3, "too much is kept: {kept:?}");
        }
    }

    #[tokio::test]
    async fn disputed_backups_displace_only_each_other() {
        let (store, rule) = (memory_store(), Keep { last: 2, daily: 0, weekly: 0 });
        for hour in 1..=6 {
            let name = format!("b{hour}");
            let mut manifest = manifest_json(&name, time_at_hour(hour), 10, TEST_HISTORY_ID);
            manifest["scheduled"] = true.into();
            manifest["comparison"] = if hour <= 2 { "Same" } else { "Disputed" }.into();
            put_text_file(&store, &cluster_dir().join(format!("{name}.json")), manifest).await;
            put_text_file(&store, &cluster_dir().join(format!("{name}.db")), "x").await;
        }
        let job: BackupJob = parse_job("--name b6 --time 2026-12-20T06:00:00Z --compare-with v");
        let (expired, _) = find_prunable_files(&store, &job, &rule).await.expect("a listing");
        assert_eq!(
            expired.into_iter().map(|it| it.manifest.name).collect::<Vec<_>>(),
            ["b3", "b4"]
        );
    }

    #[tokio::test]
    async fn the_last_compared_backup_outlasts_later_ones_that_could_not_be_compared() {
        let (store, rule) = (memory_store(), Keep { last: 1, daily: 0, weekly: 0 });
        for (hour, result) in [(1, "Same"), (2, "Same"), (3, "Inconclusive"), (4, "Inconclusive")] {
            let name = format!("b{hour}");
            let mut manifest = manifest_json(&name, time_at_hour(hour), 10, TEST_HISTORY_ID);
            manifest["scheduled"] = true.into();
            manifest["comparison"] = result.into();
            put_text_file(&store, &cluster_dir().join(format!("{name}.json")), manifest).await;
            put_text_file(&store, &cluster_dir().join(format!("{name}.db")), "x").await;
        }
        for (voters, expected) in [("--compare-with v", "b1 b3"), ("", "b1 b2 b3")] {
            let job: BackupJob =
                parse_job(&format!("--name b4 --time 2026-12-20T04:00:00Z {voters}"));
            let (expired, _) = find_prunable_files(&store, &job, &rule).await.expect("a listing");
            let names: Vec<String> = expired.into_iter().map(|it| it.manifest.name).collect();
            assert_eq!(names.join(" "), expected);
        }
    }
}

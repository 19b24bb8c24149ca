//! Resolves the target time of a restore to a revision, using the timestamps in the change log.
//!
//! Invariants: a time is rejected if the log's last timestamp before it is too old to show which writes preceded it.

use std::{collections::BTreeMap, sync::Arc};

use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};
use object_store::{ObjectStore, path::Path};

use super::{
    BackupManifest,
    catalog::{StoredBackup, history_id_of},
    fetch_error::BackupFetchError,
    log::{BackupLogEntry, LogFileRange, LogFileRangeAndPath, RevisionHistoryId, read_entries},
    other_targets::NearestRestorableRevisions,
    packing::{DecryptionKeys, decrypt_stream, stream_raw_file},
    selection::ChangeLogFilesByHistoryId,
};

/// The longest allowed gap between a restore's target time and the preceding timestamp in the change log.
///
/// The log archiver writes a timestamp at least every five minutes. A longer gap means that the archiver was down and
/// writes may be missing, so the restore is rejected.
pub(super) const MAX_CHANGE_LOG_TIMESTAMP_GAP: SignedDuration = SignedDuration::from_mins(6);

/// How far a restore may fall short of its target time if the change log cannot date the next writes. The archiver
/// leaves writes undated during every upload and reconnect, and those brief periods must stay restorable.
pub(super) const MAX_UNDATED_PERIOD: SignedDuration = SignedDuration::from_secs(5);

/// Looks up in the change log which revision the cluster had at `time`.
///
/// Returns `(history, revision, timestamp)` for the log's last timestamp at or before `time`. Returns `None` if the log
/// does not cover `time`, or cannot tell whether the writes after that timestamp happened before `time`.
pub(super) async fn find_revision_at_time(
    store: &Arc<dyn ObjectStore>,
    keys: &DecryptionKeys,
    backups: &[StoredBackup],
    log: &ChangeLogFilesByHistoryId,
    time: Timestamp,
    nearest: &mut NearestRestorableRevisions,
) -> Result<Option<(RevisionHistoryId, i64, Timestamp)>, BackupFetchError> {
    let Some(history) = history_at_time(backups, time) else { return Ok(None) };
    let Some(files) = log.get(&history) else { return Ok(None) };
    let mut histories = backups.iter().filter_map(history_id_of).chain(log.keys().copied());
    nearest.may_be_reused |= histories.any(|it| it.supersedes(history));
    // Writes acknowledged before `time` are in the first file whose `until` reaches `time`, or in an earlier one.
    let next = files.iter().position(|(span, _)| span.until >= time);
    let next = next.unwrap_or(files.len());
    let mut found: Option<(Timestamp, i64)> = None;
    let mut later: Option<i64> = None;
    // Earlier files may end later than their names say: names have whole seconds, and a file that was uploaded early
    // because it was full repeats the `until` of the file before it.
    let mut runs = files[..next].chunk_by(|(one, _), (other, _)| one.until == other.until);
    let earlier = runs.next_back().map_or(0, <[_]>::len).max(2);
    for (span, file) in &files[next.saturating_sub(earlier)..files.len().min(next + 1)] {
        let (before, after) = read_timestamps_around(store, keys, span, file, time).await?;
        found = found.max(before);
        later = later.into_iter().chain(after).min();
        if before.is_none() && after.is_some() {
            break;
        }
    }
    let Some((logged, revision)) = found else {
        (nearest.before, nearest.after) = (None, later);
        return Ok(None);
    };
    let backups = backups.iter().filter(|it| history_id_of(it) == Some(history));
    let backups: Vec<&BackupManifest> = backups.map(|it| &it.manifest).collect();
    let later = later.or_else(|| next_stored_revision(&backups, files, revision, time));
    // A backup has every write that was made before its time.
    let is_exact = later.is_none_or(|it| it <= revision)
        || backups.iter().any(|it| it.time >= time && it.revision == revision);
    let is_continued = files.iter().any(|(it, _)| (it.first..=it.last).contains(&(revision + 1)));
    let allowed = match (is_exact, is_continued) {
        (true, _) => MAX_CHANGE_LOG_TIMESTAMP_GAP,
        (false, true) => MAX_UNDATED_PERIOD,
        (false, false) => SignedDuration::ZERO,
    };
    if time.duration_since(logged) > allowed {
        let after = later.max(Some(revision + 1));
        (nearest.before, nearest.after) = (Some(revision), after);
        return Ok(None);
    }
    Ok(Some((history, revision, logged)))
}

/// Returns a revision after `revision` that a full backup or a log file has. Prefers the last backup requested by
/// `time`. That backup cannot replace the log, because its snapshot may have been taken after `time`.
fn next_stored_revision(
    backups: &[&BackupManifest],
    files: &[LogFileRangeAndPath],
    revision: i64,
    time: Timestamp,
) -> Option<i64> {
    let requested = backups.iter().filter(|it| it.time <= time).map(|it| it.revision).max();
    let stored = backups.iter().map(|it| it.revision).chain(files.iter().map(|(it, _)| it.last));
    requested.filter(|it| *it > revision).or_else(|| stored.filter(|it| *it > revision).min())
}

/// Returns the history whose first backup is the last one at or before `time`.
fn history_at_time(backups: &[StoredBackup], time: Timestamp) -> Option<RevisionHistoryId> {
    let mut starts = BTreeMap::new();
    for backup in backups.iter().filter(|it| it.manifest.time <= time) {
        if let Some(history) = history_id_of(backup) {
            let start = starts.entry(history).or_insert(backup.manifest.time);
            *start = backup.manifest.time.min(*start);
        }
    }
    starts.into_iter().max_by_key(|(_, start)| *start).map(|(history, _)| history)
}

/// Returns the last timestamp in the change log `file` that is at or before `time`, with the revision that the log had
/// reached by then. Also returns the revision at the file's first timestamp after `time`.
async fn read_timestamps_around(
    store: &Arc<dyn ObjectStore>,
    keys: &DecryptionKeys,
    file_range: &LogFileRange,
    file: &Path,
    time: Timestamp,
) -> Result<(Option<(Timestamp, i64)>, Option<i64>), BackupFetchError> {
    let unreadable = |why| BackupFetchError::Log(file.to_string(), why);
    let opened = decrypt_stream(stream_raw_file(store, file), keys).await;
    let opened = opened.map_err(|why| BackupFetchError::from_unpack_error(file, why))?;
    let (mut lines, mut last, mut known) = (read_entries(opened), file_range.first - 1, None);
    while let Some(line) = lines.try_next().await.map_err(unreadable)? {
        match line {
            BackupLogEntry::Write(write) => last = write.kv.mod_revision,
            BackupLogEntry::Time(logged) if logged <= time => known = Some((logged, last)),
            BackupLogEntry::Time(_) => return Ok((known, Some(last))),
            BackupLogEntry::Lease { .. } => {}
        }
    }
    Ok((known, None))
}

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt;

    use super::*;
    use crate::{
        agent::{
            catalog::group_log_files_by_history,
            fixtures::{TEST_HISTORY_ID, cluster_dir, manifest_json, memory_store, time_at_hour},
            log::LogFileBuilder,
        },
        database::{KeyValue, PutOrDeleteEvent},
    };

    #[tokio::test]
    async fn a_time_is_found_in_any_file_of_a_bulk_write() {
        let at = |second: i64| time_at_hour(1) + SignedDuration::from_secs(second);
        let (store, mut paths) = (memory_store(), Vec::new());
        // Revision N is written at second 10 N. Each fills a file, and only the last file ends an upload interval.
        for mod_revision in 2..=6 {
            let now = at(10 * mod_revision);
            let mut file = LogFileBuilder::new_after_revision(mod_revision - 1).expect("a file");
            file.append_timestamp_line(at(10 * mod_revision - 10)).expect("a line");
            let kv = KeyValue { key: "k".into(), mod_revision, ..KeyValue::default() };
            file.append_revision(vec![PutOrDeleteEvent { is_deletion: false, kv }], Some(now))
                .expect("a write");
            let until = if mod_revision == 6 { now } else { at(10) };
            let (span, bytes) = file.finish(until).expect("a file");
            let path = span.file_path(&cluster_dir(), TEST_HISTORY_ID);
            store.put(&path, bytes.into()).await.expect("an upload");
            paths.push(path);
        }
        let manifest = serde_json::from_value(manifest_json("b", at(0), 1, TEST_HISTORY_ID));
        let backups =
            [StoredBackup { manifest: manifest.expect("a manifest"), file: cluster_dir() }];
        let (log, keys) = (group_log_files_by_history(&paths), DecryptionKeys::default());
        for revision in 1..=5 {
            let (time, nearest) = (at(10 * revision + 5), &mut Default::default());
            let found = find_revision_at_time(&store, &keys, &backups, &log, time, nearest).await;
            assert_eq!(found.expect("a readable log").map(|it| it.1), Some(revision));
        }
        // The cluster was restored, and the store has no log of the new history yet.
        let restored = RevisionHistoryId { cluster: 8, recoveries: 0 };
        let manifest = serde_json::from_value(manifest_json("c", at(90), 1000, restored));
        let later = StoredBackup { manifest: manifest.expect("a manifest"), file: cluster_dir() };
        let backups = [backups[0].clone(), later];
        for (second, is_covered) in [(80, true), (120, false)] {
            let nearest = &mut Default::default();
            let found =
                find_revision_at_time(&store, &keys, &backups, &log, at(second), nearest).await;
            assert_eq!(found.expect("a readable log").is_some(), is_covered, "{second}");
        }
    }

    /// Returns the revision that the cluster had at `second`. The log is one file that follows a backup of revision 1.
    /// In `lines`, `tN` is a timestamp at second N and `wN` is a write of revision N. `backup` is the revision of
    /// another backup, requested at second 300.
    async fn revision_at_second(lines: &str, backup: Option<i64>, second: i64) -> Option<i64> {
        let at = |second: i64| time_at_hour(1) + SignedDuration::from_secs(second);
        let (mut text, mut span) =
            (String::new(), LogFileRange { first: 2, last: 1, until: at(0) });
        for line in lines.split(' ') {
            let number: i64 = line[1..].parse().expect("a number");
            let json = if line.starts_with('t') {
                span.until = at(number);
                serde_json::json!({"time": span.until})
            } else {
                span.last = number;
                serde_json::json!({"kv": {"key": "aw==", "mod_revision": number}})
            };
            text.push_str(&json.to_string());
            text.push('\n');
        }
        let (store, path) = (memory_store(), span.file_path(&cluster_dir(), TEST_HISTORY_ID));
        let bytes = zstd::encode_all(text.as_bytes(), 1).expect("zstd");
        store.put(&path, bytes.into()).await.expect("an upload");
        let stored = |time: Timestamp, revision: i64| {
            let manifest =
                serde_json::from_value(manifest_json("b", time, revision, TEST_HISTORY_ID));
            StoredBackup { manifest: manifest.expect("a manifest"), file: cluster_dir() }
        };
        let mut backups = vec![stored(at(0), 1)];
        backups.extend(backup.map(|revision| stored(at(300), revision)));
        let (log, keys) = (group_log_files_by_history([&path]), DecryptionKeys::default());
        let nearest = &mut NearestRestorableRevisions::default();
        let found = find_revision_at_time(&store, &keys, &backups, &log, at(second), nearest).await;
        found.expect("a readable log").map(|it| it.1)
    }

    #[tokio::test]
    async fn a_time_is_rejected_if_undated_writes_may_precede_it() {
        let outage = "t0 w2 t10 w3 w4 t200 t210";
        for (lines, backup, second, expected) in [
            (outage, None, 12, Some(2)),
            (outage, None, 100, None),
            (outage, None, 205, Some(4)),
            // The cluster was idle during the outage.
            ("t0 w2 t10 t200 w3 t200", None, 100, Some(2)),
            ("t0 w2 t10 w3 t400", Some(2), 100, Some(2)),
            // The archiver has not caught up yet.
            ("t0 w2 t10 w3", None, 100, None),
            ("t0 w2 t10", Some(9), 100, None),
            // Nothing shows a later write, as after the loss of the cluster.
            ("t0 w2 t10", None, 100, Some(2)),
        ] {
            let found = revision_at_second(lines, backup, second).await;
            assert_eq!(found, expected, "{lines}, {backup:?}, {second}");
        }
    }
}

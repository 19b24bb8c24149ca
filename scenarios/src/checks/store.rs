//! Determines which revisions a backup store holds, from its documented layout and without the operator's code.

use bytes::Bytes;
use jiff::Timestamp;
use serde_json::Value;

use super::lineage::DataHistoryId;

/// The etcd revisions that a backup store holds. Backups from before the last restore or quorum recovery do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BackedUpRevisions {
    /// The highest revision that can be restored from a complete snapshot and the gap-free log after it.
    pub(crate) restorable: i64,
    /// The highest revision in any snapshot or archived log file. Exceeds `restorable` if the log has a gap.
    pub(crate) highest: i64,
}

/// Returns which etcd revisions the backup store holds, or `None` if it has no complete snapshot.
///
/// `objects` are the store's files, as `(path, content)`. Backups are ignored unless they match the etcd cluster ID and
/// quorum recovery count in `lineage`.
pub(crate) fn stored_revisions(
    objects: &[(String, Bytes)],
    lineage: &DataHistoryId,
) -> Option<BackedUpRevisions> {
    let history = &format!("{}-{}", lineage.cluster_id, lineage.recoveries);
    let log = objects.iter().filter_map(|(path, _)| parse_log_file_revision_range(path, history));
    let mut log: Vec<(i64, i64)> = log.collect();
    log.sort_unstable();
    let manifests = objects.iter().filter(|(path, _)| path.ends_with(".json"));
    let manifests = manifests.filter_map(|(_, text)| serde_json::from_slice::<Value>(text).ok());
    let snapshots =
        manifests.filter(|it| is_of_same_history(it, lineage, history)).filter_map(|manifest| {
            let file = manifest["path"].as_str()?.rsplit('/').next()?;
            objects.iter().find(|(path, _)| path.ends_with(file))?;
            manifest["revision"].as_i64()
        });
    let snapshot = snapshots.max()?;
    let extend = |reached: i64, &(first, last): &(i64, i64)| {
        if first <= reached + 1 { reached.max(last) } else { reached }
    };
    let highest = log.iter().map(|(_, last)| *last).fold(snapshot, i64::max);
    Some(BackedUpRevisions { restorable: log.iter().fold(snapshot, extend), highest })
}

/// Whether a backup's `manifest` matches `lineage`: the same etcd cluster, after the same number of quorum recoveries.
///
/// `history_id` is `lineage` formatted as `CLUSTER_ID-RECOVERY_COUNT`.
fn is_of_same_history(manifest: &Value, lineage: &DataHistoryId, history_id: &str) -> bool {
    if let Some(named) = manifest["history"].as_str() {
        return named == history_id;
    }
    // Older manifests have no `history` field, so match them by cluster UID and time.
    let time = manifest["time"].as_str().and_then(|it| it.parse::<Timestamp>().ok());
    manifest["cluster"].as_str().is_some_and(|it| it.rsplit('/').next() == Some(&lineage.uid))
        && time > lineage.since
}

/// Parses the first and last revision from the path of a continuous backup file, `.../log/<history_id>/FIRST-LAST-...`.
fn parse_log_file_revision_range(path: &str, history_id: &str) -> Option<(i64, i64)> {
    let (_, name) = path.rsplit_once(&format!("/log/{history_id}/"))?;
    let mut numbers = name.split('-').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lineage(recoveries: u64) -> DataHistoryId {
        DataHistoryId { uid: "u".to_owned(), cluster_id: "1f".to_owned(), recoveries, since: None }
    }

    #[test]
    fn a_backup_without_a_history_counts_if_it_was_requested_since_the_last_recovery() {
        let manifest = r#"{"cluster": "a/b/u", "time": "2026-01-01T00:05:00Z", "revision": 7, "path": "a.db"}"#;
        let objects = [("a.json".to_owned(), manifest.into()), ("a.db".to_owned(), Bytes::new())];
        let since = |time: &str| DataHistoryId { since: time.parse().ok(), ..lineage(1) };
        let stored = stored_revisions(&objects, &since("2026-01-01T00:04:00Z"));
        assert_eq!(stored.map(|it| it.restorable), Some(7));
        assert_eq!(stored_revisions(&objects, &since("2026-01-01T00:06:00Z")), None);
        let other = DataHistoryId { uid: "other".to_owned(), ..lineage(0) };
        assert_eq!(stored_revisions(&objects, &other), None);
    }

    fn store_with_files(files: &[&str]) -> Vec<(String, Bytes)> {
        let manifest = r#"{"history": "1f-0", "revision": 10, "path": "p/a/b/u/one.db"}"#;
        let files = files.iter().map(|file| (format!("p/a/b/u/{file}"), Bytes::new()));
        files.chain([("p/a/b/u/one.json".to_owned(), manifest.into())]).collect()
    }

    #[test]
    fn the_log_counts_up_to_its_first_gap() {
        let files = ["one.db", "log/1f-0/08-14-T.jsonl.zst", "log/1f-0/21-30-T.jsonl.zst"];
        let stored = stored_revisions(&store_with_files(&files), &lineage(0));
        assert_eq!(stored, Some(BackedUpRevisions { restorable: 14, highest: 30 }));
    }

    #[test]
    fn other_histories_and_manifests_without_a_snapshot_do_not_count() {
        let files = ["one.db", "log/1f-1/11-14-T.jsonl.zst"];
        let stored = stored_revisions(&store_with_files(&files), &lineage(0));
        assert_eq!(stored, Some(BackedUpRevisions { restorable: 10, highest: 10 }));
        assert_eq!(stored_revisions(&store_with_files(&files), &lineage(1)), None);
        assert_eq!(stored_revisions(&store_with_files(&[]), &lineage(0)), None);
    }
}

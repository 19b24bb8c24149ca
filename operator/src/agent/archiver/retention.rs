//! Deletes change log files that the point-in-time recovery window does not need.
//!
//! Invariants: a store that denies deletion is not an error. Only this cluster's log is touched. Full backups are
//! pruned separately, which keeps the last one before the window.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use jiff::{SignedDuration, Timestamp};
use object_store::{ObjectStore, ObjectStoreExt, path::Path};
use tracing::{info, warn};

use crate::agent::{
    FollowJob,
    catalog::{CatalogError, StoredBackup, list_cluster_files, read_manifest_if_valid},
    log::{HistoryId, LogSpan},
    manifest::MANIFEST_SUFFIX,
};

/// Pruning stops after this many failed deletions, because the store probably denies them all.
const MAX_FAILED_DELETES: usize = 3;

/// Deletes the log files that precede the recovery window's base backup, and the logs of histories that ended before
/// the window. `followed` is the history being archived.
pub(super) async fn prune_log(
    store: &Arc<dyn ObjectStore>,
    job: &FollowJob,
    followed: HistoryId,
    now: Timestamp,
) {
    let gone = match expired_log_files(store, job, followed, now).await {
        Ok(gone) => gone,
        Err(error) => {
            warn!(%error, "failed to list expired change log files");
            return;
        }
    };
    let (mut deleted, mut refused) = (0, 0);
    for file in gone {
        match store.delete(&file).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => deleted += 1,
            Err(error) => {
                warn!(%error, %file, "failed to delete an expired change log file; will retry later");
                refused += 1;
            }
        }
        if refused == MAX_FAILED_DELETES {
            return;
        }
    }
    if deleted > 0 {
        info!(deleted, "deleted expired change log files");
    }
}

async fn expired_log_files(
    store: &Arc<dyn ObjectStore>,
    job: &FollowJob,
    followed: HistoryId,
    now: Timestamp,
) -> Result<Vec<Path>, CatalogError> {
    let kept = job.log_hours.map(SignedDuration::from_hours);
    let Some(oldest) = kept.and_then(|it| now.checked_sub(it).ok()) else {
        return Ok(Vec::new());
    };
    let files = list_cluster_files(store, &job.cluster, job.store.prefix()).await?;
    let files: Vec<Path> = files.into_iter().map(|it| it.location).collect();
    let present: BTreeSet<&Path> = files.iter().collect();
    let mut lives: BTreeMap<HistoryId, HistoryCoverage> = BTreeMap::new();
    for file in files.iter().filter(|it| it.as_ref().ends_with(MANIFEST_SUFFIX)) {
        // Only a backup whose snapshot exists can be the base of the log.
        let stored = read_manifest_if_valid(store, file)
            .await?
            .filter(|it| present.contains(&it.snapshot_path()));
        let Some(StoredBackup { manifest: backup, .. }) = stored else {
            continue;
        };
        if let Some(history) = backup.history.and_then(|it| it.parse().ok()) {
            let life = lives.entry(history).or_default();
            life.backups.push((backup.time, backup.revision));
        }
    }
    for (history, span) in files.iter().filter_map(LogSpan::parse_path) {
        let life = lives.entry(history).or_default();
        life.until = life.until.max(span.until);
    }
    let is_gone = |file: &Path| {
        let log = LogSpan::parse_path(file);
        log.is_some_and(|(history, span)| {
            let life = lives.get(&history);
            // The current history has not ended, however long the archiver was down.
            let is_over = |it: &HistoryCoverage| history != followed && it.until < oldest;
            life.is_some_and(|it| is_over(it) || span.last <= it.base_revision(oldest))
        })
    };
    Ok(files.into_iter().filter(is_gone).collect())
}

/// The full backups and the end of the log of one cluster history.
#[derive(Default)]
struct HistoryCoverage {
    /// Time and revision of each full backup.
    backups: Vec<(Timestamp, i64)>,
    /// The time up to which the log has every write.
    until: Timestamp,
}

impl HistoryCoverage {
    /// Returns the revision of the full backup that is needed to restore to `oldest`, the start of the recovery window.
    fn base_revision(&self, oldest: Timestamp) -> i64 {
        let below = self.backups.iter().filter(|(time, _)| *time <= oldest).max();
        below.or(self.backups.iter().min()).map_or(0, |(_, revision)| *revision)
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};
    use futures::TryStreamExt;
    use object_store::memory::InMemory;
    use serde_json::json;

    use super::*;

    fn on_day(day: u32) -> Timestamp {
        format!("2026-12-{day:02}T06:00:00Z").parse().expect("a time")
    }

    #[tokio::test]
    async fn log_files_outside_the_recovery_window_are_deleted() {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let folder = Path::from("shop/demo/u");
        let (history, earlier) =
            (HistoryId { cluster: 7, recoveries: 1 }, HistoryId { cluster: 7, recoveries: 0 });
        for (day, revision, has_snapshot) in
            [(8, 15, true), (12, 20, true), (13, 26, false), (14, 28, true)]
        {
            let manifest = json!({
                "format": 1, "name": "b", "cluster": "shop/demo/u", "time": on_day(day), "hash": 1,
                "revision": revision, "compactRevision": -1, "size": 1, "sha256": "", "path": "",
                "etcdVersion": "3.6.0", "history": history.to_string(),
            });
            let backup = folder.clone().join(format!("202612{day:02}T060000Z-{revision}-x.json"));
            store.put(&backup, manifest.to_string().into()).await.expect("room");
            if has_snapshot {
                let snapshot = Path::from(backup.as_ref().replace(".json", ".db"));
                store.put(&snapshot, "x".into()).await.expect("room");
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
            let file = LogSpan { first, last, until: on_day(day) }.file_path(&folder, history);
            store.put(&file, "x".into()).await.expect("room");
        }
        let words = ["follow", "--member", "m", "--cluster", "shop/demo/u", "--log-hours", "168"];
        let words = words.into_iter().chain(["--store", r#"{"volume": {"claimName": "c"}}"#]);
        let command = FollowJob::augment_args(clap::Command::new("follow"));
        let job = FollowJob::from_arg_matches(&command.get_matches_from(words)).expect("a job");
        prune_log(&store, &job, history, on_day(20)).await;
        let left: Vec<_> = store.list(None).try_collect().await.expect("a list");
        let left: Vec<Path> = left.into_iter().map(|it| it.location).collect();
        assert_eq!(left.iter().filter(|it| LogSpan::parse_path(it).is_none()).count(), 7);
        for (history, first, last, day, is_gone) in files {
            let file = LogSpan { first, last, until: on_day(day) }.file_path(&folder, history);
            assert_eq!(left.contains(&file), !is_gone, "{file}");
        }
    }
}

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
    log::{History, Span},
    manifest::MANIFEST,
    stored::{Stored, Unknown, listed, read_sound},
};

/// Pruning stops after this many failed deletions, because the store probably denies them all.
const REFUSED: usize = 3;

/// Deletes the log files that precede the recovery window's base backup, and the logs of histories that ended before
/// the window. `followed` is the history being archived.
pub(super) async fn prune(
    store: &Arc<dyn ObjectStore>,
    job: &FollowJob,
    followed: History,
    now: Timestamp,
) {
    let gone = match outdated(store, job, followed, now).await {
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
        if refused == REFUSED {
            return;
        }
    }
    if deleted > 0 {
        info!(deleted, "deleted expired change log files");
    }
}

async fn outdated(
    store: &Arc<dyn ObjectStore>,
    job: &FollowJob,
    followed: History,
    now: Timestamp,
) -> Result<Vec<Path>, Unknown> {
    let kept = job.log_hours.map(SignedDuration::from_hours);
    let Some(oldest) = kept.and_then(|it| now.checked_sub(it).ok()) else {
        return Ok(Vec::new());
    };
    let files = listed(store, &job.cluster, job.store.prefix()).await?;
    let files: Vec<Path> = files.into_iter().map(|it| it.location).collect();
    let present: BTreeSet<&Path> = files.iter().collect();
    let mut lives: BTreeMap<History, Life> = BTreeMap::new();
    for file in files.iter().filter(|it| it.as_ref().ends_with(MANIFEST)) {
        // Only a backup whose snapshot exists can be the base of the log.
        let stored = read_sound(store, file).await?.filter(|it| present.contains(&it.database()));
        let Some(Stored { manifest: backup, .. }) = stored else {
            continue;
        };
        if let Some(history) = backup.history.and_then(|it| it.parse().ok()) {
            let life = lives.entry(history).or_default();
            life.backups.push((backup.time, backup.revision));
        }
    }
    for (history, span) in files.iter().filter_map(Span::read) {
        let life = lives.entry(history).or_default();
        life.until = life.until.max(span.until);
    }
    let is_gone = |file: &Path| {
        let log = Span::read(file);
        log.is_some_and(|(history, span)| {
            let life = lives.get(&history);
            // The current history has not ended, however long the archiver was down.
            let is_over = |it: &Life| history != followed && it.until < oldest;
            life.is_some_and(|it| is_over(it) || span.last <= it.begins(oldest))
        })
    };
    Ok(files.into_iter().filter(is_gone).collect())
}

/// The full backups and the end of the log of one cluster history.
#[derive(Default)]
struct Life {
    /// Time and revision of each full backup.
    backups: Vec<(Timestamp, i64)>,
    /// The time up to which the log has every write.
    until: Timestamp,
}

impl Life {
    /// Returns the revision of the full backup that is needed to restore to `oldest`, the start of the recovery window.
    fn begins(&self, oldest: Timestamp) -> i64 {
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

    fn at(day: u32) -> Timestamp {
        format!("2026-12-{day:02}T06:00:00Z").parse().expect("a time")
    }

    #[tokio::test]
    async fn what_leads_to_no_moment_that_was_promised_goes() {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let folder = Path::from("shop/demo/u");
        let (history, earlier) =
            (History { cluster: 7, recoveries: 1 }, History { cluster: 7, recoveries: 0 });
        for (day, revision, has_snapshot) in
            [(8, 15, true), (12, 20, true), (13, 26, false), (14, 28, true)]
        {
            let manifest = json!({
                "format": 1, "name": "b", "cluster": "shop/demo/u", "time": at(day), "hash": 1,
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
            let file = Span { first, last, until: at(day) }.file(&folder, history);
            store.put(&file, "x".into()).await.expect("room");
        }
        let words = ["follow", "--member", "m", "--cluster", "shop/demo/u", "--log-hours", "168"];
        let words = words.into_iter().chain(["--store", r#"{"volume": {"claimName": "c"}}"#]);
        let command = FollowJob::augment_args(clap::Command::new("follow"));
        let job = FollowJob::from_arg_matches(&command.get_matches_from(words)).expect("a job");
        prune(&store, &job, history, at(20)).await;
        let left: Vec<_> = store.list(None).try_collect().await.expect("a list");
        let left: Vec<Path> = left.into_iter().map(|it| it.location).collect();
        assert_eq!(left.iter().filter(|it| Span::read(it).is_none()).count(), 7);
        for (history, first, last, day, is_gone) in files {
            let file = Span { first, last, until: at(day) }.file(&folder, history);
            assert_eq!(left.contains(&file), !is_gone, "{file}");
        }
    }
}

//! Finds the latest state of a cluster in a store: the highest revision of its newest history.
//!
//! If the store knows of later writes than it can restore, the search fails rather than return an older state.

use std::{fmt, sync::Arc};

use object_store::ObjectStore;

use super::{
    FollowJob,
    fetch::FetchFailed,
    find::{Found, history_of, log_of, with_rest},
    log::History,
    stored::{OfCluster, Stored, Unknown, by_uid, read, read_sound},
};
use crate::restorable::{Copies, Gap, Restorable};

/// The latest state cannot be restored, because a snapshot or log file is missing from the store.
#[derive(Debug, thiserror::Error)]
pub struct Incomplete {
    gap: Gap,
    /// A backup beyond the gap whose snapshot is missing.
    backup: Option<String>,
}

impl fmt::Display for Incomplete {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the latest state (revision {}) cannot be restored, because ", self.gap.known)?;
        match (&self.backup, self.gap.restorable) {
            (Some(name), _) => write!(f, "the snapshot of backup {name} is not in the store")?,
            (None, Some(last)) => {
                write!(f, "the log file after revision {last} is not in the store")?
            }
            (None, None) => {
                f.write_str("the full backup that its log starts from is not in the store")?
            }
        }
        match self.gap.restorable {
            Some(last) => write!(
                f,
                ". Unless the store is a replica that is still being copied, it will not arrive. To accept the loss and restore \
                 revision {last}, set `to: {last}` in spec.bootstrap.restore, or replace `@latest` with `@{last}` in the \
                 restore annotation"
            ),
            None => f.write_str(". Wait for it to arrive, or restore an older backup by its name"),
        }
    }
}

/// Selects the backup and log files that restore the latest state. Returns `None` if the cluster has no backup.
pub(super) async fn find(
    store: &Arc<dyn ObjectStore>,
    files: &OfCluster,
) -> Result<Option<Found>, FetchFailed> {
    let backups = read_backups(store, files).await?;
    Ok((!backups.is_empty()).then(|| choose(backups, files)).transpose()?)
}

/// The highest revision that the store can restore of the history that `job` continues; `None` if that is not known.
pub(super) async fn restorable_revision(
    store: &Arc<dyn ObjectStore>,
    job: &FollowJob,
) -> Option<i64> {
    let (_, files) = by_uid(store, &job.cluster, job.store.prefix()).await.ok()?.pop_first()?;
    let backups = read_backups(store, &files).await.ok()?;
    backups.first()?;
    history_of(of_newest_history(&backups)).filter(|it| it.recoveries == job.recoveries)?;
    choose(backups, &files).map_or_else(|it| it.gap.restorable, |it| Some(it.reached().revision))
}

/// All readable manifests, the newest first. An unreadable newest one is an error, because it may be the latest state.
async fn read_backups(
    store: &Arc<dyn ObjectStore>,
    files: &OfCluster,
) -> Result<Vec<Stored>, Unknown> {
    let Some((newest, older)) = files.manifests.split_first() else { return Ok(Vec::new()) };
    let mut backups = vec![read(store, newest).await?];
    for file in older {
        backups.extend(read_sound(store, file).await?);
    }
    Ok(backups)
}

/// Selects the backup and log files that reach the highest revision. `backups` must be non-empty and sorted newest
/// first.
fn choose(mut backups: Vec<Stored>, files: &OfCluster) -> Result<Found, Incomplete> {
    let newest = of_newest_history(&backups).clone();
    if let Some(known) = orphaned_log(&backups, files) {
        return Err(Incomplete { gap: Gap { restorable: None, known }, backup: None });
    }
    // Without a recorded history, an older backup with a higher revision is from before a quorum recovery.
    backups.retain(|it| match history_of(&newest) {
        Some(history) => history_of(it) == Some(history),
        None => it.manifest.revision <= newest.manifest.revision,
    });
    let (complete, missing): (Vec<_>, Vec<_>) =
        backups.into_iter().partition(|it| files.has_snapshot(it));
    let revisions = |backups: &[Stored]| backups.iter().map(|it| it.manifest.revision).collect();
    let restorable = Restorable::of(Copies {
        snapshots: revisions(&complete),
        missing_snapshots: revisions(&missing),
        log: log_of(&newest, &files.log).iter().map(|(span, _)| (span.first, span.last)).collect(),
        volumes: Vec::new(),
    });
    let missing_after = |revision: Option<i64>| {
        let later = missing.iter().filter(move |it| Some(it.manifest.revision) > revision);
        later.map(|it| it.manifest.name.clone())
    };
    let base = complete.into_iter().max_by_key(|it| (it.manifest.revision, it.manifest.time));
    match (restorable.final_gap(), base) {
        (None, Some(base)) => {
            let skipped = missing_after(Some(base.manifest.revision)).collect();
            Ok(Found { skipped, ..with_rest(base, &files.log) })
        }
        (gap, _) => {
            let gap = gap.unwrap_or(Gap { restorable: None, known: newest.manifest.revision });
            Err(Incomplete { gap, backup: missing_after(gap.restorable).next() })
        }
    }
}

/// Returns the newest backup of the history with the most quorum recoveries. Time alone is not enough: a backup carries
/// its request time, so one that waited through a quorum recovery looks older than it is.
fn of_newest_history(backups: &[Stored]) -> &Stored {
    let Some(History { cluster, .. }) = history_of(&backups[0]) else { return &backups[0] };
    let recoveries =
        |it: &&Stored| history_of(it).filter(|it| it.cluster == cluster).map(|it| it.recoveries);
    backups.iter().rev().max_by_key(recoveries).unwrap_or(&backups[0])
}

/// The last revision of a log that is newer than every backup, and whose history has no manifest in the store.
fn orphaned_log(backups: &[Stored], files: &OfCluster) -> Option<i64> {
    let newest = backups.iter().map(|it| it.manifest.time).max()?;
    let orphans = files
        .log
        .iter()
        .filter(|(history, _)| backups.iter().all(|it| history_of(it) != Some(**history)));
    let spans = orphans.flat_map(|(_, files)| files).map(|(span, _)| span);
    spans.filter(|span| span.until > newest).map(|span| span.last).max()
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use object_store::{ObjectStoreExt, memory::InMemory, path::Path};
    use serde_json::json;

    use super::*;
    use crate::agent::{log::Span, termination::Reached};

    fn at(hour: i64) -> Timestamp {
        format!("2026-12-20T{hour:02}:00:00Z").parse().expect("a time")
    }

    #[derive(Clone, Copy)]
    enum Object {
        /// A backup with its hour and revision.
        Backup(i64, i64),
        /// A backup whose snapshot is missing, with its hour and revision.
        Manifest(i64, i64),
        /// A log file with its hour, first and last revision.
        Log(i64, i64, i64),
        /// A quorum recovery: the objects after it belong to the next history.
        Recovery,
    }
    use Object::*;

    async fn store_with(objects: &[Object]) -> Arc<dyn ObjectStore> {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let (folder, mut history) =
            (Path::from("shop/demo/u"), History { cluster: 7, recoveries: 0 });
        let put =
            async |path: Path, text: String| store.put(&path, text.into()).await.expect("room");
        for object in objects {
            match *object {
                Backup(hour, revision) | Manifest(hour, revision) => {
                    let manifest = json!({
                        "format": 1, "name": format!("b{hour}"), "cluster": "shop/demo/u", "time": at(hour),
                        "revision": revision, "compactRevision": -1, "size": 1, "sha256": "", "path": "",
                        "hash": 1, "etcdVersion": "3.6.0", "history": history.to_string(),
                    });
                    let file = |ending| {
                        folder
                            .clone()
                            .join(format!("20261220T{hour:02}0000Z-{revision}-b.{ending}"))
                    };
                    put(file("json"), manifest.to_string()).await;
                    if matches!(object, Backup(..)) {
                        put(file("db"), String::new()).await;
                    }
                }
                Log(hour, first, last) => {
                    put(
                        Span { first, last, until: at(hour) }.file(&folder, history),
                        String::new(),
                    )
                    .await;
                }
                Recovery => history.recoveries += 1,
            }
        }
        store
    }

    async fn latest(objects: &[Object]) -> Result<Reached, String> {
        let store = store_with(objects).await;
        let clusters =
            by_uid(&store, &"shop/demo/u".parse().expect("a name"), "").await.expect("a listing");
        let found = find(&store, &clusters["u"]).await.map_err(|why| why.to_string())?;
        Ok(found.expect("a backup").reached())
    }

    #[tokio::test]
    async fn the_latest_state_is_the_end_of_the_newest_history() {
        let reached =
            |revision, hour| Ok(Reached { revision, time: Some(at(hour)), skipped: Vec::new() });
        assert_eq!(latest(&[Backup(1, 10), Log(2, 11, 20), Log(3, 21, 25)]).await, reached(25, 3));
        assert_eq!(
            latest(&[Backup(1, 10), Log(2, 11, 12), Backup(3, 30), Log(4, 31, 32)]).await,
            reached(32, 4)
        );
        assert_eq!(
            latest(&[Backup(1, 10), Log(2, 11, 90), Recovery, Backup(3, 15)]).await,
            reached(15, 3)
        );
    }

    #[tokio::test]
    async fn a_backup_without_its_snapshot_is_skipped_if_the_log_replaces_it() {
        let reached =
            latest(&[Backup(1, 10), Log(2, 11, 20), Manifest(3, 20), Log(4, 21, 25)]).await;
        assert_eq!(
            reached,
            Ok(Reached { revision: 25, time: Some(at(4)), skipped: vec!["b3".into()] })
        );
    }

    #[tokio::test]
    async fn a_missing_object_is_an_error_that_names_what_can_be_restored() {
        for (objects, cause, way_on) in [
            (
                vec![Backup(1, 10), Log(2, 11, 12), Log(4, 20, 25)],
                "log file after revision 12",
                "`to: 12`",
            ),
            (vec![Backup(1, 10), Manifest(3, 20)], "snapshot of backup b3", "`to: 10`"),
            (vec![Manifest(3, 20), Log(4, 21, 25)], "snapshot of backup b3", "older backup"),
            (
                vec![Backup(1, 10), Recovery, Log(4, 21, 25)],
                "full backup that its log starts from",
                "older backup",
            ),
        ] {
            let error = latest(&objects).await.expect_err(cause);
            assert!(error.contains(cause) && error.contains(way_on), "{error}");
        }
    }

    #[tokio::test]
    async fn a_revision_is_reached_past_a_backup_without_its_snapshot() {
        use crate::{agent::find, moment::Moment};
        let store =
            store_with(&[Backup(1, 10), Log(2, 11, 20), Manifest(3, 20), Log(4, 21, 25)]).await;
        let wanted = find::Wanted {
            from: crate::agent::LATEST,
            by_name: false,
            to: Some(Moment::Revision(22)),
            prefix: "",
            reader: None,
            through_log: false,
            keys: &Default::default(),
        };
        let cluster = "shop/demo/u".parse().expect("a name");
        let reached = find::find(&store, &wanted, &cluster).await.expect("found").reached();
        assert_eq!((reached.revision, reached.skipped), (22, vec!["b3".to_owned()]));
    }

    #[tokio::test]
    async fn a_backup_that_was_requested_first_and_taken_last_is_the_latest() {
        let revision = async |objects| latest(objects).await.map(|it| it.revision);
        assert_eq!(revision(&[Backup(2, 54), Backup(1, 68)]).await, Ok(68));
        assert_eq!(revision(&[Backup(2, 54), Recovery, Backup(1, 40)]).await, Ok(40));
    }
}

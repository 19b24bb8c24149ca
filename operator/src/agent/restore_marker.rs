//! The marker that an in-place restore leaves in its cluster's folder of the store. Until the restored data is backed
//! up, the latest state in that folder is the discarded one, and the marker keeps it from being restored by accident.
//!
//! Invariants:
//! - A marker only makes a restore fail, and never selects other data, because the restore that left it may have been
//!   cancelled.
//! - No comparison of times lifts a marker. Only a backup does: one of the restored cluster, or one that began after the
//!   marker was written.
//! - A marker's name has neither a manifest's nor a snapshot's suffix, so earlier releases ignore it.

use std::{collections::BTreeSet, sync::Arc};

use object_store::{ObjectStore, ObjectStoreExt, path::Path};
use tracing::warn;

use super::{
    AgentContext, BackupManifest, FetchJob, MarkRestoreJob, catalog::history_id_of,
    fetch_error::BackupFetchError, selection::BackupAndLogToRestore, store::open_store,
};
use crate::error::error_chain_to_string;

/// A file with this suffix lifts the marker of the same name, in a store that denies deletion.
const CANCELLED_SUFFIX: &str = "-cancelled";

/// The file `restore-REVISION-SECOND`. The second only makes the name unique.
#[derive(Clone, Debug)]
pub(super) struct RestoreMarker {
    file: Path,
    /// The revision at which the restored cluster starts.
    first_revision: i64,
}

impl RestoreMarker {
    /// Returns the markers among `files` that are in effect.
    pub(super) fn find_all<'a>(files: impl Iterator<Item = &'a Path>) -> Vec<Self> {
        let (mut markers, mut cancelled) = (Vec::new(), BTreeSet::new());
        for file in files {
            cancelled.extend(file.as_ref().strip_suffix(CANCELLED_SUFFIX));
            markers.extend(Self::parse_path(file));
        }
        markers.retain(|it| !cancelled.contains(it.file.as_ref()));
        markers
    }

    fn parse_path(file: &Path) -> Option<Self> {
        let (revision, second) = file.filename()?.strip_prefix("restore-")?.split_once('-')?;
        second.parse::<i64>().ok()?;
        Some(Self { file: file.clone(), first_revision: revision.parse().ok()? })
    }

    /// Whether `revision` is from before the restore. The restored cluster has higher revisions.
    pub(super) fn has_discarded(&self, revision: i64) -> bool {
        revision < self.first_revision
    }
}

/// Returns the markers in a cluster's `folder`, or none if it cannot be listed.
pub(super) async fn list_markers(
    store: &Arc<dyn ObjectStore>,
    folder: &Path,
) -> Vec<RestoreMarker> {
    let files = store.list_with_delimiter(Some(folder)).await.map(|it| it.objects);
    RestoreMarker::find_all(files.iter().flatten().map(|it| &it.location))
}

/// Removes the `markers` that `backup` makes obsolete. They must have been listed before its linearizable read: a marker
/// is written while the old members are stopped, so if they serve afterwards, the restore was cancelled.
///
/// The marker of a completed restore stays until a scheduled backup, because the user may delete any other.
pub(super) async fn lift_markers(
    store: &Arc<dyn ObjectStore>,
    markers: &[RestoreMarker],
    backup: &BackupManifest,
) {
    for marker in markers {
        let was_cancelled = marker.has_discarded(backup.revision);
        if !was_cancelled && !backup.scheduled {
            continue;
        }
        let mut lifted = store.delete(&marker.file).await;
        if lifted.is_err()
            && was_cancelled
            && let Ok(file) = Path::parse(format!("{}{CANCELLED_SUFFIX}", marker.file))
        {
            lifted = store.put(&file, "cancelled\n".into()).await.map(drop);
        }
        if let Err(error) = lifted {
            let (error, file) = (error_chain_to_string(&error), &marker.file);
            warn!(%error, %file, "failed to delete the marker of a restore; will retry with the next backup");
        }
    }
}

pub(super) async fn mark_in_place_restore(
    job: &MarkRestoreJob,
    context: &AgentContext,
) -> Result<(), BackupFetchError> {
    let folder = job.cluster.directory_in_store(job.store.prefix());
    let store = open_store(&job.store, &folder, context).await?;
    let file = folder.join(format!("restore-{}-{}", job.begin_at, context.clock.now().as_second()));
    let stored = store.put(&file, "in-place restore\n".into()).await;
    stored.map(drop).map_err(|error| BackupFetchError::Write(file.to_string(), error))
}

/// Fails if `found` is the latest state, but an in-place restore has discarded it. If `job` replaces the very etcd
/// cluster that `found` is from, that restore was cancelled.
pub(super) fn check_state_is_not_discarded(
    job: &FetchJob,
    found: &BackupAndLogToRestore,
) -> Result<(), BackupFetchError> {
    let cluster_id = history_id_of(&found.stored).map(|it| format!("{:x}", it.cluster));
    let was_cancelled = job.replaces.is_some() && job.replaces == cluster_id;
    let is_listed =
        job.is_for_latest_state() && cluster_id.is_some_and(|it| job.discarded.contains(&it));
    if (found.is_discarded || is_listed) && !was_cancelled {
        return Err(BackupFetchError::Discarded(found.restored_revision_and_time().revision));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use clap::{Args, Command, FromArgMatches};

    use super::*;
    use crate::agent::{
        catalog::list_files_by_uid,
        fixtures::{
            TEST_HISTORY_ID, agent_context, cluster_dir, manifest_json, memory_store, put_text_file,
        },
        latest::find_latest_state,
        production_http_client,
    };

    const IN_PLACE: &str = "--replaces 7";

    fn fetch_job(flags: &str) -> FetchJob {
        let common = r#"fetch --cluster shop/demo --store {"volume":{"claimName":"c"}}"#;
        let line = format!("{common} --version 3.6.0 --data-dir new {flags}");
        let command = FetchJob::augment_args(Command::new("fetch"));
        let matches = command.try_get_matches_from(line.split_whitespace()).expect("valid flags");
        FetchJob::from_arg_matches(&matches).expect("a job")
    }

    async fn new_store(is_marked: bool) -> Arc<dyn ObjectStore> {
        let http = production_http_client(&BTreeMap::new()).expect("a client");
        let (store, mut context) = (memory_store(), agent_context(http, BTreeMap::new()));
        let mounted = Arc::clone(&store);
        context.folder = Arc::new(move |_| Ok(Arc::clone(&mounted)));
        if is_marked {
            let cluster = "shop/demo/u".parse().expect("a name");
            let job = MarkRestoreJob { store: fetch_job("").store, cluster, begin_at: 1000 };
            mark_in_place_restore(&job, &context).await.expect("a marker");
        }
        store
    }

    /// Stores the only backup. A clock that is far ahead has dated it.
    async fn put_backup(store: &Arc<dyn ObjectStore>, revision: i64) -> BackupManifest {
        let time = "2100-01-01T00:00:00Z".parse().expect("a time");
        let manifest = manifest_json("b", time, revision, TEST_HISTORY_ID);
        put_text_file(store, &cluster_dir().join("b.json"), &manifest).await;
        put_text_file(store, &cluster_dir().join("b.db"), "x").await;
        serde_json::from_value(manifest).expect("a manifest")
    }

    async fn can_restore_latest(store: &Arc<dyn ObjectStore>, flags: &str) -> bool {
        let cluster = "shop/demo/u".parse().expect("a name");
        let clusters = list_files_by_uid(store, &cluster, "").await.expect("a listing");
        let found = find_latest_state(store, &clusters["u"], |_| true).await.expect("a state");
        check_state_is_not_discarded(&fetch_job(flags), &found.expect("a backup")).is_ok()
    }

    #[tokio::test]
    async fn the_latest_state_is_not_restored_after_an_in_place_restore_discarded_it() {
        for (is_marked, revision, second, expected, case) in [
            (true, 10, "", false, "no backup since"),
            (true, 10, "--replaces 8", false, "restored again"),
            (true, 1000, "", true, "restored data was backed up"),
            (true, 10, IN_PLACE, true, "cancelled, and restored in place"),
            (false, 10, "", true, "nothing was discarded"),
            (false, 10, "--discarded 7", false, "no marker, but the operator has a record"),
            (false, 10, "--discarded 7 --from b", true, "the user wants the discarded data"),
            (false, 10, "--discarded 6", true, "an earlier cluster's data was discarded"),
        ] {
            let store = new_store(is_marked).await;
            put_backup(&store, revision).await;
            assert_eq!(can_restore_latest(&store, second).await, expected, "{case}");
        }
    }

    #[tokio::test]
    async fn a_backup_lifts_the_markers_that_it_makes_obsolete() {
        for (revision, scheduled, left, case) in [
            (10, false, 0, "cancelled"),
            (1000, false, 1, "the user may delete this backup"),
            (1000, true, 0, "retention keeps a backup of the restored data"),
        ] {
            let store = new_store(true).await;
            let markers = list_markers(&store, &cluster_dir()).await;
            let backup = BackupManifest { scheduled, ..put_backup(&store, revision).await };
            lift_markers(&store, &markers, &backup).await;
            assert_eq!(list_markers(&store, &cluster_dir()).await.len(), left, "{case}");
            assert!(can_restore_latest(&store, "").await, "{case}");
        }
    }

    #[test]
    fn a_marker_that_cannot_be_deleted_is_lifted_by_another_file() {
        let files = ["restore-5-1", "restore-5-1-cancelled", "restore-6-2"].map(Path::from);
        let markers = RestoreMarker::find_all(files.iter());
        assert_eq!(markers.iter().map(|it| it.first_revision).collect::<Vec<_>>(), [6]);
    }
}
